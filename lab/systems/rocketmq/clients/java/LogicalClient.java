import java.lang.reflect.Method;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.impl.factory.MQClientInstance;
import org.apache.rocketmq.client.impl.producer.DefaultMQProducerImpl;
import org.apache.rocketmq.client.impl.producer.TopicPublishInfo;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/** A producer, and a pull consumer for each group it reads for, on one set of connections. */
final class LogicalClient {
    /** The client takes queues in turn for each thread, so one thread makes all sends that leave the queue to it. */
    final ExecutorService sender = Executors.newSingleThreadExecutor();
    private final Settings settings;
    private final String instance;
    private final DefaultMQProducer producer;
    private final MQClientInstance factory;
    private final Map<String, DefaultMQPullConsumer> consumers = new HashMap<>();

    LogicalClient(Settings settings, String instance) throws Exception {
        this.settings = settings;
        this.instance = instance;
        producer = newProducer(settings);
        settings.configure(producer, instance);
        producer.setRetryTimesWhenSendFailed(settings.number("retries"));
        producer.setRetryAnotherBrokerWhenNotStoreOK(settings.number("retriesWeak") > 0);
        producer.setSendLatencyFaultEnable(settings.number("avoidsFailed") > 0);
        int attemptMs = settings.number("attemptTimeout");
        if (attemptMs > 0 && !AnyRelease.set(producer, "setSendMsgMaxTimeoutPerRequest", attemptMs)) {
            throw new UnsupportedOperationException("this client lacks sendMsgMaxTimeoutPerRequest");
        }
        producer.setCompressMsgBodyOverHowmuch(settings.isOn("compress") ? 1 : Integer.MAX_VALUE);
        producer.getDefaultMQProducerImpl().getTopicPublishInfoTable()
            .putIfAbsent(settings.text("topic"), new TopicPublishInfo()); // from now on the client polls its route
        producer.getDefaultMQProducerImpl().registerSendMessageHook(Operation.ATTEMPTS);
        producer.start();
        factory = (MQClientInstance) AnyRelease.field(DefaultMQProducerImpl.class, "mQClientFactory")
            .get(producer.getDefaultMQProducerImpl());
        factory.getMQAdminImpl().setTimeoutMillis(settings.number("timeout"));
    }

    private static DefaultMQProducer newProducer(Settings settings) {
        if (!settings.isOn("transactions")) {
            return new DefaultMQProducer(settings.text("producer"), Operation.HOOK);
        }
        TransactionMQProducer made = new TransactionMQProducer(settings.text("producer"), Operation.HOOK);
        made.setTransactionListener(CheckBacks.LISTENER);
        return made;
    }

    /** Loads the classes that a first send needs. No broker has this name, so nothing is sent. */
    void warmUp() {
        try {
            String topic = settings.text("topic");
            producer.send(new Message(topic, new byte[1]), new MessageQueue(topic, "no-such-broker", 0), 1000);
        } catch (Exception expected) {
            return;
        }
    }

    void close() {
        sender.shutdown();
        producer.shutdown();
        synchronized (consumers) {
            for (DefaultMQPullConsumer consumer : consumers.values()) {
                consumer.shutdown();
            }
        }
    }

    String send(MessageQueue queue, int timeoutMs, List<Message> messages) throws Exception {
        if (messages.size() > 1) {
            return sendResultJson(producer.send(messages, queue, timeoutMs));
        }
        return sendResultJson(producer.send(messages.get(0), queue, timeoutMs));
    }

    String sendAnywhere(int timeoutMs, List<Message> messages) throws Exception {
        if (messages.size() > 1) {
            return sendResultJson(producer.send(messages, timeoutMs));
        }
        return sendResultJson(producer.send(messages.get(0), timeoutMs));
    }

