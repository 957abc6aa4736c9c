"""For `lab try`: parses the traffic of a user's NATS client to find how it sends and consumes."""

import contextlib
import json
import re
from collections.abc import Iterator, Sequence
from typing import Final

from lab.systems.interface.programs import Habit, MessageFilter

CREATE_STREAM: Final = re.compile(r"\$JS\.API\.STREAM\.(?:CREATE|UPDATE)\.(.+)")
CREATE_CONSUMER: Final = re.compile(r"\$JS\.API\.CONSUMER\.(?:DURABLE\.)?CREATE\.([^.]+)")
PULL: Final = ".CONSUMER.MSG.NEXT."
LOOK_UP: Final = re.compile(rb"PUB \$JS\.API\.STREAM\.(?:INFO\.|NAMES |LIST )")
NO_RESPONDER: Final = b"NATS/1.0 503"
NAME_IN_USE: Final = re.compile(rb'"err_code": ?10058\b')
SUBJECTS_OVERLAP: Final = re.compile(rb'"err_code": ?10065\b')
NO_ACKS: Final = re.compile(rb'"ack_policy": ?"none"')
CONSUMER_ANSWER: Final = re.compile(rb'{"type": ?"io\.nats\.jetstream\.api\.v1\.consumer_(?:create|info)_response".*')


def habits(sent: bytes, received: bytes, topic: str, *, has_subjects: bool = False) -> Iterator[Habit]:
    """Yield what the beginning of a connection shows. ``topic`` is the stream that the lab has created. Its only
    subject is its name, unless the user has chosen others (``has_subjects``)."""
    if not sent.startswith(b"CONNECT "):
        return
    if has_subjects:
        yield Habit("reaches", "topic.subjects")
    else:
        yield from _places(sent, received, topic)
    yield from _groups(sent, received)
    for verb, words, payload in _operations(sent):
        subject = words[0]
        if verb == "SUB":
            if subject == topic:
                text = f"A program subscribed to {subject} with core NATS, which delivers only while it is connected."
                yield Habit("receives", text, topic)
        elif stream := CREATE_STREAM.fullmatch(subject):
            if NAME_IN_USE.search(received):
                yield Habit("creates", "NATS refused its stream, since the name is in use", stream[1])
            if SUBJECTS_OVERLAP.search(received):
                yield Habit("creates", f"NATS refused its stream {stream[1]}, since the subjects overlap", topic)
            if re.search(rb'"storage": ?"memory"', payload):
                yield Habit("sends", f"A program created the stream {stream[1]} in memory.", stream[1])
            if b'"replicas"' not in received and re.search(rb'"cluster": ?{"name"', received):
                text = f"A program created the stream {stream[1]} with one replica: set its replicas to 3."
                yield Habit("sends", text, stream[1])
        elif (stream := CREATE_CONSUMER.match(subject)) and NO_ACKS.search(payload):
            yield Habit("receives", f"A program consumed {stream[1]} with the ack policy none.", stream[1])
        elif len(words) == (2 if verb == "PUB" else 3) and not subject.startswith(("$", "_INBOX.")):
            text = "A program published with core NATS, which no server acknowledges: use a JetStream publish."
            yield Habit("sends", text, message=subject.encode() + b" " + payload)


def _groups(sent: bytes, received: bytes) -> Iterator[Habit]:
    """Yield the JetStream consumers that the server has described to a program. Each stands for a consumer group.
    A program may also declare or inspect those of others, which it does not read."""
    operations = [(verb, words[0]) for verb, words, _ in _operations(sent)]
    pulled = {subject.partition(PULL)[2] for verb, subject in operations if verb != "SUB"}
    for answer in CONSUMER_ANSWER.findall(received):
        with contextlib.suppress(ValueError, LookupError):  # the answer is cut short, or is an error
            consumer = json.loads(answer)
            config = consumer["config"]
            subjects = config.get("filter_subjects") or [config.get("filter_subject") or ">"]
            selects = None if ">" in subjects else _subject_filter(subjects)
            name, stream = consumer["name"], consumer["stream_name"]
            is_read = f"{stream}.{name}" in pulled or ("SUB", config.get("deliver_subject")) in operations
            yield Habit("joins", name, stream, selects=selects, is_only_declared=not is_read)
            if is_read and (limit := config.get("max_deliver", 0)) > 0:
                text = (
                    f"The consumer {name} has max_deliver={limit}. A message that waits in a slow or stopped client "
                    "uses up a delivery with each ack_wait, and is lost if that client ends: remove the limit, or "
                    "raise ack_wait."
                )
                yield Habit("receives", text, stream)


def _subject_filter(subjects: Sequence[str]) -> MessageFilter:
    """Return the filter for these subjects, which may have wildcards. A stored message's first key is its subject."""
    wildcards = {"*": "[^.]+", ">": ".+"}
    patterns = (r"\.".join(wildcards.get(word) or re.escape(word) for word in one.split(".")) for one in subjects)
    pattern = re.compile("|".join(patterns))
    return lambda keys, properties: any(map(pattern.fullmatch, keys[:1]))


def _places(sent: bytes, received: bytes, topic: str) -> Iterator[Habit]:
    """Yield where messages went. A program that creates its stream only if it finds none takes the lab's for its own,
    and then publishes to subjects that no stream has."""
    published = [(words[0], payload) for verb, words, payload in _operations(sent) if verb != "SUB"]
    created = {stream[1] for subject, _ in published if (stream := CREATE_STREAM.fullmatch(subject))}
    messages = [(subject, payload) for subject, payload in published if not subject.startswith(("$", "_INBOX."))]
    reached = created | {subject for subject, _ in messages}
    yield from (Habit("reaches", "PUB", name) for name in sorted(reached))
    is_misled = topic not in reached and LOOK_UP.search(sent)
    for subject, payload in messages:
        did = f"published to the subject {subject}"
        message = subject.encode() + b" " + payload
        way_out = "let it create its stream, or set topic.subjects"
        yield Habit("bypasses", f"a program {did}, which the lab's stream does not take; {way_out}", message=message)
        if is_misled and NO_RESPONDER in received:
            yield Habit("creates", f"it found the lab's stream, and {did}, which no stream takes", topic)
        elif is_misled and not created:
            yield Habit("creates", f"it found the lab's stream, and {did}", topic, message)


def _operations(sent: bytes) -> Iterator[tuple[str, list[str], bytes]]:
    """Yield each PUB, HPUB and SUB with its arguments and its payload."""
    at = 0
    while (end := sent.find(b"\r\n", at)) >= 0:
        verb, *words = sent[at:end].decode(errors="replace").split() or [""]
        verb = verb.upper()
        at = end + 2
        if verb == "SUB" and words:
            yield verb, words, b""
        elif verb in ("PUB", "HPUB") and len(words) > 1 and re.fullmatch(r"[0-9]{1,10}", words[-1]):
            yield verb, words, sent[at : at + int(words[-1])]
            at += int(words[-1]) + 2
