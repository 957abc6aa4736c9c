import java.io.IOException;
import java.net.NetworkInterface;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.Collections;
import java.util.Comparator;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.stream.Stream;

/** What all programs need: a temporary folder, output with times, waiting, cleaning up, and the exit code. */
final class Experiment {
    private static final int KEPT = 0;
    private static final int LOST = 1;
    private static final int UNDECIDED = 2;
    private static final long PATIENCE_MS = 150_000;
    private static final long START_MS = System.currentTimeMillis();
    private static final Deque<AutoCloseable> TO_CLOSE = new ArrayDeque<>();

    /** The steps of one program. They return how many acknowledged messages no consumer got. */
    interface Steps {
        int lostMessages(Servers servers, Clients clients) throws Exception;
    }

    private Experiment() {
    }

    /** Runs the steps with the release whose jars are in this folder, and exits. */
    static void run(String jars, Steps steps) {
        int exitCode = UNDECIDED;
        Runtime.getRuntime().addShutdownHook(new Thread(Experiment::cleanUp));
        try {
            requireOnlyLoopback();
            Path folder = Files.createTempDirectory("rocketmq-report-");
            System.setProperty("user.home", folder.toString()); // the client logs there
            atExit(() -> removeUnlessKept(folder));
            Servers servers = new Servers(Path.of(jars).toAbsolutePath(), folder);
            servers.startNameServer();
            exitCode = steps.lostMessages(servers, new Clients()) > 0 ? LOST : KEPT;
            say(exitCode == LOST ? "acknowledged messages were lost" : "no acknowledged message was lost");
        } catch (Throwable failure) {
            say("this run proves nothing: " + failure);
        }
        System.exit(exitCode);
    }

    static void say(String text) {
        System.out.printf("%5d s  %s%n", (System.currentTimeMillis() - START_MS) / 1000, text);
    }

    /** Waits until a condition holds. An exception counts as "not yet", since servers may still be starting. */
    static void await(String what, Callable<Boolean> condition) throws InterruptedException {
        Exception lastFailure = null;
        long deadline = System.currentTimeMillis() + PATIENCE_MS;
        while (System.currentTimeMillis() < deadline) {
            try {
                if (condition.call()) {
                    return;
                }
            } catch (Exception failure) {
                lastFailure = failure;
            }
            Thread.sleep(250);
        }
        throw new IllegalStateException("waited in vain until " + what + "; last error: " + lastFailure);
    }

    static void require(boolean condition, String otherwise) {
        if (!condition) {
            throw new IllegalStateException(otherwise);
        }
    }

    /** Runs a command of the operating system, which must succeed. */
    static void command(String... words) throws IOException, InterruptedException {
        int exitCode = new ProcessBuilder(words).inheritIO().start().waitFor();
        require(exitCode == 0, String.join(" ", words) + " failed");
    }

    /** Has something closed when the program ends, also by Ctrl-C or SIGTERM. The newest is closed first. */
    static synchronized void atExit(AutoCloseable resource) {
        TO_CLOSE.push(resource);
    }

    /** Creates something that must be closed at the end. The end cannot come between these two steps. */
    static synchronized <T> T create(Callable<T> creation, Closer<T> closer) throws Exception {
        require(!TO_CLOSE.isEmpty(), "the program is ending");
        T resource = creation.call();
        atExit(() -> closer.close(resource));
        return resource;
    }

    interface Closer<T> {
        void close(T resource) throws Exception;
    }

    private static synchronized void cleanUp() {
        while (!TO_CLOSE.isEmpty()) {
            try {
                TO_CLOSE.pop().close();
            } catch (Exception failure) {
                say("could not clean up: " + failure);
            }
        }
    }

    private static void requireOnlyLoopback() throws IOException {
        for (NetworkInterface link : Collections.list(NetworkInterface.getNetworkInterfaces())) {
            require(link.isLoopback() || !link.isUp(),
                "brokers would listen on " + link.getName() + ", too; start this program with run.sh");
        }
    }

    private static void removeUnlessKept(Path folder) throws IOException {
        if ("1".equals(System.getenv("KEEP"))) {
            say("the servers' logs and stores are in " + folder);
            return;
        }
        List<Path> deepestFirst;
        try (Stream<Path> paths = Files.walk(folder)) {
            deepestFirst = paths.sorted(Comparator.reverseOrder()).toList();
        }
        for (Path path : deepestFirst) {
            Files.deleteIfExists(path);
        }
    }
}
