import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The producer and the consumers of one client host, driven over standard input by process.py.
 *
 * <p>A request is a line "ID VERB FIELD...", and its answer "ID ok FIELD..." or "ID error TEXT". Tabs separate the
 * fields, and every field after the verb is in Base64. Settings are fields "key=value".
 */
public final class KafkaClients {
    private static final Duration ASK = Duration.ofSeconds(2);
    private static final Duration COMMIT = Duration.ofSeconds(10);

    /** One thread, like an application's: send() may block, and messages keep their order. */
    private final ExecutorService sender = Executors.newSingleThreadExecutor();
    private final Map<String, Member> members = new ConcurrentHashMap<>();
    private final Map<String, Transactor> transactors = new ConcurrentHashMap<>();
    private KafkaProducer<byte[], byte[]> producer;

    public static void main(String[] arguments) throws Exception {
        KafkaClients clients = new KafkaClients();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.US_ASCII));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] parts = line.split("\t", -1);
            List<byte[]> fields = new ArrayList<>();
            for (int index = 2; index < parts.length; index++) {
                fields.add(Base64.getDecoder().decode(parts[index]));
            }
            try {
                clients.dispatch(parts[0], parts[1], fields);
            } catch (RuntimeException error) {
                fail(parts[0], error);
            }
        }
        Runtime.getRuntime().halt(0); // the lab's process is gone, and a killed application closes nothing either
    }

    private void dispatch(String id, String verb, List<byte[]> fields) {
        switch (verb) {
            case "producer-names":
                answer(id, new ArrayList<>(ProducerConfig.configNames()));
                return;
            case "consumer-names":
                answer(id, new ArrayList<>(ConsumerConfig.configNames()));
                return;
            case "check-producer":
                new ProducerConfig(producerSettings(fields));
                answer(id, List.of());
                return;
            case "check-consumer":
                new ConsumerConfig(consumerSettings(fields));
                answer(id, List.of());
                return;
            case "producer":
                run(sender, id, () -> {
                    if (producer == null) {
                        producer = new KafkaProducer<>(producerSettings(fields.subList(1, fields.size())));
                        producer.partitionsFor(text(fields.get(0))); // so that the first send need not wait for that
                    }
                    return List.of();
                });
                return;
            case "send":
                long deadline = System.nanoTime() + number(fields.get(2)) * 1_000_000;
                sender.execute(() -> send(id, fields, deadline));
                return;
            case "join":
                Member joining = new Member();
                members.put(text(fields.get(0)), joining);
                run(joining.thread, id, () -> joining.join(text(fields.get(1)), fields.subList(2, fields.size())));
                return;
            case "transactor":
                String handle = text(fields.get(0)), call = text(fields.get(1));
                Transactor transactor = transactors.computeIfAbsent(handle, absent -> new Transactor());
                run(transactor.thread, id, () -> transactor.call(call, fields.subList(2, fields.size())));
                if (call.equals("close")) {
                    transactors.remove(handle).thread.shutdown();
                }
                return;
            default:
                dispatchToMember(id, verb, fields);
        }
    }

    private void dispatchToMember(String id, String verb, List<byte[]> fields) {
        Member member = members.get(text(fields.get(0)));
        if (verb.equals("receive")) {
            run(member.thread, id, () -> member.receive(Duration.ofMillis(number(fields.get(1)))));
        } else if (verb.equals("acknowledge")) {
            run(member.thread, id, () -> member.acknowledge((int) number(fields.get(1)), number(fields.get(2))));
        } else if (verb.equals("leave")) {
            members.remove(text(fields.get(0)));
            run(member.thread, id, member::leave);
            member.thread.shutdown();
        } else {
            throw new IllegalArgumentException("no request " + verb);
        }
    }

    private void send(String id, List<byte[]> fields, long deadline) {
        try {
            if (System.nanoTime() > deadline) {
                throw new TimeoutException("an earlier send() blocked");
            }
            int partition = (int) number(fields.get(1));
            List<byte[]> bodies = fields.subList(3, fields.size());
            Object[] offsets = new Object[bodies.size()];
            AtomicInteger awaited = new AtomicInteger(offsets.length);
            for (int next = 0; next < offsets.length; next++) {
                int place = next;
                byte[] body = bodies.get(place);
                producer.send(new ProducerRecord<>(text(fields.get(0)), partition, null, body), (stored, error) -> {
                    if (error != null) {
                        fail(id, error); // the lab takes only the first answer
                        return;
                    }
                    offsets[place] = stored.offset();
                    if (awaited.decrementAndGet() == 0) {
                        answer(id, List.of(offsets));
                    }
                });
            }
        } catch (Exception error) {
            fail(id, error);
        }
    }

    /** A member of a consumer group. Without auto-commit it commits when all records of a poll are handled. */
    private static final class Member implements ConsumerRebalanceListener {
        final ExecutorService thread = Executors.newSingleThreadExecutor();
        /** For each partition of the last poll that is not handled to its end: the next offset, and that end. */
        private final Map<TopicPartition, long[]> unhandled = new HashMap<>();
        private final Map<TopicPartition, OffsetAndMetadata> handled = new HashMap<>();
        private KafkaConsumer<byte[], byte[]> consumer;
        private String topic;
        private boolean commits;
        private boolean hasJoined;

        List<Object> join(String topic, List<byte[]> fields) {
            Map<String, Object> settings = consumerSettings(fields);
            this.topic = topic;
            commits = "false".equalsIgnoreCase(String.valueOf(settings.get("enable.auto.commit")).trim());
            consumer = new KafkaConsumer<>(settings);
            consumer.subscribe(List.of(topic), this);
            return List.of();
        }

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            hasJoined = true;
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            hasJoined = false;
        }

        /** Returns partition, offset and body of each record; nothing only if the brokers confirm that this is all. */
        List<Object> receive(Duration wait) throws TimeoutException {
            rewind();
            List<Object> fields = poll(wait);
            if (!fields.isEmpty()) {
                return fields;
            }
            Set<TopicPartition> partitions = consumer.assignment();
            if (partitions.isEmpty()) {
                if (!hasJoined) {
                    throw new TimeoutException("the group has not assigned its partitions yet");
                }
                consumer.listTopics(ASK);
            }
            Map<TopicPartition, Long> ends = consumer.endOffsets(partitions, ASK);
            if (!hasReached(ends) && (fields = poll(wait)).isEmpty() && !hasReached(ends)) {
                throw new TimeoutException("nothing was fetched, and the partitions end at " + ends);
            }
            return fields;
        }

        private boolean hasReached(Map<TopicPartition, Long> ends) {
            return consumer.assignment().containsAll(ends.keySet())
                && ends.entrySet().stream().allMatch(end -> consumer.position(end.getKey(), ASK) >= end.getValue());
        }

        private List<Object> poll(Duration wait) {
            List<Object> fields = new ArrayList<>();
            for (ConsumerRecord<byte[], byte[]> record : consumer.poll(wait)) {
                TopicPartition partition = new TopicPartition(topic, record.partition());
                unhandled.computeIfAbsent(partition, first -> new long[] {record.offset(), 0})[1] = record.offset() + 1;
                fields.addAll(List.of(record.partition(), record.offset(), record.value() == null ? "" : record.value()));
            }
            return fields;
        }

        List<Object> acknowledge(int number, long offset) {
            TopicPartition partition = new TopicPartition(topic, number);
            long[] rest = unhandled.get(partition);
            if (rest != null && (rest[0] = offset + 1) >= rest[1]) {
                unhandled.remove(partition);
            }
            handled.put(partition, new OffsetAndMetadata(offset + 1));
            if (unhandled.isEmpty()) {
                Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>(handled);
                handled.clear();
                if (commits) {
                    consumer.commitSync(offsets, COMMIT);
                }
            }
            return List.of();
        }

        /** An application handles all that a poll returned. What the lab has left out must not be committed for it. */
        private void rewind() {
            unhandled.forEach((partition, rest) -> {
                if (consumer.assignment().contains(partition)) {
                    consumer.seek(partition, rest[0]);
                }
            });
            unhandled.clear();
            handled.clear();
        }

        List<Object> leave() {
            if (consumer != null) {
                rewind();
                consumer.close();
            }
            return List.of();
        }
    }

    /** A transactional producer. It repeats a call that has timed out, as the client's manual asks. */
    private static final class Transactor {
        final ExecutorService thread = Executors.newSingleThreadExecutor();
        private KafkaProducer<byte[], byte[]> producer;
        private KafkaConsumer<byte[], byte[]> consumer;

        List<Object> call(String verb, List<byte[]> fields) throws Exception {
            switch (verb) {
                case "open":
                    producer = new KafkaProducer<>(producerSettings(fields));
                    try {
                        return repeated(producer::initTransactions);
                    } catch (RuntimeException error) {
                        producer.close(Duration.ZERO);
                        throw error;
                    }
                case "begin":
                    return repeated(producer::beginTransaction);
                case "send":
                    int number = (int) number(fields.get(1));
                    return List.of(
                        producer.send(new ProducerRecord<>(text(fields.get(0)), number, null, fields.get(2))).get().offset());
                case "consumed":
                    Map<TopicPartition, OffsetAndMetadata> offsets =
                        Map.of(new TopicPartition(text(fields.get(0)), 0), new OffsetAndMetadata(number(fields.get(1))));
                    KafkaConsumer<byte[], byte[]> group = group(fields.subList(2, fields.size()));
                    return repeated(() -> producer.sendOffsetsToTransaction(offsets, group.groupMetadata()));
                case "progress":
                    TopicPartition inputs = new TopicPartition(text(fields.get(0)), 0);
                    OffsetAndMetadata committed = group(fields.subList(1, fields.size())).committed(Set.of(inputs)).get(inputs);
                    return List.of(committed == null ? 0 : committed.offset());
                case "commit":
                    return repeated(producer::commitTransaction);
                case "abort":
                    return repeated(producer::abortTransaction);
                case "close":
                    producer.close(Duration.ZERO);
                    if (consumer != null) {
                        consumer.close();
                    }
                    return List.of();
                default:
                    throw new IllegalArgumentException("no call " + verb);
            }
        }

        private KafkaConsumer<byte[], byte[]> group(List<byte[]> fields) {
            if (consumer == null) {
                Map<String, Object> settings = consumerSettings(fields);
                settings.put("enable.auto.commit", "false");
                consumer = new KafkaConsumer<>(settings);
            }
            return consumer;
        }

        private static List<Object> repeated(Runnable call) {
            while (true) {
                try {
                    call.run();
                    return List.of();
                } catch (org.apache.kafka.common.errors.TimeoutException again) {
                    continue;
                }
            }
        }
    }

    private static Map<String, Object> producerSettings(List<byte[]> fields) {
        Map<String, Object> settings = settings(fields);
        settings.put("key.serializer", ByteArraySerializer.class);
        settings.put("value.serializer", ByteArraySerializer.class);
        return settings;
    }

    private static Map<String, Object> consumerSettings(List<byte[]> fields) {
        Map<String, Object> settings = settings(fields);
        settings.put("key.deserializer", ByteArrayDeserializer.class);
        settings.put("value.deserializer", ByteArrayDeserializer.class);
        return settings;
    }

    private static Map<String, Object> settings(List<byte[]> fields) {
        Map<String, Object> settings = new HashMap<>();
        for (byte[] field : fields) {
            String[] pair = text(field).split("=", 2);
            settings.put(pair[0], pair[1]);
        }
        return settings;
    }

    private static void run(ExecutorService thread, String id, Callable<List<Object>> call) {
        thread.execute(() -> {
            try {
                answer(id, call.call());
            } catch (Exception error) {
                fail(id, error);
            }
        });
    }

    private static void answer(String id, List<Object> fields) {
        write(id, "ok", fields);
    }

    private static void fail(String id, Throwable error) {
        StringBuilder reason = new StringBuilder(error.getClass().getSimpleName() + ": " + error.getMessage());
        for (Throwable cause = error.getCause(); cause != null; cause = cause.getCause()) {
            reason.append(": ").append(cause.getMessage());
        }
        write(id, "error", List.of(reason));
    }

    private static synchronized void write(String id, String outcome, List<Object> fields) {
        StringBuilder line = new StringBuilder(id).append('\t').append(outcome);
        for (Object field : fields) {
            byte[] bytes = field instanceof byte[] ? (byte[]) field : field.toString().getBytes(StandardCharsets.UTF_8);
            line.append('\t').append(Base64.getEncoder().encodeToString(bytes));
        }
        System.out.println(line);
    }

    private static String text(byte[] field) {
        return new String(field, StandardCharsets.UTF_8);
    }

    private static long number(byte[] field) {
        return Long.parseLong(text(field));
    }
}
