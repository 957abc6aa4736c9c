"""The types of five short TOML tables of a test plan.

[judge] adds conditions to the verdict, [drain] limits the time of the final read, [monitor] configures the monitoring
of the run, [simulation] tunes a simulated run, and [sites] declares availability zones.
"""

from typing import Annotated, Final

from msgspec import Meta, Struct

from lab.plan.duration import Duration
from lab.plan.key_doc import key_doc

VERDICTS: Final = ("valid", "unknown", "invalid")
LOST: Final = "lost"
"""As the value of judge.expect, this stands for any loss of acknowledged messages or writes."""


class Judge(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Additional conditions of the verdict."""

    add: Annotated[
        tuple[str, ...],
        key_doc("further checks that must hold (`lab docs checks`), or FILE.py", ["acknowledgement-levels-hold"]),
    ] = ()
    remove: Annotated[
        tuple[str, ...],
        key_doc("checks to leave out; without a required one the verdict is unknown at most", ["progress-with-quorum"]),
    ] = ()
    gates: Annotated[
        dict[str, float],
        key_doc("what must have happened at least, so that the run proves anything", {"send_ok": 1000}),
    ] = {}
    bounds: Annotated[
        dict[str, float],
        key_doc(
            "limits for what is otherwise only measured, such as rto_s, rpo_count, consumer_rto_s and redelivered",
            {"rto_s": 10},
        ),
    ] = {}
    expect: Annotated[
        str,
        key_doc(
            "the verdict that you expect (valid, unknown or invalid), or why the run must be invalid: a finding such "
            "as lost, a check, or a known defect",
            LOST,
        ),
    ] = ""


def expected_verdict(expect: str) -> str:
    """Return the verdict that a value of judge.expect demands."""
    if expect in VERDICTS:
        return expect
    return "invalid" if expect else "valid"


def expected_finding(expect: str) -> str:
    """Return why a run of a scenario or a drill must be invalid, if it must: a loss, unless `expect` names a reason."""
    return expect if expect and expect not in VERDICTS else LOST


def expectation_text(expect: str) -> str:
    """Return a value of judge.expect for a sentence: `valid`, or `invalid (lost)`."""
    return expect if expect in VERDICTS else f"invalid ({expect})"


# --- The table [drain] of a plan.


class Drain(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Time limits for the last phase of a run, in which all faults are healed and all messages are read back. What is
    not finished in time stays undecided."""

    ready_for: Annotated[
        Duration, key_doc("how long the healed cluster must serve requests without interruption", "1s")
    ] = Duration.seconds(3)
    recover_within: Annotated[Duration, key_doc("how soon after healing that must begin", "120s")] = Duration.seconds(
        60
    )
    consume_within: Annotated[
        Duration,
        key_doc(
            "how soon consumers must have caught up",
            "60s",
            without="30s; on RocketMQ 60s with POP or gRPC, and 90s or more with Java's or orderly push consumers",
        ),
    ] = Duration.seconds(30)
    budget: Annotated[Duration, key_doc("how long the final read may go on without a newly read message", "300s")] = (
        Duration.seconds(120)
    )
    restart_all: Annotated[bool, key_doc("kill and start every node at the end, and read everything again", True)] = (
        False
    )
    stop_at_violation: Annotated[
        bool,
        key_doc(
            "once two messages are acknowledged at one position, or a crashed node fails to start, end the load and "
            "wait only briefly",
            True,
        ),
    ] = False
    skip_handling: Annotated[
        bool,
        key_doc("after the healing, consumers empty a work queue without waiting for load.handling", True),
    ] = False


# --- The table [monitor] of a plan.

OWN_MONITOR = "lab"
MIN_MONITOR_EVERY = Duration.seconds(0.1)


class Monitor(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The monitoring that watches the run from a host of its own. The result says which faults it noticed, and how
    soon."""

    command: Annotated[
        str,
        key_doc(
            f"{OWN_MONITOR} for `lab monitor`; or a command, run again and again: it exits with 0 while all is well",
            "./check.sh",
            without="no monitoring",
        ),
    ] = ""
    every: Annotated[
        Duration, key_doc("how often the command is run, or the cluster asked", "1s", least=MIN_MONITOR_EVERY)
    ] = Duration.seconds(5)
    alarm: Annotated[
        str, key_doc("for a command that always exits with 0: the text with which it prints an alarm", "[FAIL]")
    ] = ""
    config: Annotated[str, key_doc("the settings file of `lab monitor`", "watch.toml")] = ""
    stays: Annotated[
        bool, key_doc("the command keeps running, and reports its alerts as JSON lines or by webhook", True)
    ] = False
    webhook: Annotated[
        str, key_doc("an address of this machine at which the run also accepts alerts from outside", "127.0.0.1:9099")
    ] = ""

    @property
    def watches(self) -> bool:
        """Whether the plan has any monitoring."""
        return bool(self.command or self.webhook)


# --- The table [simulation] of a plan.


class Simulation(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """What makes a simulated run harder or cheaper; `lab search` draws these keys. A real run ignores them."""

    slow_syncs: Annotated[float, Meta(ge=0, le=1), key_doc("the share of fsyncs that take 5 to 150 ms", 0.1)] = 0.0
    trial_crashes: Annotated[
        bool, key_doc("crash copies of the brokers' disks between single calls, and check their recovery", True)
    ] = False
    checkpoint_every: Annotated[
        Duration | None,
        key_doc("how often stores write a checkpoint", "1s", least=Duration.seconds(0.1), without="every 64 MB"),
    ] = None
    delete_first_files: Annotated[
        bool, key_doc("brokers delete the log files that are full before the load begins, as if they had expired", True)
    ] = False
    slower_polls: Annotated[
        int,
        Meta(ge=1, le=4),
        key_doc(
            "states and routes are polled, and logs verified, so many times less often; invariants see every step", 4
        ),
    ] = 1


# --- The table [sites] of a plan.

FARTHEST: Final = Duration.seconds(2)


class Sites(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Availability zones, and the latency between them."""

    hosts: Annotated[
        dict[str, tuple[str, ...]],
        key_doc(
            "the hosts of each zone, whose name begins with site-; a host that is in none has no added latency",
            {"site-a": ["namesrv-1", "broker-a-0"], "site-b": ["broker-a-1"]},
        ),
    ] = {}
    latency: Annotated[
        Duration,
        key_doc(
            "the round trip time between any two zones, as ping measures it",
            "20ms",
            least=Duration(0),
            most=FARTHEST,
        ),
    ] = Duration(0)
    latencies: Annotated[
        dict[str, Duration], key_doc("the round trip time of single pairs that differ", {"site-a site-b": "2ms"})
    ] = {}
