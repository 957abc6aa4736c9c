"""Lists Valkey's known bugs and pitfalls, such as message losses, and recognizes them in the logs of a failed run.

They include defects from Valkey's tracker. `make reference` writes them into docs/reference/defects.md.
"""

import itertools
import re
from collections.abc import Sequence
from typing import Final

from checkers.declarations.check_names import CheckCode
from checkers.declarations.remedy import Remedy
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LOST, LossTrace
from checkers.node_logs.unusual import RESOLUTION_NS
from lab.systems.interface.known_losses import BY_DESIGN, UNBOUNDED, Category, KnownLoss, Promise, Versions
from lab.systems.interface.reproductions import Control, ControlKind, Frequency, Harm, Precondition, Symptom
from lab.systems.valkey.aof_damage import (
    TRUNCATED,
    repair_cut_at_loaded_damage,
    repair_cut_at_open_transaction,
    torn_message_loaded,
)
from lab.systems.valkey.modes import WITH_SENTINELS
from nemesis.effects import Effect

_REVERTED: Final = re.compile(r"Revert incomplete MULTI/EXEC transaction")
_REFUSED_RULE: Final = re.compile(r"'user .* alldbs\b.*Error in user declaration")


def _rule_of_newer_release(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize a node that refused the ACL rule `alldbs` after a change of its release. Return an empty sequence for
    a match, since the result quotes that line already, and otherwise None."""
    has_changed_release = any(fault.version and fault.begin <= trace.last_ack for fault in trace.faults)
    return () if has_changed_release and _REFUSED_RULE.search(trace.start_error) else None


def _transaction_left_open(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the log lines that show that a torn transaction in the append-only file cost the later writes; None if the
    run does not show that.

    The sign is two starts that truncated the same file: one before the lost sends, and one after them that reverted a
    transaction and cut at a lower offset. A repair may take the place of the second start.
    """
    if trace.outcome != LOST:
        return None
    for node in trace.logs:
        truncations = list(trace.logged(node, TRUNCATED))
        reversals = [
            entry for time, _, entry in trace.logged(node, _REVERTED) if time >= trace.last_ack - RESOLUTION_NS
        ]
        for (time, first, entry), (later, second, later_entry) in itertools.pairwise(truncations):
            is_around_sends = (
                time - RESOLUTION_NS <= trace.first_sent and time < trace.last_ack <= later + RESOLUTION_NS
            )
            if reversals and is_around_sends and first[1] == second[1] and int(second[2]) < int(first[2]):
                return [entry, reversals[0], later_entry]
    return repair_cut_at_open_transaction(trace)


REPORTED_DEFECTS: Final = (
    KnownLoss(
        "all messages between two starts, when a power cut before the first has torn a transaction or a script",
        "valkey-torn-transaction",
        seen_in=("9.1.0",),
        affects=Versions.union(Versions(last="8.1.9"), Versions("8.2", "9.0.5"), Versions(first="9.1")),
        procedure="run `BGREWRITEAOF` after a start that has truncated the append-only file",
        source="valkey #4342, a fix that the release notes of Valkey 8.1.10 and 9.0.6 list; 9.1.1 is older than it",
        reports=("valkey #4342",),
        mechanism="The first start removes only the torn command from the append-only file, and leaves its `MULTI`. "
        "The second, or `valkey-check-aof --fix`, takes all later writes for a part of that unfinished "
        "transaction.",
        breaks=Promise.SYNCED,
        evidence=_transaction_left_open,
        control=Control(ControlKind.PROCEDURE, run="valkey-rewrite-after-truncation"),
        frequency=Frequency(3, 3),
        is_only_named=True,
        found_by_search=False,
    ),
    KnownLoss(
        "After a power cut, a message that was not acknowledged is delivered with zeros in its body.",
        "valkey-torn-message",
        seen_in=("9.1.0",),
        affects=UNBOUNDED,
        reports=("valkey #3885", "redis #3730"),
        mechanism="The append-only file has no checksums, so a start loads a value of which pages are missing.",
        mitigation="Put a checksum into each message, and have the consumers verify it.",
        evidence=torn_message_loaded,
        damages=True,
        frequency=Frequency(2, 2),
        loses_messages=False,
        found_by_search=True,
        category=Category.PITFALL,
    ),
)


KNOWN_LOSSES: Final = (
    KnownLoss(
        "what a cut-off master acknowledged",
        "valkey-partition",
        seen_in=("9.1.0",),
        affects=BY_DESIGN,
        remedies=(Remedy({"wait": "1"}), Remedy({"wait": "2"})),
        source="aphyr.com, posts 283 and 307",
    ),
    KnownLoss(
        "what a master acknowledges with `WAIT 1` while only its Sentinels are cut off from it",
        "valkey-cut-sentinels",
        seen_in=("9.1.0",),
        affects=BY_DESIGN,
        remedies=(Remedy({"wait": "2"}),),
        mode=WITH_SENTINELS,
        source="Redis' manual, `WAIT`",
    ),
    KnownLoss(
        "the newest messages of a killed master",
        "valkey-failover",
        seen_in=("9.1.0",),
        affects=BY_DESIGN,
        remedies=(Remedy({"wait": "1"}), Remedy({"wait": "2"})),
        source="Redis' manual, `WAIT`",
    ),
    KnownLoss(
        "what the old master acknowledges after `SENTINEL FAILOVER`",
        "valkey-sentinel-failover",
        seen_in=("9.1.0",),
        affects=UNBOUNDED,
        procedure="add `COORDINATED` to the command, where the release has it",
        mode=WITH_SENTINELS,
        is_only_named=True,
        reports=("redis #6062", "valkey #1291"),
        harm=Harm.LOSS,
        symptom=Symptom(CheckCode.ACKNOWLEDGED_SURVIVE, cause="after-command"),
        control=Control(ControlKind.PROCEDURE, run="valkey-coordinated-failover"),
        frequency=Frequency(2, 2),
        found_by_search=False,
        category=Category.PITFALL,
        needs=Precondition((Effect.RUNS_COMMAND,)),
    ),
    KnownLoss(
        "the last second, when a single node loses power",
        "valkey-power",
        seen_in=("9.1.0",),
        affects=BY_DESIGN,
        remedies=(Remedy({"appendfsync": "always"}),),
        source="Redis' manual, persistence",
    ),
    KnownLoss(
        "everything since the last snapshot, when a master is restarted before the failover",
        "valkey-quick-restart",
        seen_in=("9.1.0",),
        affects=BY_DESIGN,
        remedies=(Remedy({"appendonly": "yes"}),),
        source="Valkey's manual, replication",
    ),
    KnownLoss(
        "a node does not start if a power cut leaves zeros at the end of its append-only file",
        "valkey-damaged-tail",
        seen_in=("9.1.0",),
        affects=BY_DESIGN,
        procedure="back up the file, and repair it with `valkey-check-aof --fix`, which drops all that follows the "
        "damage; in 9.1.0, name the newest `.incr.aof` file, since the tool fails on the manifest (valkey #4739)",
        source="the server's log",
    ),
    KnownLoss(
        "all messages between two power cuts, when `valkey-check-aof --fix` repairs the file after the second",
        "valkey-lossy-repair",
        seen_in=("9.1.0",),
        affects=UNBOUNDED,
        source="no public report known; valkey #3885 is related",
        mechanism="A start does not check the line end after a value, so it loads one that ends in zeros, and appends "
        "to the file. The repair does check it, and drops all that follows.",
        mitigation="Back up the files after each power cut, and run `valkey-check-aof` before the first start; the lab "
        "has not tried that.",
        breaks=Promise.SYNCED,
        evidence=repair_cut_at_loaded_damage,
        frequency=Frequency(1, 1),
        is_only_named=True,
        category=Category.PITFALL,
    ),
    KnownLoss(
        "what a killed consumer had read with `NOACK`",
        "valkey-noack",
        seen_in=("9.1.0",),
        affects=BY_DESIGN,
        remedies=(Remedy({"client.noack": "false"}),),
        source="Redis' manual, `XREADGROUP`",
    ),
    KnownLoss(
        "the job that a killed worker had taken from a list with `BRPOP`",
        "valkey-brpop",
        seen_in=("9.1.0",),
        affects=BY_DESIGN,
        remedies=(Remedy({"client.receive": "blmove"}), Remedy({"client.receive": "xreadgroup"})),
        source="Redis' manual, `LMOVE`",
    ),
    KnownLoss(
        "After a failover, a rollback to 9.0 does not start.",
        "valkey-rollback",
        seen_in=("9.1.0",),
        affects=Versions(first="9.1.0", last="9.1.0"),
        fixed_in=("9.1.1",),
        mode=WITH_SENTINELS,
        mechanism="The server rewrites its configuration with the ACL rule `alldbs`, which 9.0 cannot read.",
        loses_messages=False,
        reports=("valkey #3915",),
        evidence=_rule_of_newer_release,
        symptom=Symptom(CheckCode.PROCESSES_HEALTHY, logged="Error in user declaration"),
        control=Control(ControlKind.NONE, reason="The lab fetches Valkey from conda-forge, which lacks 9.1.1."),
        frequency=Frequency(1, 1),
    ),
    *REPORTED_DEFECTS,
)
