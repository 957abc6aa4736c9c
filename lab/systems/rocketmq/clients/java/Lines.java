import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.List;

import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/** The program's output: one JSON object in each line, and functions that build its parts. */
final class Lines {
    /** A value of the lab and the blank after it have at most this number of bytes. */
    private static final int HEAD_BYTES = 48;
    static final byte PADDING = '.';
    private static final PrintStream OUT = utf8(new FileOutputStream(FileDescriptor.out));

    static synchronized void print(String line) {
        OUT.println(line);
        OUT.flush();
    }

    private static PrintStream utf8(FileOutputStream file) {
        try {
            return new PrintStream(file, false, "UTF-8");
        } catch (java.io.UnsupportedEncodingException impossible) {
            throw new IllegalStateException(impossible);
        }
    }

    static String errorJson(Throwable failure) {
        int code = 0;
        if (failure instanceof MQBrokerException) {
            code = ((MQBrokerException) failure).getResponseCode();
        } else if (failure instanceof MQClientException) {
            code = ((MQClientException) failure).getResponseCode();
        }
        return "{\"class\":" + quoted(failure.getClass().getSimpleName()) + ",\"code\":" + code + ",\"text\":"
            + quoted(String.valueOf(failure.getMessage())) + "}";
    }

    static String quoted(String text) {
        StringBuilder out = new StringBuilder("\"");
        for (int at = 0; at < text.length(); at++) {
            char character = text.charAt(at);
            if (character == '"' || character == '\\') {
                out.append('\\').append(character);
            } else if (character < ' ' || character > '~') {
                out.append(String.format("\\u%04x", (int) character));
            } else {
                out.append(character);
            }
        }
        return out.append('"').toString();
    }

    static String queueJson(MessageQueue queue) {
        return "[" + quoted(queue.getTopic()) + "," + quoted(queue.getBrokerName()) + "," + queue.getQueueId() + "]";
    }

    /** Messages as pairs of their offset and the first bytes of their body. */
    static String messagesJson(List<MessageExt> messages) {
        StringBuilder json = new StringBuilder("[");
        for (MessageExt message : messages) {
            json.append(json.length() == 1 ? "" : ",");
            String head = head(message);
            byte[] body = message.getBody();
            json.append("[" + message.getQueueOffset() + "," + quoted(head) + "," + (body.length - head.length()) + ","
                + isPadding(body, head.length()) + "]");
        }
        return json.append("]").toString();
    }

    static String head(MessageExt message) {
        byte[] body = message.getBody();
        return new String(body, 0, Math.min(body.length, HEAD_BYTES), StandardCharsets.ISO_8859_1);
    }

    /** Whether a body contains only padding from here on, as all bodies of the lab do after their value. */
    private static boolean isPadding(byte[] body, int from) {
        for (int at = from; at < body.length; at++) {
            if (body[at] != PADDING) {
                return false;
            }
        }
        return true;
    }

    static String pullResultJson(
        String status, String next, String lowest, String highest, String master, List<MessageExt> messages) {
        return "{\"status\":" + quoted(status) + ",\"next\":" + next + ",\"min\":" + lowest + ",\"max\":" + highest
            + ",\"master\":" + (master == null ? "null" : quoted(master))
            + ",\"messages\":" + messagesJson(messages) + "}";
    }

    private Lines() {
    }
}
