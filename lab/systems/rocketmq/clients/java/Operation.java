import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

import org.apache.rocketmq.client.hook.SendMessageContext;
import org.apache.rocketmq.client.hook.SendMessageHook;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;

/** All requests of one operation. The client sends them in the thread that called it. */
final class Operation {
    private static final int SEND_MESSAGE_V2 = 310;
    private static final ThreadLocal<Operation> CURRENT = new ThreadLocal<>();
    private static final Map<Integer, Call> OPEN = new ConcurrentHashMap<>();

    private final List<Call> calls = new ArrayList<>();
    private final List<Integer> requestIds = new ArrayList<>();
    /** The attempt of a send that is under way; it begins before the client connects. */
    private Call attempt;

    static Operation begin() {
        Operation operation = new Operation();
        CURRENT.set(operation);
        return operation;
    }

    String end() {
        CURRENT.remove();
        requestIds.forEach(OPEN::remove);
        List<String> requests = new ArrayList<>();
        for (Call call : calls) {
            requests.add(call.json());
        }
        return "[" + String.join(",", requests) + "]";
    }

    private Call add(String address, int request) {
        Call call = new Call(String.valueOf(address), request);
        calls.add(call);
        return call;
    }

    static final SendMessageHook ATTEMPTS = new SendMessageHook() {
        @Override
        public String hookName() {
            return "attempts";
        }

        @Override
        public void sendMessageBefore(SendMessageContext context) {
            Operation operation = CURRENT.get();
            operation.attempt = operation.add(context.getBrokerAddr(), SEND_MESSAGE_V2);
            operation.attempt.queue = context.getMq();
            operation.attempt.unsent = true;
        }

        @Override
        public void sendMessageAfter(SendMessageContext context) {
            Operation operation = CURRENT.get();
            operation.attempt.ended = System.nanoTime();
            operation.attempt.error = context.getException();
            operation.attempt = null;
        }
    };

    static final RPCHook HOOK = new RPCHook() {
        @Override
        public void doBeforeRequest(String address, RemotingCommand request) {
            Operation operation = CURRENT.get();
            if (operation != null) {
                boolean isAttempt = operation.attempt != null && operation.attempt.unsent;
                Call call = isAttempt ? operation.attempt : operation.add(address, request.getCode());
                call.unsent = false;
                operation.requestIds.add(request.getOpaque());
                OPEN.put(request.getOpaque(), call);
            }
        }

        @Override
        public void doAfterResponse(String address, RemotingCommand request, RemotingCommand response) {
            Call call = OPEN.get(request.getOpaque());
            if (call != null && response != null) {
                call.answered(response);
            }
        }
    };
}
