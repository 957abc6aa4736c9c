import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;

/** One request that the client passed to its transport, or an attempt of a send that ended before that. */
final class Call {
    final String address;
    final int request;
    final long began = System.nanoTime();
    volatile long ended;
    volatile Integer code;
    volatile String epoch;
    volatile String remark;
    // Only an attempt of a send has the following.
    MessageQueue queue;
    boolean unsent;
    Exception error;

    Call(String address, int request) {
        this.address = address;
        this.request = request;
    }

    void answered(RemotingCommand response) {
        epoch = response.getExtFields() == null ? null : response.getExtFields().get("epoch");
        remark = response.getRemark();
        ended = System.nanoTime();
        code = response.getCode();
    }

    String json() {
        long until = ended == 0 ? System.nanoTime() : ended;
        return "{\"address\":" + Lines.quoted(address) + ",\"request\":" + request + ",\"code\":" + code + ",\"ms\":"
            + (until - began) / 1_000_000 + ",\"epoch\":" + (epoch == null ? "null" : Lines.quoted(epoch))
            + (remark == null ? "" : ",\"remark\":" + Lines.quoted(remark))
            + (queue == null ? "" : attemptJson()) + "}";
    }

    private String attemptJson() {
        return ",\"broker\":" + Lines.quoted(queue.getBrokerName()) + ",\"queue\":" + queue.getQueueId()
            + ",\"unsent\":" + unsent + (error == null ? "" : ",\"error\":" + Lines.errorJson(error));
    }
}
