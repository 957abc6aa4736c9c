import java.lang.reflect.Field;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyContext;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyContext;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.consumer.store.ReadOffsetType;
import org.apache.rocketmq.client.consumer.store.RemoteBrokerOffsetStore;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.client.impl.MQClientManager;
import org.apache.rocketmq.client.impl.factory.MQClientInstance;
import org.apache.rocketmq.common.ServiceState;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.InvokeCallback;
import org.apache.rocketmq.remoting.RemotingClient;
import org.apache.rocketmq.remoting.netty.ResponseFuture;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;

/**
 * A member of a consumer group: the client's push consumer with its listener. It reports each answer to a
 * pull that has messages or changes the offset, each message that the listener gets, each commit with its answer,
 * its assigned queues, and each start with a queue.
 *
 * Arguments: name, instance, group, topic, milliseconds between commits, share of the messages to send back,
 * seed of that choice, offset in each queue of the topic of the message that the listener ignores (a planted flaw; -1:
 * none), and TOPIC=EXPRESSION for each subscription.
 */
final class Member {
    private static final int PULL_MESSAGE = 11;
    private static final int SUCCESS = 0;
    private static final int PULL_OFFSET_MOVED = 21;
    static final int HEARTBEAT_MS = 5000; // as our own client's
    /** 5.x has separate methods for answers and failures, 4.9 has one. */
    private static final boolean SPLIT = Arrays.stream(InvokeCallback.class.getMethods())
        .anyMatch(method -> method.getName().equals("operationSucceed"));

    private final String name;
    private final String topic;
    private final double later;
    private final long seed;
    private final long overlooked;
    private final MQClientInstance factory;
    private final Offsets offsets;
    private final DefaultMQPushConsumer consumer;

