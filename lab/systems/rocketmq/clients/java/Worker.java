import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicBoolean;

import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageAccessor;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * The clients of one client host, as RocketMQ's own Java client makes them.
 *
 * Arguments: KEY=VALUE, see Settings. Commands are lines on standard input, with one blank between words: a number that
 * the answer repeats, the verb, its arguments. Answers are JSON objects on standard output, one in each line, in any
 * order. The program ends when its input ends.
 *
 * Besides what the client returned or threw, an answer lists every request of the operation that the client passed to
 * its transport, with the address and the code of the reply. The client calls its hook before it writes a request, so
 * an operation without any such request sent nothing.
 *
 * A push consumer works without commands. The program reports its events at once, in lines of the same form that have
 * the member and the event instead of a number.
 */
public final class Worker {
    private static final int JOIN_ATTEMPTS = 20;

    private final Settings settings;
    private final Map<String, LogicalClient> clients = new ConcurrentHashMap<>();
    private final Map<String, Member> members = new ConcurrentHashMap<>();
    private final AtomicBoolean warm = new AtomicBoolean();
    private final ExecutorService threads = Executors.newCachedThreadPool(work -> {
        Thread thread = new Thread(work, "operation");
        thread.setDaemon(true);
        return thread;
    });

    private Worker(Settings settings) {
        this.settings = settings;
    }

    public static void main(String[] args) throws IOException {
        System.setOut(System.err); // standard output must contain only answers
        new Worker(new Settings(args)).serve();
        Runtime.getRuntime().halt(0); // without waiting for the clients' threads
    }

    private void serve() throws IOException {
        Lines.print("{\"ready\":true}");
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] args = line.split(" ");
            LogicalClient sending = args[1].equals("send-anywhere") ? clients.get(args[2]) : null;
            (sending == null ? threads : sending.sender).execute(() -> answer(args));
        }
    }

    private void answer(String[] args) {
        Operation operation = Operation.begin();
        String result;
        try {
            result = "\"ok\":" + perform(args[1], Arrays.copyOfRange(args, 2, args.length));
        } catch (Throwable failure) {
            result = "\"error\":" + Lines.errorJson(failure);
        }
        Lines.print("{\"id\":" + args[0] + "," + result + ",\"calls\":" + operation.end() + "}");
    }

    private String perform(String verb, String[] args) throws Exception {
        if (verb.equals("open")) {
            LogicalClient made = new LogicalClient(settings, args[1]);
            if (warm.compareAndSet(false, true)) {
                made.warmUp();
            }
            clients.put(args[0], made);
            return "{}";
        }
        if (verb.equals("decide")) {
            CheckBacks.LISTENER.decide(Long.parseLong(args[0]), args[1]);
            return "{}";
        }
        if (verb.equals("join")) {
            return join(args);
        }
        if (verb.equals("leave")) {
            Member left = members.remove(args[0]);
            if (left != null) {
                left.leave();
            }
            return "{}";
        }
        LogicalClient client = verb.equals("close") ? clients.remove(args[0]) : clients.get(args[0]);
        if (client == null) {
            throw new IllegalArgumentException("no client " + args[0]);
        }
        switch (verb) {
            case "close":
                client.close();
                return "{}";
            case "send":
                return client.send(queue(args, 1), Integer.parseInt(args[4]), messages(args[1], args, 5));
            case "send-anywhere":
                return client.sendAnywhere(Integer.parseInt(args[2]), messages(args[1], args, 3));
            case "end":
                return client.endTransaction(queue(args, 1), Long.parseLong(args[4]), args[5], args[6], args[7]);
            case "pull":
                return client.pull(args[1], queue(args, 2), Long.parseLong(args[5]), Integer.parseInt(args[6]),
                    Long.parseLong(args[7]), args[8].equals("master"), args[9]);
            case "committed":
                return client.committed(args[1], queue(args, 2));
            case "commit":
                return client.commit(args[1], queue(args, 2), Long.parseLong(args[5]));
            case "bounds":
                return client.bounds(queue(args, 1));
            default:
                throw new IllegalArgumentException("no verb " + verb);
        }
    }

    /**
     * A consumer that gets no route within the timeout while it starts throws an exception, and in 5.x also shuts down.
     * An application would then start another one, and so does this method.
     */
    private String join(String[] args) throws Exception {
        for (int attempt = 1;; attempt++) {
            Member made = new Member(settings, args);
            members.put(args[0], made);
            try {
                made.join();
                return "{}";
            } catch (IllegalStateException noRoute) {
                if (made.runs()) {
                    return "{}"; // 4.9: the consumer requests the route again by itself
                }
                if (attempt == JOIN_ATTEMPTS) {
                    throw noRoute;
                }
            }
        }
    }

    private static MessageQueue queue(String[] args, int at) {
        return new MessageQueue(args[at], args[at + 1], Integer.parseInt(args[at + 2]));
    }

    /**
     * Arguments: the values with commas between them, the size of a body, whether to wait for flush and replica, and
     * NAME=VALUE properties.
     */
    private static List<Message> messages(String topic, String[] args, int at) {
        List<Message> made = new ArrayList<>();
        for (String value : args[at].split(",")) {
            made.add(message(topic, value, args, at));
        }
        return made;
    }

    private static Message message(String topic, String value, String[] args, int at) {
        byte[] head = (value + " ").getBytes(StandardCharsets.US_ASCII);
        byte[] body = Arrays.copyOf(head, Math.max(head.length, Integer.parseInt(args[at + 1])));
        Arrays.fill(body, head.length, body.length, Lines.PADDING);
        Message made = new Message(topic, body);
        made.setWaitStoreMsgOK(args[at + 2].equals("wait"));
        for (String property : Arrays.copyOfRange(args, at + 3, args.length)) {
            String[] nameAndValue = property.split("=", 2);
            MessageAccessor.putProperty(made, nameAndValue[0], nameAndValue[1]);
        }
        return made;
    }
}
