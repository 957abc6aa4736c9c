import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/**
 * A SYNC_MASTER answers SEND_OK alone after a slave has reported a position beyond the end of the master's log. See
 * slave-ahead.md.
 *
 * Arguments: the folder of the release's jars, and further settings of the brokers as KEY=VALUE.
 */
public final class SlaveAhead {
    private static final int BYTES = 300;
    private static final int TAIL_BYTES = 3000; // the client compresses larger bodies

    public static void main(String[] arguments) {
        List<String> settings = new ArrayList<>(List.of(
            "inSyncReplicas=2",
            "totalReplicas=2",
            "flushDiskType=SYNC_FLUSH",
            "slaveTimeout=1000"));
        settings.addAll(Arrays.asList(arguments).subList(1, arguments.length));
        Experiment.run(arguments[0], (servers, clients) -> lostMessages(servers, clients, settings));
    }

    private static int lostMessages(Servers servers, Clients clients, List<String> settings) throws Exception {
        // 1. The master n0 and the slave n1 have the same log.
        servers.startBroker("n0", Servers.withRole(settings, "SYNC_MASTER"));
        clients.connectToMaster("n0");
        servers.startBroker("n1", Servers.withRole(settings, "SLAVE"));
        clients.send("replicated", 20, BYTES);

        // 2. n0 stores messages that n1 never gets, and rightly acknowledges none of them.
        servers.freeze("n1");
        int acknowledged = clients.beginSends("tail", 16, TAIL_BYTES).join();
        Experiment.require(acknowledged == 0, "the master does not wait for its slave");
        servers.kill("n1");
        servers.kill("n0");

        // 3. n1 is promoted, and n0 returns as its slave with the longer log.
        servers.startBroker("n1", Servers.withRole(settings, "SYNC_MASTER"));
        clients.connectToMaster("n1");
        servers.startBroker("n0", Servers.withRole(settings, "SLAVE"));
        clients.send("after-return", 20, BYTES);
        Thread.sleep(2000); // time for any replication, and for the servers' logs
        servers.quoteLog("n1", "request offset");

        // 4. n1 is lost, and n0 is promoted. It has no slave, so it must not wait for one.
        servers.kill("n1");
        servers.kill("n0");
        servers.startBroker("n0", Servers.withRole(settings, "ASYNC_MASTER"));
        clients.connectToMaster("n0");
        return clients.countUndelivered();
    }
}
