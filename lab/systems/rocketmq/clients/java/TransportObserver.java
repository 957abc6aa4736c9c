import java.lang.reflect.Field;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.ByteBuffer;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BiConsumer;

import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.client.impl.factory.MQClientInstance;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.InvokeCallback;
import org.apache.rocketmq.remoting.RemotingClient;
import org.apache.rocketmq.remoting.exception.RemotingConnectException;
import org.apache.rocketmq.remoting.netty.ResponseFuture;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;

/**
 * Reports a push consumer's commits, and the answers to its pulls, for which 4.x calls no hook. It wraps the client's
 * transport, and passes each call on unchanged, in the caller's thread.
 */
final class TransportObserver {
    private static final int PULL_MESSAGE = 11;
    private static final int UPDATE_CONSUMER_OFFSET = 15;
    private static final int SUCCESS = 0;
    private static final int PULL_OFFSET_MOVED = 21;
    /** 5.x has separate methods for answers and failures, 4.x has one. */
    private static final boolean SPLIT = AnyRelease.method(InvokeCallback.class, 1, "operationSucceed") != null;

    private final MQClientInstance factory;
    private final RemotingClient transport;
    private final Map<String, Map<Long, String>> addressesByBroker;
    private final Map<String, String> brokersByAddress = new ConcurrentHashMap<>();
    private final BiConsumer<String, String> report;

    /** From now on, `report` gets the name and the JSON fields of each event. */
    static void install(MQClientInstance factory, BiConsumer<String, String> report) throws Exception {
        TransportObserver observer = new TransportObserver(factory, report);
        Field field = AnyRelease.field(MQClientAPIImpl.class, "remotingClient");
        field.set(factory.getMQClientAPIImpl(),
            wrapped(RemotingClient.class, (self, method, args) -> observer.pass(method, args)));
    }

    @SuppressWarnings("unchecked")
    private TransportObserver(MQClientInstance factory, BiConsumer<String, String> report) throws Exception {
        this.factory = factory;
        this.report = report;
        transport = factory.getMQClientAPIImpl().getRemotingClient();
        addressesByBroker =
            (Map<String, Map<Long, String>>) AnyRelease.field(MQClientInstance.class, "brokerAddrTable").get(factory);
    }

    private Object pass(Method method, Object[] args) throws Exception {
        if (method.getName().startsWith("invoke")) {
            String address = (String) args[0];
            RemotingCommand request = (RemotingCommand) args[1];
            if (request.getCode() == UPDATE_CONSUMER_OFFSET) {
                return passCommit(method, args, address, request);
            }
            if (request.getCode() == PULL_MESSAGE && method.getName().equals("invokeAsync")) {
                args[3] = watched(address, request, (InvokeCallback) args[3]);
            }
        }
        return AnyRelease.call(transport, method, args);
    }

    private Object passCommit(Method method, Object[] args, String address, RemotingCommand request) throws Exception {
        String queue = Lines.queueJson(queueOf(address, request));
        String offset = request.getExtFields().get("commitOffset");
        boolean unsent = false;
        try {
            return AnyRelease.call(transport, method, args);
        } catch (RemotingConnectException failure) {
            unsent = true;
            throw failure;
        } finally {
            report.accept("committed", "\"queue\":" + queue + ",\"offset\":" + offset + ",\"address\":"
                + Lines.quoted(address) + ",\"unsent\":" + unsent);
        }
    }

    /** Up to 4.9.4 a request does not name its broker, so the name comes from the client's routes. */
    private MessageQueue queueOf(String address, RemotingCommand request) {
        request.makeCustomHeaderToNet(); // writes the fields, as it would for a hook that signs the request
        Map<String, String> fields = request.getExtFields();
        String broker = fields.get("bname");
        if (broker == null) {
            addressesByBroker.forEach((name, byId) -> byId.values().forEach(one -> brokersByAddress.put(one, name)));
            broker = brokersByAddress.get(address);
        }
        if (broker == null) {
            IllegalStateException failure = new IllegalStateException("no route has the address " + address);
            report.accept("broken", "\"error\":" + Lines.errorJson(failure));
            throw failure;
        }
        return new MessageQueue(fields.get("topic"), broker, Integer.parseInt(fields.get("queueId")));
    }

    private InvokeCallback watched(String address, RemotingCommand request, InvokeCallback callback) {
        Call call = new Call(address, request.getCode());
        MessageQueue queue = queueOf(address, request);
        String master = factory.findBrokerAddressInPublish(queue.getBrokerName());
        return wrapped(InvokeCallback.class, (self, method, args) -> {
            RemotingCommand response = null;
            if (method.getName().equals(SPLIT ? "operationSucceed" : "operationComplete")) {
                response = SPLIT ? (RemotingCommand) args[0] : ((ResponseFuture) args[0]).getResponseCommand();
            }
            if (response != null) {
                try {
                    pulled(queue, master, call, response);
                } catch (Throwable failure) {
                    report.accept("broken", "\"error\":" + Lines.errorJson(failure));
                }
            }
            return AnyRelease.call(callback, method, args);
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
        report.accept("pulled",
            "\"queue\":" + Lines.queueJson(queue) + ",\"ok\":" + result + ",\"calls\":[" + call.json() + "]");
    }

    private static <T> T wrapped(Class<T> type, InvocationHandler handler) {
        return type.cast(Proxy.newProxyInstance(Worker.class.getClassLoader(), new Class<?>[] {type}, handler));
    }
}