    String endTransaction(MessageQueue queue, long offset, String id, String offsetId, String decision)
        throws Exception {
        SendResult half = new SendResult(SendStatus.SEND_OK, id, offsetId, queue, offset);
        Message message = new Message(queue.getTopic(), new byte[0]);
        DefaultMQProducerImpl inner = producer.getDefaultMQProducerImpl();
        Method withMessage = AnyRelease.method(DefaultMQProducerImpl.class, 4, "endTransaction"); // from 4.9.0 on
        if (withMessage != null) {
            AnyRelease.call(inner, withMessage, message, half, CheckBacks.state(decision), null);
        } else {
            Method withoutMessage = AnyRelease.method(DefaultMQProducerImpl.class, 3, "endTransaction");
            AnyRelease.call(inner, withoutMessage, half, CheckBacks.state(decision), null);
        }
        return "{}";
    }

    private static String sendResultJson(SendResult result) {
        MessageQueue queue = result.getMessageQueue();
        return "{\"status\":" + Lines.quoted(result.getSendStatus().name())
            + ",\"id\":" + Lines.quoted(result.getMsgId())
            + ",\"offsetId\":" + Lines.quoted(String.valueOf(result.getOffsetMsgId())) + ",\"broker\":"
            + Lines.quoted(queue.getBrokerName()) + ",\"queue\":" + queue.getQueueId() + ",\"offset\":"
            + result.getQueueOffset() + "}";
    }

    String pull(String group, MessageQueue queue, long offset, int most, long timeoutMs, boolean masterOnly,
        String expression) throws Exception {
        DefaultMQPullConsumer consumer = consumer(group);
        String master = master(queue);
        if (masterOnly) {
            if (master == null) {
                throw new MQClientException(10003, "no master of " + queue.getBrokerName() + " is known");
            }
            consumer.getDefaultMQPullConsumerImpl().getPullAPIWrapper().updatePullFromWhichNode(queue, 0);
        }
        PullResult result = consumer.pull(queue, expression, offset, most, timeoutMs);
        List<MessageExt> found = result.getMsgFoundList();
        return Lines.pullResultJson(result.getPullStatus().name(), String.valueOf(result.getNextBeginOffset()),
            String.valueOf(result.getMinOffset()), String.valueOf(result.getMaxOffset()), master,
            found == null ? Collections.<MessageExt>emptyList() : found);
    }

    /** The address of the group's master in the client's route, which is requested if it has none; null without one. */
    private String master(MessageQueue queue) {
        String known = factory.findBrokerAddressInPublish(queue.getBrokerName());
        if (known == null) {
            factory.updateTopicRouteInfoFromNameServer(queue.getTopic());
            known = factory.findBrokerAddressInPublish(queue.getBrokerName());
        }
        return known;
    }

    String committed(String group, MessageQueue queue) throws Exception {
        DefaultMQPullConsumer consumer = consumer(group);
        long offset = consumer.fetchConsumeOffset(queue, true);
        // The client stores the offset as if it had to be committed again.
        consumer.getDefaultMQPullConsumerImpl().getOffsetStore().removeOffset(queue);
        return "{\"offset\":" + offset + "}";
    }

    String commit(String group, MessageQueue queue, long offset) throws Exception {
        consumer(group).getDefaultMQPullConsumerImpl().getOffsetStore()
            .updateConsumeOffsetToBroker(queue, offset, false);
        return "{}";
    }

    String bounds(MessageQueue queue) throws Exception {
        long low = factory.getMQAdminImpl().minOffset(queue);
        return "{\"low\":" + low + ",\"high\":" + factory.getMQAdminImpl().maxOffset(queue) + "}";
    }

    private DefaultMQPullConsumer consumer(String group) throws Exception {
        synchronized (consumers) {
            DefaultMQPullConsumer found = consumers.get(group);
            if (found == null) {
                found = new DefaultMQPullConsumer(group, Operation.HOOK);
                settings.configure(found, instance);
                found.start();
                consumers.put(group, found);
            }
            return found;
        }
    }
}
