import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

/** Starts the servers of an unchanged release, each in a JVM and a folder of its own, and sends them signals. */
final class Servers {
    static final String NAME_SERVER = "127.0.0.1:9876";
    static final String BROKER_NAME = "broker-a";

    private final Path jars;
    private final Path folder;
    private final Map<String, Process> running = new HashMap<>();

    Servers(Path jars, Path folder) {
        this.jars = jars;
        this.folder = folder;
    }

    /** Returns the address at which clients reach the broker n0, n1 or n2. */
    static String address(String broker) {
        return "127.0.0.1:" + port(broker);
    }

    /** Returns the settings of a pair's broker with this role. */
    static List<String> withRole(List<String> settings, String role) {
        List<String> lines = new ArrayList<>(settings);
        lines.add("brokerRole=" + role);
        lines.add("brokerId=" + (role.equals("SLAVE") ? 1 : 0));
        if (role.equals("ASYNC_MASTER")) {
            lines.add("inSyncReplicas=1");
        }
        return lines;
    }

    private static int port(String broker) {
        return 10911 + 100 * Integer.parseInt(broker.substring(1));
    }

    /** Returns the folder of a server, which has its `store` and its `logs`. */
    Path home(String name) throws IOException {
        return Files.createDirectories(folder.resolve(name));
    }

    void startNameServer() throws Exception {
        start("namesrv", "org.apache.rocketmq.namesrv.NamesrvStartup", List.of("listenPort=9876"));
    }

    void startBroker(String name, List<String> settings) throws Exception {
        List<String> lines = new ArrayList<>(List.of(
            "brokerName=" + BROKER_NAME,
            "namesrvAddr=" + NAME_SERVER,
            "brokerIP1=127.0.0.1",
            "brokerIP2=127.0.0.1",
            "listenPort=" + port(name),
            "haListenPort=" + (port(name) + 1),
            "timerWheelEnable=false")); // only saves CPU time; no message has a timer
        lines.addAll(settings);
        start(name, "org.apache.rocketmq.broker.BrokerStartup", lines);
    }

    void start(String name, String mainClass, List<String> settings) throws Exception {
        Path home = home(name);
        List<String> lines = new ArrayList<>(settings);
        lines.add("bindAddress=127.0.0.1");
        Path configuration = Files.write(home.resolve("server.conf"), lines);

        List<String> command = new ArrayList<>(List.of(
            Path.of(System.getProperty("java.home"), "bin", "java").toString(),
            "-Xmx512m", "-XX:MaxDirectMemorySize=2g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData",
            "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote", // for a quicker start
            "-Dtls.server.mode=disabled", "-Duser.home=" + home, "-Djava.io.tmpdir=" + home,
            "-Drocketmq.home.dir=" + home));
        for (String opened : List.of("java.nio", "java.lang", "sun.nio.ch", "jdk.internal.ref", "jdk.internal.misc")) {
            command.add("--add-opens=java.base/" + opened + "=ALL-UNNAMED");
        }
        command.addAll(List.of("-cp", jars + "/*", mainClass, "-c", configuration.toString()));

        ProcessBuilder builder = new ProcessBuilder(command).directory(home.toFile()).redirectErrorStream(true)
            .redirectOutput(Redirect.appendTo(home.resolve("output.txt").toFile()));
        running.put(name, Experiment.create(builder::start, process -> process.destroyForcibly().waitFor()));
        Experiment.say("start " + name);
    }

    void kill(String name) throws InterruptedException {
        running.remove(name).destroyForcibly().waitFor();
        Experiment.say("kill -KILL " + name);
    }

    void freeze(String name) throws IOException, InterruptedException {
        Process process = running.get(name);
        Experiment.require(process.isAlive(), name + " has ended by itself");
        Experiment.command("sh", "-c", "kill -STOP " + process.pid());
        Experiment.say("kill -STOP " + name);
    }

    /** Prints how often a server has logged a text, and the first such line. */
    void quoteLog(String name, String text) throws IOException {
        List<String> matches = logged(name, text);
        Experiment.say(name + " logged " + matches.size() + " times: " + (matches.isEmpty() ? text : matches.get(0)));
    }

    /** Returns each line of a server's logs that has a text, from that text on. */
    List<String> logged(String name, String text) throws IOException {
        List<String> matches = new ArrayList<>();
        try (Stream<Path> paths = Files.walk(home(name).resolve("logs"))) {
            for (Path log : paths.filter(Files::isRegularFile).sorted().toList()) {
                Files.readAllLines(log, StandardCharsets.ISO_8859_1).stream()
                    .filter(line -> line.contains(text))
                    .forEach(line -> matches.add(line.substring(line.indexOf(text))));
            }
        }
        return matches;
    }
}
