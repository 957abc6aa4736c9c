"""A message is lost only if the consumer's log covers it, or the user says that this log is whole."""

import json
import random
from dataclasses import dataclass

import pytest

from tests.examples import examples, sampled
from tests.unit.checkers.log_comparison.audits import judged, short, table


@dataclass(frozen=True)
class Message:
    number: int
    topic: str
    broker: str
    queue: int
    sent_ms: int
    seen_ms: int

    @property
    def partition(self):
        return self.topic, self.broker, self.queue


def drawn_run(draw):
    """Return the messages of a run without a loss. Each partition is read in order, and stalls now and then."""
    partitions = [(topic, broker, queue) for topic in "tu" for broker in "ab" for queue in (0, 1)]
    free = dict.fromkeys(draw.sample(partitions, draw.randint(1, 5)), 0)
    messages = []
    for number in range(1, draw.randint(30, 80)):
        partition = draw.choice(list(free))
        free[partition] = max(free[partition], number * 10) + (draw.randint(50, 500) if draw.random() < 0.1 else 1)
        messages.append(Message(number, *partition, number * 10, free[partition]))
    return messages


def consumers_logs(draw, messages):
    """Return the deliveries of up to three consumers, which share the partitions and repeat some messages."""
    owners = {partition: draw.randrange(3) for partition in sorted({message.partition for message in messages})}
    in_order = sorted(messages, key=lambda message: message.seen_ms)
    return [
        [one for one in in_order if owners[one.partition] == owner for _ in range(1 + (draw.random() < 0.1))]
        for owner in range(3)
    ]


