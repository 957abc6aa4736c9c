import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** Commit ADDRESS TOPIC BODY: commits one message with the remoting client, and answers check-backs until it is killed. */
public class Commit {
    public static void main(String[] arguments) throws Exception {
        TransactionMQProducer producer = new TransactionMQProducer("writers-" + arguments[2]);
        producer.setNamesrvAddr(arguments[0]);
        producer.setSendMsgTimeout(30_000);
        producer.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }

            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                System.out.println("asked");
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        producer.start();
        try {
            Message message = new Message(arguments[1], arguments[2].getBytes("UTF-8"));
            LocalTransactionState state = producer.sendMessageInTransaction(message, null).getLocalTransactionState();
            if (state != LocalTransactionState.COMMIT_MESSAGE) throw new IllegalStateException(state.name());
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
        System.out.println("committed");
        Thread.sleep(Long.MAX_VALUE);
    }
}
