import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * A promoted slave never delivers the delayed and transactional messages that its master released while the replication
 * lagged. See progress-ahead.md.
 *
 * Arguments: the folder of the release's jars, and further settings of the brokers as KEY=VALUE.
 */
public final class ProgressAhead {
    private static final int EACH = 10;
    private static final int THIRTY_SECONDS = 4; // a delay level
    private static final String COPIED = "Update slave delay offset from master";

    public static void main(String[] arguments) {
        List<String> settings = new ArrayList<>(List.of(
            "inSyncReplicas=2",
            "totalReplicas=2",
            "flushDiskType=SYNC_FLUSH",
            "transactionTimeOut=25000", // no check-back comes before the lag
            "transactionCheckInterval=5000")); // only shortens the run
        settings.addAll(Arrays.asList(arguments).subList(1, arguments.length));
        Experiment.run(arguments[0], (servers, clients) -> lostMessages(servers, clients, settings));
    }

    private static int lostMessages(Servers servers, Clients clients, List<String> settings) throws Exception {
        // 1. The master n0 and the slave n1 both store plain, delayed and half messages.
        servers.startBroker("n0", Servers.withRole(settings, "SYNC_MASTER"));
        clients.connectToMaster("n0");
        servers.startBroker("n1", Servers.withRole(settings, "SLAVE"));
        clients.send("plain", EACH, 300);
        TransactionMQProducer producer = startProducer("before");
        for (int number = 0; number < EACH; number++) {
            sendBothKinds(producer, clients, String.valueOf(number));
        }
        Experiment.say(EACH + " delayed messages and " + EACH + " half messages got SEND_OK");

        // 2. n1 no longer reaches the replication port. n0 releases the messages, and n1 copies that progress.
        servers.kill("n1");
        int earlierCopies = servers.logged("n1", COPIED).size();
        List<String> cutOff = Servers.withRole(settings, "SLAVE");
        cutOff.add("haMasterAddress=127.0.0.1:10999"); // nothing listens there
        servers.startBroker("n1", cutOff);
        Experiment.await("n1 copies the progress", () -> servers.logged("n1", COPIED).size() > earlierCopies);
        servers.quoteLog("n1", COPIED);
        producer.shutdown();

        // 3. n0 is lost, and n1 is promoted. It has no slave, so it must not wait for one.
        servers.kill("n0");
        servers.kill("n1");
        servers.startBroker("n1", Servers.withRole(settings, "ASYNC_MASTER"));
        clients.connectToMaster("n1");

        // 4. A broker works through both kinds in order, so no older message follows the release of new ones.
        Experiment.await("n1 has checked its transactions", () -> !servers.logged("n1", "After check").isEmpty());
        sendBothKinds(startProducer("after"), clients, "new");
        return clients.countUndelivered("delayed-new", "transaction-new");
    }

    private static void sendBothKinds(TransactionMQProducer producer, Clients clients, String suffix) throws Exception {
        Message delayed = message("delayed-" + suffix);
        delayed.setDelayTimeLevel(THIRTY_SECONDS);
        requireSendOk(producer.send(delayed));
        clients.expect("delayed-" + suffix);
        requireSendOk(producer.sendMessageInTransaction(message("transaction-" + suffix), null));
        clients.expect("transaction-" + suffix);
    }

    private static void requireSendOk(SendResult result) {
        Experiment.require(result.getSendStatus() == SendStatus.SEND_OK, "a send got " + result.getSendStatus());
    }

    private static Message message(String name) {
        return new Message(Clients.TOPIC, name.getBytes(StandardCharsets.UTF_8));
    }

    /** Starts a producer that commits each transaction when a broker asks about it. */
    private static TransactionMQProducer startProducer(String instance) throws Exception {
        TransactionMQProducer producer = new TransactionMQProducer("transactions");
        producer.setNamesrvAddr(Servers.NAME_SERVER);
        producer.setInstanceName(instance);
        producer.setHeartbeatBrokerInterval(1000);
        producer.setSendMsgTimeout(6000);
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                return LocalTransactionState.UNKNOW;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        producer.start();
        return producer;
    }
}