def cut(draw, lines):
    return lines[draw.randint(0, len(lines) // 2) : draw.randint(len(lines) // 2, len(lines))]


def rotated(draw, lines, *, may_swap=True):
    """Return the lines as one file or as two, which `cat log log.1` joins in the wrong order."""
    at = draw.randint(0, len(lines))
    return draw.choice([[lines], [lines[:at], lines[at:]], *[[lines[at:], lines[:at]]] * may_swap])


def interleaved(draw, logs):
    turns = list(map(iter, logs))
    order = [number for number, lines in enumerate(logs) for _ in lines]
    draw.shuffle(order)
    return [next(turns[number]) for number in order]


def exported(draw, files, columns, time):
    """Return the files joined: as CSV with a header for each, or as JSON lines."""

    def row(one):
        cells = {"brokerName": one.broker, "queueId": one.queue, "topic": one.topic}
        cells["time"] = 1_790_000_000_000 + getattr(one, time)
        return {"id": f"m{one.number}", **{column: cells[column] for column in columns}}

    if draw.random() < 0.5:
        return "".join(json.dumps(row(one)) + "\n" for lines in files for one in lines)
    header = ",".join(["id", *columns])
    return "".join(table(header, " ".join(",".join(map(str, row(one).values())) for one in lines)) for lines in files)


PLACE = ["topic", "brokerName", "queueId"]
SENT_COLUMNS = [[*PLACE, "time"], PLACE, ["topic", "queueId"], ["topic", "brokerName"], []]
"""Times without partitions are left out: one missing message is a loss there, see `test_logs_without_partitions`."""
SEEN_COLUMNS = [[*PLACE, "time"], PLACE, ["queueId"], ["time"], []]
SEEDS = sampled(range(examples(25, 400)), quick=5)


@pytest.mark.parametrize("seed", SEEDS)
def test_cut_rotated_and_interleaved_logs_show_no_loss(tmp_path, seed):
    """Without times, one log must be joined in the right order. Otherwise a run with a loss can have the same logs."""
    draw = random.Random(seed)
    messages = drawn_run(draw)
    logs = [cut(draw, lines) for lines in consumers_logs(draw, messages) if draw.random() < 0.9]
    columns, swaps_sent = draw.choice(SENT_COLUMNS), draw.random() < 0.5
    files = [file for lines in logs for file in rotated(draw, lines, may_swap=not swaps_sent)]
    files = draw.choice([files, [interleaved(draw, logs if swaps_sent else files)]])
    sends = draw.choice([messages, cut(draw, messages)])
    sent = exported(draw, rotated(draw, sends, may_swap=swaps_sent or "time" in columns), columns, "sent_ms")
    result = judged(tmp_path, sent, exported(draw, files, draw.choice(SEEN_COLUMNS), "seen_ms"))
    missing = set(sends) - {one for lines in files for one in lines}
    assert result.comparison.lost == 0
    assert sum(result.comparison.undecided.values()) == len(missing)
    assert result.validity.word == ("unknown" if missing or not sends else "valid")


@pytest.mark.parametrize("seed", SEEDS)
def test_a_missing_file_between_two_with_headers_shows_no_loss(tmp_path, seed):
    draw = random.Random(seed)
    messages = drawn_run(draw)
    lines = sorted(messages, key=lambda one: one.seen_ms)
    start, end = sorted(draw.sample(range(1, len(lines)), 2))
    seen = "".join(table("id", " ".join(f"m{one.number}" for one in file)) for file in (lines[:start], lines[end:]))
    sent = exported(draw, [messages], draw.choice([*SENT_COLUMNS, ["time"]]), "sent_ms")
    result = judged(tmp_path, sent, seen)
    assert (result.comparison.lost, sum(result.comparison.undecided.values())) == (0, end - start)


def test_a_loss_within_one_of_the_joined_files_is_proven(tmp_path):
    sent = table("id,partition", " ".join(f"{number},0" for number in range(1, 10)))
    result = judged(tmp_path, sent, table("id", "1 2 4") + table("id", "6 7 9"))
    assert (result.comparison.examples["lost"], result.comparison.undecided) == (("3", "8"), {"in-flight": 1})


@pytest.mark.parametrize("seed", SEEDS)
def test_whole_logs_show_each_planted_loss(tmp_path, seed):
    """With `--drained` all are lost. Without it those are that have neighbours in their partition on both sides."""
    draw = random.Random(seed)
    messages = drawn_run(draw)
    planted = sorted(draw.sample(messages, draw.randint(1, 6)), key=lambda one: one.number)
    kept = [one for one in messages if one not in planted]
    lines = interleaved(draw, consumers_logs(draw, kept))
    seen = exported(draw, [lines], draw.choice(SEEN_COLUMNS), "seen_ms")
    sent = exported(draw, rotated(draw, messages), draw.choice(SENT_COLUMNS), "sent_ms")
    lost = judged(tmp_path, sent, seen, drained=True).comparison.examples["lost"]
    assert set(lost) == {f"m{one.number}" for one in planted}

    def is_covered(one):
        return len({other.number < one.number for other in kept if other.partition == one.partition}) == 2

    result = judged(tmp_path, exported(draw, [messages], draw.choice(SENT_COLUMNS[:2]), "sent_ms"), seen)
    assert result.comparison.examples["lost"] == tuple(f"m{one.number}" for one in planted if is_covered(one))
    assert result.validity.word != "valid"


@pytest.mark.parametrize(
    ("seen", "lost", "undecided"),
    [
        ("1 2 4 5 6 7 8 9", 1, {}),
        ("4 5 7 8", 1, {"before-log": 3, "in-flight": 1}),
        ("6 7 2 8 9", 0, {"before-log": 1, "in-flight": 3}),  # a retry of 2 does not extend the log
        ("2 1 3 4 6 7 8 9", 1, {}),
        ("3 1 2 4 5 6 7 9", 0, {"in-flight": 1}),  # 8 may be as late as 1 was
    ],
)
def test_a_log_covers_what_lies_between_its_messages(tmp_path, seen, lost, undecided):
    sent = table("id,partition", " ".join(f"{number},0" for number in range(1, 10)))
    assert short(judged(tmp_path, sent, table("id", seen)))[1:3] == (lost, undecided)


def timed(numbers, delay):
    return table("id,time", " ".join(f"{number},{1_790_000_000 + 10 * int(number) + delay}" for number in numbers))


@pytest.mark.parametrize(
    ("sent", "seen", "lost", "told"),
    [
        (table("id", "1 2 3 4"), table("id", "1 3 4"), 0, "--partition COLUMN"),
        (timed("123456789", 0), timed("13456789", 1), 1, "count as one partition"),
        (timed("123456789", 0), timed("123579", 1), 0, "--partition COLUMN"),  # the even ids lag
        (timed("123456789", 0), timed("1256789", 1), 0, "--partition COLUMN"),  # a file or a partition is missing
        (timed("123456789", 0), timed("12", 1) + timed("456789", 1), 0, "where files were joined"),
        (timed("123456789", 0), timed("6789", 1), 0, "may begin too late"),
        (timed("123456789", 0), timed("12345679", 60), 1, "count as one partition"),  # clocks differ
        (table("id,queueId", "1,0 2,0 3,0"), table("id", "1 3"), 0, "pass --partition queueId"),
        (table("id,brokerName,queueId", "1,,0 2,,0 3,,0"), table("id", "1 3"), 0, "does not name the broker"),
        (table("id,partition", "1,0 2,-1 3,0 4, 5, 6,"), table("id", "1 3 4 6"), 0, "partition of 2 missing"),
    ],
    ids=range(10),
)
def test_logs_without_partitions(tmp_path, sent, seen, lost, told):
    result = judged(tmp_path, sent, seen)
    assert (result.validity.word, result.comparison.lost) == ("invalid" if lost else "unknown", lost)
    assert told in result.text()


@pytest.mark.parametrize(
    ("header", "options"),
    [
        ("id,brokerName,queueId", ()),
        ("id,broker,partition", ()),
        ("id,brokerName,queueId", ("queueId",)),
        ("id,site,lane", ("site", "lane")),
    ],
)
def test_a_partition_includes_its_broker(tmp_path, header, options):
    sent = table(header, "1,a,0 2,b,0 3,a,0 4,b,0 5,a,0")
    assert short(judged(tmp_path, sent, table("id", "1 2 3 5"), partitions=options))[1:3] == (0, {"in-flight": 1})
    assert short(judged(tmp_path, sent, table("id", "1 2 4 5"), partitions=options))[1:3] == (1, {})


@pytest.mark.parametrize(
    ("header", "options", "verdict"),
    [
        ("id,brokerName,queueId", (), "valid"),
        ("id,broker,partition", (), "invalid"),  # Kafka's partition has got another leader
        ("id,brokerName,customer", ("customer",), "invalid"),
    ],
)
def test_only_queues_that_belong_to_a_broker_have_their_own_order(tmp_path, header, options, verdict):
    result = judged(tmp_path, table(header, "1,a,0 2,b,0"), table("id", "2 1"), partitions=options, in_order=True)
    assert result.validity.word == verdict


def test_a_send_that_timed_out_does_not_show_how_far_the_consumer_read(tmp_path):
    """3 may have been stored before 2, and logged only when its time was up."""
    sent = table("id,partition,status", "1,0,ok 2,0,ok 3,0,timeout")
    assert short(judged(tmp_path, sent, table("id", "1 3")))[:3] == ("unknown", 0, {"in-flight": 1})


@pytest.mark.parametrize("column", ["kafka_topic", "stream", "vhost", "clusterName"])
@pytest.mark.parametrize(("place", "verdict"), [("b", "unknown"), ("a", "invalid")])
def test_partitions_with_one_number_are_told_apart_by_their_cluster_or_stream(tmp_path, column, place, verdict):
    head = f"id,{column},partition"
    result = judged(tmp_path, table(head, f"1,a,0 2,{place},0 3,a,0"), table(head, "1,a,0 3,a,0"))
    assert result.validity.word == verdict
    assert ("all consumers of the group" in result.text()) == (verdict == "invalid")


@pytest.mark.parametrize(("topic", "verdict"), [("invoices", "unknown"), ("orders", "valid")])
def test_the_same_id_in_another_topic_does_not_stand_for_a_message(tmp_path, topic, verdict):
    sent = table("id,topic", "1,orders 2,orders")
    assert judged(tmp_path, sent, table("id,topic", f"1,orders 1,invoices 2,{topic}")).validity.word == verdict


def test_the_messages_that_are_not_checked_are_counted(tmp_path):
    result = judged(tmp_path, table("id,status", "1,OK 2,SEND_OK"), table("id", "1"), acknowledged="status=OK")
    assert any(note.startswith("1 messages") and "not checked" in note for note in result.notes)
