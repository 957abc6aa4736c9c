import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;

import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** Passes the brokers' questions about transactions to the lab, which answers each with the command "decide". */
final class CheckBacks implements TransactionListener {
    static final CheckBacks LISTENER = new CheckBacks();

    private final AtomicLong asked = new AtomicLong();
    private final Map<Long, CompletableFuture<String>> waiting = new ConcurrentHashMap<>();

    static LocalTransactionState state(String decision) {
        switch (decision) {
            case "commit":
                return LocalTransactionState.COMMIT_MESSAGE;
            case "rollback":
                return LocalTransactionState.ROLLBACK_MESSAGE;
            default:
                return LocalTransactionState.UNKNOW;
        }
    }

    void decide(long number, String decision) {
        waiting.remove(number).complete(decision);
    }

    @Override
    public LocalTransactionState checkLocalTransaction(MessageExt message) {
        long number = asked.incrementAndGet();
        CompletableFuture<String> decision = new CompletableFuture<>();
        waiting.put(number, decision);
        Lines.print("{\"member\":\"check-backs\",\"number\":" + number + ",\"head\":"
            + Lines.quoted(Lines.head(message)) + "}");
        return state(decision.join());
    }

    /** sendMessageInTransaction takes no queue, so the lab sends a half message and ends it in two commands. */
    @Override
    public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
        throw new UnsupportedOperationException("the lab runs the local transactions");
    }
}
