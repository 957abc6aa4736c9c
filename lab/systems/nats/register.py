"""A linearizable-register workload for NATS: writes, compare-and-sets and reads on a bucket of its key-value store."""

import base64
import json
from collections import defaultdict, deque
from collections.abc import Generator, Mapping
from typing import Any, Final

import nats.errors
from nats.aio.client import Client as Connection

from lab.load.workloads.api import NotApplied, Operation, Outcome, Process, Rejected
from lab.systems.nats.connections import connect, request
from lab.systems.nats.options import stream_config
from lab.systems.nats.settings import DECLARED
from lab.systems.system_files.api import Node, Settings

STREAM: Final = "KV_registers"
SUBJECT_PREFIX: Final = "$KV.registers"
BUCKET_OPTIONS: Final = {
    "name": STREAM,
    "subjects": [f"{SUBJECT_PREFIX}.>"],
    "allow_direct": True,
    "allow_rollup_hdrs": True,
    "deny_delete": True,
}

READ_MODE_SETTING: Final = "client.reads"
NO_READS: Final = "none"
DIRECT_READS: Final = "direct"
DISCLAIMER_BY_READ_MODE: Final = {
    NO_READS: "",
    "leader": "NATS promises linearizability only for writes: a leader that has been replaced may still answer reads.",
    DIRECT_READS: "NATS promises linearizability only for writes: any replica may answer a direct get.",
}

NO_MESSAGE_CODE: Final = 10037
WRONG_REVISION_CODE: Final = 10071
CHANGE_IN_PROGRESS_CODE: Final = 10164
"""The server describes this error as it does `WRONG_REVISION_CODE`, but has compared nothing."""

Revisions = dict[int | None, int]
"""The revision of each value that a client has written. No value is written twice."""


class Register:
    """write and compare-and-set keys of a key-value bucket; with client.reads = direct or leader, also read them"""

    model = "cas-register"
    kept_keys = True
    reads = frozenset({"read"})
    settings: Mapping[str, str] = {
        READ_MODE_SETTING: NO_READS,
        "topic.max_msgs_per_subject": "1",
        "topic.discard": "new",
    }
    topic = STREAM

    def __init__(self) -> None:
        """Keep the written values and their revisions for all clients of a host together. A client that knew only its
        own writes would fail almost every compare-and-set."""
        # By key: the last two values that were written. None stands for a key that does not exist yet.
        self._latest_values: dict[str, deque[int | None]] = defaultdict(lambda: deque([None], maxlen=2))
        self._revision_by_value: Revisions = {None: 0}  # NATS gives a missing key the revision 0

    def disclaimer(self, settings: Settings) -> str:
        """Look up why NATS does not promise linearizability in the configured read mode; "" for the mode without reads.

        Raises ValueError for an unknown mode.
        """
        if settings[READ_MODE_SETTING] not in DISCLAIMER_BY_READ_MODE:
            raise ValueError(
                f"{READ_MODE_SETTING}={settings[READ_MODE_SETTING]}: write {' or '.join(DISCLAIMER_BY_READ_MODE)}"
            )
        return DISCLAIMER_BY_READ_MODE[settings[READ_MODE_SETTING]]

    async def create(self, node: Node, topic: str) -> None:
        """Create the key-value bucket: a stream with the plan's settings, and the fixed options in `BUCKET_OPTIONS`."""
        settings_with_defaults = node.settings.resolved(DECLARED)
        config = stream_config(settings_with_defaults) | BUCKET_OPTIONS
        await request(node, f"STREAM.CREATE.{topic}", config, timeout_s=2)

    def operations(self, process: Process) -> Generator[Operation, Outcome]:
        """Yield one client's operations without end: writes for a writer, and reads for a reader if they are
        enabled."""
        if not process.only_reads:
            yield from self._write_operations(process)
        while process.settings[READ_MODE_SETTING] != NO_READS:
            yield Operation("read", key=process.key)

    def _write_operations(self, process: Process) -> Generator[Operation, Outcome]:
        """Yield writes and compare-and-sets of unique values without end.

        Some compare-and-sets expect the value before the latest. If one succeeds, that can reveal a lost write.
        """
        while True:
            key = process.key
            value = process.fresh()
            latest = self._latest_values[key]  # the last two that were written, oldest first
            if process.random.random() < 1 / 3:
                outcome = yield Operation("write", key=key, value=value)
            else:
                expects_outdated_value = process.random.random() < 1 / 4
                expected = latest[0] if expects_outdated_value else latest[-1]
                outcome = yield Operation("cas", key=key, value=[expected, value])
            if outcome.ok:
                latest.append(value)

    async def client(self, node: Node) -> Client:
        """Connect to a NATS server, and return a key-value client that shares this host's table of revisions."""
        return Client(await connect(node), node.settings[READ_MODE_SETTING], self._revision_by_value)


