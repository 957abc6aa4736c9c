import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListSet;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.constant.PermName;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** RocketMQ's own producer, push consumer and admin client, on a topic with one queue. A body is a padded name. */
final class Clients {
    static final String TOPIC = "orders";
    static final MessageQueue QUEUE = new MessageQueue(TOPIC, Servers.BROKER_NAME, 0);
    private static final String END_MARK = "end-mark-";

    final DefaultMQAdminExt admin = new DefaultMQAdminExt(3000);
    private final Set<String> acknowledged = new ConcurrentSkipListSet<>();
    private DefaultMQProducer producer;
    private int instances;

    Clients() throws MQClientException {
        admin.setNamesrvAddr(Servers.NAME_SERVER);
        admin.start();
    }

    /** Waits until one of these brokers is the master, creates the topic there, and starts a new producer. */
    void connectToMaster(String... brokers) throws Exception {
        Experiment.await(String.join(" or ", brokers) + " is the master", () -> {
            for (String broker : brokers) {
                if (servesTopic(broker)) {
                    Experiment.say(broker + " is the master");
                    return true;
                }
            }
            return false;
        });
        if (producer != null) {
            producer.shutdown();
        }
        producer = new DefaultMQProducer("producers");
        producer.setNamesrvAddr(Servers.NAME_SERVER);
        producer.setInstanceName("producer-" + ++instances);
        producer.setSendMsgTimeout(6000);
        producer.start();
    }

    private boolean servesTopic(String broker) throws Exception {
        String address = Servers.address(broker);
        var group = admin.examineBrokerClusterInfo().getBrokerAddrTable().get(Servers.BROKER_NAME);
        if (!address.equals(group.getBrokerAddrs().get(MixAll.MASTER_ID))) {
            return false;
        }
        admin.createAndUpdateTopicConfig(address, new TopicConfig(TOPIC, 1, 1, PermName.PERM_READ | PermName.PERM_WRITE));
        var route = admin.examineTopicRouteInfo(TOPIC).getBrokerDatas().get(0);
        return address.equals(route.getBrokerAddrs().get(MixAll.MASTER_ID));
    }

    /** Sends messages one after the other, each until it gets SEND_OK, since a busy broker may refuse one. */
    void send(String prefix, int count, int bytes) throws InterruptedException {
        for (int number = 0; number < count; number++) {
            String name = name(prefix, number);
            Experiment.await(name + " is acknowledged", () -> sendOne(name, bytes).equals(SendStatus.SEND_OK.name()));
        }
        Experiment.say("answers to " + count + " sends \"" + prefix + "\": {SEND_OK=" + count + "}");
    }

    /** Begins sends, each in a thread of its own. The result is how many of them get SEND_OK. */
    CompletableFuture<Integer> beginSends(String prefix, int count, int bytes) {
        List<CompletableFuture<String>> answers = new ArrayList<>();
        for (int number = 0; number < count; number++) {
            String name = name(prefix, number);
            answers.add(CompletableFuture.supplyAsync(() -> sendOne(name, bytes), task -> new Thread(task).start()));
        }
        return CompletableFuture.allOf(answers.toArray(CompletableFuture[]::new))
            .thenApply(done -> countAcknowledged(prefix, answers.stream().map(CompletableFuture::join).toList()));
    }

    /**
     * Reads the queue from its beginning with a new consumer group, and returns how many acknowledged messages it skips.
     *
     * The reading ends when the consumer's only thread gets a mark that was sent after all other messages. So a slow
     * consumer cannot look like a loss. The mark is sent only after the `awaited` messages have arrived.
     */
    int countUndelivered(String... awaited) throws Exception {
        Set<String> delivered = ConcurrentHashMap.newKeySet();
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("consumers-" + ++instances);
        consumer.setNamesrvAddr(Servers.NAME_SERVER);
        consumer.setInstanceName("consumer-" + instances);
        consumer.setHeartbeatBrokerInterval(1000);
        consumer.setConsumeThreadMin(1);
        consumer.setConsumeThreadMax(1);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(TOPIC, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(message -> delivered.add(new String(message.getBody(), StandardCharsets.UTF_8).trim()));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        Experiment.await("the awaited messages arrive", () -> delivered.containsAll(List.of(awaited)));
        String mark = END_MARK + instances;
        Experiment.await("the consumer reaches the end of the queue", () -> {
            producer.send(message(mark, mark.length()), QUEUE);
            return delivered.contains(mark);
        });
        consumer.shutdown();

        List<String> missing = acknowledged.stream().filter(name -> !delivered.contains(name)).toList();
        String range = missing.isEmpty() ? "" : " (" + missing.get(0) + " ... " + missing.get(missing.size() - 1) + ")";
        Experiment.say("a new consumer misses " + missing.size() + " of " + acknowledged.size() + " acknowledged" + range);
        return missing.size();
    }

    /** Counts a message that another producer has sent as acknowledged. Its body is its name. */
    void expect(String name) {
        acknowledged.add(name);
    }

    private String sendOne(String name, int bytes) {
        try {
            SendStatus status = producer.send(message(name, bytes), QUEUE).getSendStatus();
            if (status == SendStatus.SEND_OK) {
                acknowledged.add(name);
            }
            return status.name();
        } catch (Exception failure) {
            return failure.getClass().getSimpleName();
        }
    }

    private static int countAcknowledged(String prefix, List<String> answers) {
        Map<String, Integer> counts = new TreeMap<>();
        answers.forEach(answer -> counts.merge(answer, 1, Integer::sum));
        Experiment.say("answers to " + answers.size() + " sends \"" + prefix + "\": " + counts);
        return counts.getOrDefault(SendStatus.SEND_OK.name(), 0);
    }

    private static String name(String prefix, int number) {
        return String.format("%s-%04d", prefix, number);
    }

    private static Message message(String name, int bytes) {
        return new Message(TOPIC, (name + " ".repeat(bytes - name.length())).getBytes(StandardCharsets.UTF_8));
    }
}