    Member(Settings settings, String[] arguments) throws Exception {
        name = arguments[0];
        topic = arguments[3];
        later = Double.parseDouble(arguments[5]);
        seed = Long.parseLong(arguments[6]);
        overlooked = Long.parseLong(arguments[7]);
        consumer = new DefaultMQPushConsumer(arguments[2], Operation.HOOK, new Share());
        settings.configure(consumer, arguments[1]);
        consumer.setPersistConsumerOffsetInterval(Integer.parseInt(arguments[4]));
        consumer.setHeartbeatBrokerInterval(HEARTBEAT_MS);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        if (settings.isOn("orderly")) {
            consumer.registerMessageListener((MessageListenerOrderly) this::handleInOrder);
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) this::handle);
        }
        for (String subscription : Arrays.copyOfRange(arguments, 8, arguments.length)) {
            String[] topicAndTags = subscription.split("=", 2);
            consumer.subscribe(topicAndTags[0], topicAndTags[1]);
        }
        factory = MQClientManager.getInstance().getOrCreateMQClientInstance(consumer, Operation.HOOK);
        offsets = new Offsets(factory, arguments[2]);
        consumer.setOffsetStore(offsets);
        observePulls(factory.getMQClientAPIImpl());
    }

    void join() throws MQClientException {
        consumer.start();
        if (consumer.getDefaultMQPushConsumerImpl().getmQClientFactory() != factory) {
            throw new UnsupportedOperationException("the consumer pulls through a transport that is not watched");
        }
    }

    boolean runs() {
        return consumer.getDefaultMQPushConsumerImpl().getServiceState() == ServiceState.RUNNING;
    }

    void leave() throws InterruptedException {
        offsets.finish();
        consumer.shutdown();
    }

    private void report(String event, String fields) {
        Lines.print("{\"member\":" + Lines.quoted(name) + ",\"event\":" + Lines.quoted(event) + "," + fields + "}");
    }

    private static String queueJson(MessageQueue queue) {
        return "[" + Lines.quoted(queue.getTopic()) + "," + Lines.quoted(queue.getBrokerName()) + ","
            + queue.getQueueId() + "]";
    }

    // ---- the listener

    private ConsumeConcurrentlyStatus handle(List<MessageExt> messages, ConsumeConcurrentlyContext context) {
        boolean taken = takes(context.getMessageQueue(), messages);
        return taken ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER;
    }

    private ConsumeOrderlyStatus handleInOrder(List<MessageExt> messages, ConsumeOrderlyContext context) {
        boolean taken = takes(context.getMessageQueue(), messages);
        return taken ? ConsumeOrderlyStatus.SUCCESS : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
    }

    private boolean takes(MessageQueue queue, List<MessageExt> messages) {
        MessageExt first = messages.get(0);
        if (queue.getTopic().equals(topic) && first.getQueueOffset() == overlooked) {
            return true; // planted: OVERLOOK
        }
        boolean taken = first.getReconsumeTimes() > 0 || !chosen(Lines.head(first));
        report("handled", "\"queue\":" + queueJson(queue) + ",\"messages\":" + Lines.messagesJson(messages)
            + ",\"reconsume\":" + first.getReconsumeTimes() + ",\"taken\":" + taken);
        return taken;
    }

    /** Whether to send a message back. This depends on its thread and counter, not on the order of the messages. */
    private boolean chosen(String head) {
        String value = head.substring(head.indexOf('/') + 1).split(" ", 2)[0];
        return new SplittableRandom(31 * seed + value.hashCode()).nextDouble() < later;
    }

    // ---- the assignment of queues

    private final class Share extends AllocateMessageQueueAveragely {
        private final Map<String, List<MessageQueue>> shares = new TreeMap<>();

        @Override
        public synchronized List<MessageQueue> allocate(
            String group, String client, List<MessageQueue> queues, List<String> members) {
            List<MessageQueue> share = super.allocate(group, client, queues, members);
            List<MessageQueue> before = shares.put(queues.get(0).getTopic(), share);
            if (!share.equals(before)) {
                List<String> assigned = new ArrayList<>();
                shares.values().forEach(some -> some.forEach(queue -> assigned.add(queueJson(queue))));
                report("assigned", "\"queues\":[" + String.join(",", assigned) + "]");
            }
            return share;
        }
    }

    // ---- offsets

    /**
     * The client's own offset store commits one-way, in the thread that also requests routes. Here each commit waits
     * for its answer, in a separate thread for each broker, so that a broker that does not answer delays no other.
     */
    private final class Offsets extends RemoteBrokerOffsetStore {
        private final Map<MessageQueue, Long> due = new ConcurrentHashMap<>();
        private final Map<String, ExecutorService> committers = new ConcurrentHashMap<>();
        private volatile boolean finished;

        Offsets(MQClientInstance factory, String group) {
            super(factory, group);
        }

        @Override
        public long readOffset(MessageQueue queue, ReadOffsetType type) {
            long offset = super.readOffset(queue, type);
            if (type == ReadOffsetType.READ_FROM_STORE) { // the consumer reads it only when it starts with the queue
                report("begins", "\"queue\":" + queueJson(queue));
            }
            return offset;
        }

        @Override
        public void updateConsumeOffsetToBroker(MessageQueue queue, long offset, boolean oneway) {
            if (finished) {
                commit(queue, offset);
            } else if (due.put(queue, offset) == null) { // otherwise the waiting commit takes this offset
                committers.computeIfAbsent(queue.getBrokerName(), broker -> Executors.newSingleThreadExecutor(work -> {
                    Thread thread = new Thread(work, "commits");
                    thread.setDaemon(true);
                    return thread;
                })).execute(() -> commit(queue, due.remove(queue)));
            }
        }

        private void commit(MessageQueue queue, long offset) {
            Operation operation = Operation.begin();
            String result;
            try {
                super.updateConsumeOffsetToBroker(queue, offset, false);
                result = "\"ok\":{}";
            } catch (Throwable failure) {
                result = "\"error\":" + Lines.errorJson(failure);
            }
            report("committed", "\"queue\":" + queueJson(queue) + ",\"offset\":" + offset + "," + result + ",\"calls\":"
                + operation.end());
        }

        /** Waits for outstanding commits; later ones are made in the calling thread. */
        void finish() throws InterruptedException {
            finished = true;
            for (ExecutorService committer : committers.values()) {
                committer.shutdown();
                committer.awaitTermination(1, TimeUnit.SECONDS);
            }
        }
    }

    // ---- pulls

    /**
     * Pulls are asynchronous, and 4.9 calls no hook with their answers. So this replaces the client's transport by a
     * wrapper that reports them.
     */
    private void observePulls(MQClientAPIImpl calls) throws ReflectiveOperationException {
        Field field = MQClientAPIImpl.class.getDeclaredField("remotingClient");
        field.setAccessible(true);
        RemotingClient transport = (RemotingClient) field.get(calls);
        field.set(calls, wrapped(RemotingClient.class, (method, args) -> {
            if (method.getName().equals("invokeAsync") && ((RemotingCommand) args[1]).getCode() == PULL_MESSAGE) {
                args[3] = watched((String) args[0], (RemotingCommand) args[1], (InvokeCallback) args[3]);
            }
            return passed(transport, method, args);
        }));
    }

    private InvokeCallback watched(String address, RemotingCommand request, InvokeCallback callback) {
        Call call = new Call(address, request);
        request.makeCustomHeaderToNet(); // writes the fields, as it would for a hook that signs the request
        Map<String, String> fields = request.getExtFields();
        if (fields.get("bname") == null) {
            report("broken", "\"error\":{\"class\":\"\",\"text\":\"pulls of this client do not name their broker\"}");
            return callback;
        }
        MessageQueue queue =
            new MessageQueue(fields.get("topic"), fields.get("bname"), Integer.parseInt(fields.get("queueId")));
        String master = factory.findBrokerAddressInPublish(queue.getBrokerName());
        return wrapped(InvokeCallback.class, (method, args) -> {
            RemotingCommand response = null;
            if (method.getName().equals(SPLIT ? "operationSucceed" : "operationComplete")) {
                response = SPLIT ? (RemotingCommand) args[0] : ((ResponseFuture) args[0]).getResponseCommand();
            }
            if (response != null) {
                try {
                    pulled(queue, master, call, response);
                } catch (Throwable failure) {
                    report("broken", "\"error\":" + Lines.errorJson(failure));
                }
            }
            return passed(callback, method, args);
        });
    }

    private void pulled(MessageQueue queue, String master, Call call, RemotingCommand response) {
        boolean found = response.getCode() == SUCCESS;
        if (!found && response.getCode() != PULL_OFFSET_MOVED) {
            return;
        }
        call.answered(response);
        Map<String, String> fields = response.getExtFields();
        List<MessageExt> messages = found ? MessageDecoder.decodes(ByteBuffer.wrap(response.getBody()))
            : Collections.<MessageExt>emptyList();
        String result = Lines.pullResultJson(found ? "FOUND" : "OFFSET_ILLEGAL", fields.get("nextBeginOffset"),
            fields.get("minOffset"), fields.get("maxOffset"), master, messages);
        report("pulled", "\"queue\":" + queueJson(queue) + ",\"ok\":" + result + ",\"calls\":[" + call.json() + "]");
    }

    private interface Handler {
        Object handle(Method method, Object[] args) throws Throwable;
    }

    private static <T> T wrapped(Class<T> type, Handler handler) {
        return type.cast(Proxy.newProxyInstance(Worker.class.getClassLoader(), new Class<?>[] {type},
            (self, method, args) -> handler.handle(method, args)));
    }

    private static Object passed(Object target, Method method, Object[] args) throws Throwable {
        try {
            return method.invoke(target, args);
        } catch (InvocationTargetException failure) {
            throw failure.getCause();
        }
    }
}