class Client:
    """A connection to one server. NATS compares revisions, so the client translates each expected value into one."""

    def __init__(self, connection: Connection, reads: str, revisions: Revisions) -> None:
        self._connection = connection
        self._read_mode = reads
        self._revision_by_value = revisions

    async def invoke(self, operation: Operation, timeout_s: float) -> int | None:
        """Carry out a read, write or compare-and-set. Return a read's value; remember the revision of a written one."""
        subject = f"{SUBJECT_PREFIX}.{operation.key}"
        if operation.name == "read":
            return await self._read(subject, timeout_s)
        if operation.name == "write":
            self._revision_by_value[operation.value] = await self._put(subject, operation.value, None, timeout_s)
        else:
            expected, value = operation.value
            self._revision_by_value[value] = await self._put(
                subject, value, self._revision_by_value[expected], timeout_s
            )
        return None

    async def close(self) -> None:
        await self._connection.close()

    async def _read(self, subject: str, timeout_s: float) -> int | None:
        """Return a key's value, from any replica (`DIRECT_READS`) or from the leader; None if the key does not exist.

        In the write-only mode (`NO_READS`), the value is also confirmed by a compare-and-set.
        """
        if self._read_mode == DIRECT_READS:
            return await self._direct_get(subject, timeout_s)
        value, revision = await self._leader_get(subject, timeout_s)
        if self._read_mode == NO_READS:  # the workload only writes, so this is the run's final read
            # Only writes are linearizable in NATS. Writing the value back fails if the revision was stale.
            await self._put(subject, value, revision, timeout_s)
        return value

    async def _direct_get(self, subject: str, timeout_s: float) -> int | None:
        """Return a key's value as any replica has it; None if the key does not exist."""
        reply = await self._connection.request(f"$JS.API.DIRECT.GET.{STREAM}.{subject}", b"", timeout_s)
        status = (reply.headers or {}).get("Status")
        if status == "404":
            return None
        if status:
            raise RuntimeError(f"the direct get was answered with status {status}")
        return int(reply.data)

    async def _leader_get(self, subject: str, timeout_s: float) -> tuple[int | None, int]:
        """Return a key's (value, revision) as the stream's leader has them; (None, 0) if the key does not exist."""
        query = json.dumps({"last_by_subj": subject}).encode()
        reply = await self._connection.request(f"$JS.API.STREAM.MSG.GET.{STREAM}", query, timeout_s)
        answer = json.loads(reply.data)
        if "error" not in answer:
            return json.loads(base64.b64decode(answer["message"]["data"])), answer["message"]["seq"]
        if answer["error"].get("err_code") == NO_MESSAGE_CODE:
            return None, 0
        raise RuntimeError(answer["error"]["description"])

    async def _put(self, subject: str, value: int | None, expected_revision: int | None, timeout_s: float) -> int:
        """Store a value and return its revision. With ``expected_revision``, only if the key still has that one."""
        headers = None if expected_revision is None else {"Nats-Expected-Last-Subject-Sequence": str(expected_revision)}
        try:
            reply = await self._connection.request(subject, json.dumps(value).encode(), timeout_s, headers=headers)
        except nats.errors.NoRespondersError:
            raise NotApplied("no server listens for the bucket") from None
        answer = json.loads(reply.data)
        if "error" in answer:
            raise _exception_for(answer["error"], expected_revision or 0)
        return int(answer["seq"])


def _exception_for(error: Mapping[str, Any], expected_revision: int) -> Exception:
    """Turn a server's error for a write into an exception: Rejected if the key has another value, NotApplied if the
    write only had no effect, or RuntimeError if its outcome is unknown."""
    description = error["description"]
    if error.get("err_code") == WRONG_REVISION_CODE:
        found_revision = int(description.rpartition(" ")[2])
        # An older revision proves nothing about the value, since it may come from a deposed leader.
        return Rejected(description) if found_revision > expected_revision else NotApplied(description)
    if error.get("err_code") == CHANGE_IN_PROGRESS_CODE:
        return NotApplied("another change of this key is in progress")
    return RuntimeError(description)
