import java.lang.reflect.Field;

import org.apache.rocketmq.remoting.protocol.RemotingCommand;

/** One request that the client passed to its transport. */
final class Call {
    private static final int SEND_MESSAGE_V2 = 310;

    final String address;
    final int request;
    final int opaque;
    final Object broker;
    final Object queue;
    final long began = System.nanoTime();
    volatile long ended;
    volatile Integer code;
    volatile String epoch;

    Call(String address, RemotingCommand request) {
        this.address = address;
        this.request = request.getCode();
        this.opaque = request.getOpaque();
        this.broker = fieldOfSend(request, "n");
        this.queue = fieldOfSend(request, "e");
    }

    /** A field of a send's header, or null. The header's package and fields depend on the client's release. */
    private static Object fieldOfSend(RemotingCommand request, String name) {
        Object header = request.readCustomHeader();
        if (request.getCode() != SEND_MESSAGE_V2 || header == null) {
            return null;
        }
        try {
            Field field = header.getClass().getDeclaredField(name);
            field.setAccessible(true); // the broker's name has no getter
            return field.get(header);
        } catch (ReflectiveOperationException absent) {
            return null;
        }
    }

    void answered(RemotingCommand response) {
        epoch = response.getExtFields() == null ? null : response.getExtFields().get("epoch");
        ended = System.nanoTime();
        code = response.getCode();
    }

    String json() {
        long until = ended == 0 ? System.nanoTime() : ended;
        return "{\"address\":" + Lines.quoted(address) + ",\"request\":" + request + ",\"code\":" + code + ",\"ms\":"
            + (until - began) / 1_000_000 + ",\"epoch\":" + (epoch == null ? "null" : Lines.quoted(epoch))
            + ",\"broker\":" + (broker == null ? "null" : Lines.quoted(broker.toString())) + ",\"queue\":" + queue + "}";
    }
}
