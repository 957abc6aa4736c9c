"""Finds what went wrong after crashes: nodes that did not start, and topics and consumer groups that vanished.

Each has an `Exemption`, the reason why it is no violation, if the test plan or the broker's declared behaviour accounts
for it. Every exit counts as a crash for topics and groups, whoever ended the process.

A start has failed if the node exits; under a supervisor, if it does so three times in a row while all others run. A
topic has vanished if the node still denies it when the healed cluster has had its time to recover, or if a send has
made a RocketMQ broker create it again. Only NATS and Valkey report consumer groups. Kafka and RocketMQ create a group
with its first request, so there only its offsets count.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from checkers.declarations.claims import Claims, Repair
from checkers.declarations.words import Words
from checkers.facts.faults.commands import removing_commands
from checkers.facts.faults.confounders import faults_during
from checkers.facts.faults.crashes import (
    Crash,
    GroupCreation,
    Missing,
    Vanished,
    group_creations,
    recorded_crashes,
    recorded_repairs,
    recorded_vanishings,
)
from checkers.facts.faults.fault_effects import TAKES_STORE, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.restarts import FAILED_START, FailedStart, failed_starts
from checkers.facts.observations import as_strings
from checkers.facts.queues.group_deliveries import reads_of
from checkers.facts.run_facts import Facts
from checkers.history.columns import OK, POLL
from checkers.text.formatting import joined

DAMAGES_STORE: Final = (*TAKES_STORE, Effect.CORRUPTS_STORE, Effect.FAILS_DISK)
MOVES_TOPICS: Final = (Effect.ADDS_MEMBER, Effect.REMOVES_GROUP)


class Exemption(StrEnum):
    """Why something that went wrong after a crash is no finding."""

    PLAN = "plan"
    """An earlier fault has damaged, filled or emptied the node's disk, or removed the node. For a failed start, an
    emptied disk counts only until the node has served again. A topic or a group may also vanish after such faults of
    other replicas, unless a sound majority elects the leader."""
    LATER_FAULT = "later-fault"
    """Such a fault began only when the node already lacked the topic or the group. It may have kept the node from
    getting it back, so the run is unknown."""
    TOLERATED_FAULT = "tolerated-fault"
    """A topic or a group has vanished also from a node with a sound disk, after such faults of a minority or of
    another group's nodes, or after a change of the membership. Either the crash or that step has removed it,
    so the run is unknown."""
    HEALED_DISK = "healed-disk"
    """A topic or a group has vanished in a crash, after a failing disk that the node had survived was healed, or
    after a bit of a message was flipped. Either the crash or that fault may be the cause, so the run is unknown."""
    REPAIR = "repair"
    """A node does not start, and the vendor documents a repair, as Valkey does for its append-only file after a power
    cut."""
    NO_SYNC = "no-sync"
    """The power was cut, and the settings promise no sync. Our own nodes always sync what they need to start. Apache
    RocketMQ's `SYNC_FLUSH` covers only messages, so a topic or a group may vanish in spite of it."""
    NOT_DURABLE = "not-durable"
    """A topic or a group has vanished, and the topic is not durable: a kill or a failover may lose acknowledged
    messages, or the server may evict or expire it."""
    COMMAND = "command"
    """A group has vanished after a command, or a topic after one with `may_remove`. The run is unknown unless the
    command is recorded to have deleted the topic."""


DOUBTFUL_EXEMPTIONS: Final = (Exemption.LATER_FAULT, Exemption.TOLERATED_FAULT, Exemption.HEALED_DISK)


@dataclass(frozen=True, slots=True, kw_only=True)
class CrashOutcome:
    """One thing that went wrong after a `crash`. `finding` is `FAILED_START` or a `Missing`.

    `index` and `time` are those of the event that shows it.
    """

    finding: str
    crash: Crash
    index: int
    time: int
    name: str = ""  # of the topic or the consumer group
    is_recreated: bool = False  # by a client
    is_cluster_wide: bool = False  # a client has found it missing, whichever node it asked
    exemption: Exemption | None = None
    repair: Repair | None = None  # with `Exemption.REPAIR`
    earlier: tuple[Crash, ...] = ()  # those from which the node had not recovered at `crash`; each may be the cause


def crash_outcomes(facts: Facts) -> list[CrashOutcome]:
    """Return the failed starts and the vanished topics and consumer groups that followed crashes, in the order of
    time."""
    recorded = recorded_crashes(facts.history)
    crashes = sorted([*recorded, *_other_exits(facts, recorded)], key=lambda crash: crash.time)
    outcomes = [
        *(_failed_start_outcome(facts, recorded, failure) for failure in failed_starts(facts.history)),
        *(_lost_metadata_outcome(facts, crashes, vanished) for vanished in recorded_vanishings(facts.history)),
        *_recreated_groups(facts, crashes),
    ]
    return sorted(filter(None, outcomes), key=lambda outcome: outcome.index)


def _other_exits(facts: Facts, recorded: Sequence[Crash]) -> Iterator[Crash]:
    """Yield the exits without an event ``crash``, such as those of a restart, each with the node's fault, if any."""
    known = {(crash.node, crash.fault) for crash in recorded}
    for event in facts.history.lab("node-exit"):
        fields = event.value if isinstance(event.value, dict) else {}
        node = str(fields.get("node"))
        active = [fault.id for fault in faults_during(facts.faults, event.time, event.time) if node in fault.targets]
        fault_id = str(fields.get("fault") or (active[-1] if active else ""))
        if (node, fault_id) not in known:
            yield Crash(node=node, fault=fault_id, index=event.index, time=event.time)


def groups_lost_without_crash(facts: Facts, outcomes: Sequence[CrashOutcome]) -> list[GroupCreation]:
    """Return for each consumer group its first creation under load after it had existed, unless an outcome accounts for
    it, or the plan or the settings allow its loss."""
    creations = group_creations(facts.history)
    lost: dict[str, GroupCreation] = {}
    for creation in creations:
        existed_at = _last_known_to_exist(facts, creation, creations)
        if existed_at <= facts.span.load_begin:
            continue
        if any(_accounts_for(facts, outcome, creation, existed_at) for outcome in outcomes):
            continue
        exemption = _exemption_for_lost_metadata(facts, Missing.GROUP, (), creation.time, creation.time)
        if exemption is None or exemption in DOUBTFUL_EXEMPTIONS:
            lost.setdefault(creation.group, creation)
    return list(lost.values())


def _accounts_for(facts: Facts, outcome: CrashOutcome, creation: GroupCreation, existed_at: int) -> bool:
    """Tell whether a creation belongs to an outcome's loss of that group. Other members may create it again while the
    cluster recovers, but a group that still existed afterwards was lost a second time."""
    recovered_at = outcome.time + round(facts.history.meta.progress.grace_s * 1e9)
    is_in_recovery = outcome.crash.time <= creation.time and existed_at <= recovered_at
    return outcome.name == creation.group and (outcome.index == creation.index or is_in_recovery)


def _failed_start_outcome(facts: Facts, crashes: Sequence[Crash], failure: FailedStart) -> CrashOutcome | None:
    """Return the record of a node that failed to start after a crash; None if no crash led to the failure.

    The node's last crash is blamed. The record has an exemption if the failure is no defect: the plan damaged the
    store, the vendor documents a repair, or the power was cut and the settings promise no sync.
    """
    if not (crashes_since_ready := _unrecovered_crashes(facts, crashes, failure)):
        return None
    claims = facts.history.meta.claims  # what the system promises and documents
    has_lost_power = _has_lost_power(facts, crashes_since_ready)
    # A documented repair is recognized by the line that the node logged when it failed.
    repair = next(
        (repair for repair in claims.repairs if repair.fits(failure.line, has_lost_power=has_lost_power)), None
    )
    exemption = None
    if _has_damaged_store(facts, failure):
        exemption = Exemption.PLAN
    elif repair is not None:
        exemption = Exemption.REPAIR
    elif has_lost_power and not (claims.synced or claims.metadata_synced):  # syncs neither messages nor metadata
        exemption = Exemption.NO_SYNC
    return CrashOutcome(
        finding=FAILED_START,
        crash=crashes_since_ready[-1],
        index=failure.index,
        time=failure.time,
        exemption=exemption,
        repair=repair,
        earlier=tuple(crashes_since_ready[:-1]),
    )


def is_repaired(facts: Facts, failure: FailedStart) -> bool:
    """Return whether the lab has repaired a node after a failed start, and the node has answered since."""
    for run in recorded_repairs(facts.history):
        if run.node == failure.node and run.index > failure.index:
            return any(status.answered for status in facts.answers.statuses(run.node, run.time, facts.span.end))
    return False


def _has_damaged_store(facts: Facts, failure: FailedStart) -> bool:
    """Return whether a planned fault may have damaged a node's stored data, which would excuse its failed start.

    Changed bytes, failed writes and a removal from the group can stay unnoticed for several starts. An emptied store
    explains a failed start only until the node has served with its new one.
    """
    node_faults = [fault for fault in _faults_begun_by(facts, failure.time) if failure.node in fault.targets]
    if any(fault.has(Effect.CORRUPTS_STORE, Effect.FAILS_DISK, Effect.REMOVES_MEMBER) for fault in node_faults):
        return True
    last_served = max(_ready_times(facts, failure.node, before=failure.time), default=-1)
    return any(fault.has(Effect.LOSES_STORE) and last_served <= fault.inject_end for fault in node_faults)


def _unrecovered_crashes(facts: Facts, crashes: Sequence[Crash], failure: FailedStart) -> list[Crash]:
    """Return the crashes that may have caused a failed start: the node's last one, and earlier ones since it was last
    ready. The list is empty if the failure does not follow from the last crash."""
    node_crashes = _crashes_of_node(crashes, failure.node, until=failure.time)
    if not node_crashes or not _follows_from_crash(facts, failure, node_crashes[-1]):
        return []
    last_ready = _last_ready_before_crash(facts, failure, node_crashes[-1])
    return [crash for crash in node_crashes if crash.time > last_ready]


def _crashes_of_node(crashes: Sequence[Crash], node: str, until: int) -> list[Crash]:
    """Return the crashes of one node up to a time."""
    return [crash for crash in crashes if crash.node == node and crash.time <= until]


def _follows_from_crash(facts: Facts, failure: FailedStart, crash: Crash) -> bool:
    """Tell whether a failed start is due to a crash: the node was never ready since, or its first restart failed.

    `failure.fault` is the id of the fault that started the node, or "" if none is recorded.
    """
    if failure.fault not in ("", crash.fault):  # another fault, such as a rolling restart, started the node
        return False
    was_ready_again = any(ready_at > crash.time for ready_at in _ready_times(facts, failure.node, before=failure.time))
    return not was_ready_again or _has_restart_failed(facts, crash)


def _last_ready_before_crash(facts: Facts, failure: FailedStart, crash: Crash) -> int:
    """Return when a node that failed to start was last ready before its crash; -1 if it never was."""
    ready_times = _ready_times(facts, failure.node, before=failure.time)
    return max((ready_at for ready_at in ready_times if ready_at < crash.time), default=-1)


def _ready_times(facts: Facts, node: str, before: int) -> list[int]:
    """Return the times of all status requests before an instant to which a node answered that it was ready."""
    return [status.asked_at for status in facts.answers.statuses(node, after=-1, before=before) if status.ready]


def _has_restart_failed(facts: Facts, crash: Crash) -> bool:
    """Tell whether a node failed to start when the fault that had crashed it was healed."""
    return any(start.node == crash.node and start.fault == crash.fault for start in failed_starts(facts.history))


def _lost_metadata_outcome(facts: Facts, crashes: Sequence[Crash], vanished: Vanished) -> CrashOutcome | None:
    """Return the record of a topic or consumer group that a node lost; None if the node never crashed."""
    blamed = _crash_to_blame(facts, crashes, vanished)
    if blamed is None:
        return None
    # Nodes copy metadata from each other, so an earlier crash of any node may excuse the loss.
    crashes_so_far = [crash for crash in crashes if crash.time <= blamed.time]
    missing_since = _first_reported_missing_at(facts, vanished)
    return CrashOutcome(
        finding=vanished.missing,  # says whether it is a topic or a group
        crash=blamed,
        index=vanished.index,  # the event that shows the loss
        time=vanished.time,
        name=vanished.name,
        is_recreated=vanished.is_recreated,
        exemption=_exemption_for_lost_metadata(
            facts, vanished.missing, crashes_so_far, missing_since, vanished.time, node=vanished.node
        ),
    )


def _crash_to_blame(facts: Facts, crashes: Sequence[Crash], vanished: Vanished) -> Crash | None:
    """Return the crash that is blamed for a node's loss of a topic or consumer group; None without a crash.

    Only the node's crashes up to `vanished.time` count. The last one before the node first reported the loss is
    preferred, and otherwise the last one is taken.
    """
    node_crashes = _crashes_of_node(crashes, vanished.node, until=vanished.time)
    if not node_crashes:
        return None
    first_reported_at = _first_reported_missing_at(facts, vanished)
    before_report = [crash for crash in node_crashes if crash.time <= first_reported_at]
    return (before_report or node_crashes)[-1]


def _first_reported_missing_at(facts: Facts, vanished: Vanished) -> int:
    """Return since when a node's status answers have listed the vanished topic or consumer group as missing.

    The search goes back from `vanished.time`. `vanished.missing` says which of the two kinds is gone.
    """
    since = vanished.time
    for time, answer in _status_answers_newest_first(facts, vanished):
        if vanished.missing in as_strings(answer.get("lacks")):
            since = time
        elif answer.get("ready"):  # the node was ready and still had it
            break
    return since


def _status_answers_newest_first(facts: Facts, vanished: Vanished) -> Iterator[tuple[int, dict[str, Any]]]:
    """Yield (time, answer) for a node's status polls, going back from when it was found to lack a topic or group.

    Answers about the replica groups of other topics are left out.
    """
    unrelated_groups = _replica_groups_without_topic(facts, vanished.name)
    for event in reversed(facts.history.lab("status")):
        status = event.value if isinstance(event.value, dict) else {}
        is_answer_of_node = status.get("node") == vanished.node and status.get("answered")
        if is_answer_of_node and event.time <= vanished.time and status.get("group") not in unrelated_groups:
            yield event.time, status


def _replica_groups_without_topic(facts: Facts, name: str) -> set[str]:
    """Return the replica groups that do not store the topic `name`; none if no such topic is listed."""
    groups_by_topic = facts.history.meta.topics
    if name not in groups_by_topic:
        return set()
    return set(facts.history.meta.groups) - set(groups_by_topic[name])


def _recreated_groups(facts: Facts, crashes: Sequence[Crash]) -> Iterator[CrashOutcome]:
    """Yield a record for each consumer group that was lost in a broker's crash, so that a consumer created it again.

    Of a group's creations after the same crash, only the first is reported.
    """
    # A node is a broker if it belongs to a replica group.
    broker_crashes = [crash for crash in crashes if facts.history.meta.group_of_node(crash.node)]
    reported: set[tuple[str, Crash]] = set()
    all_creations = group_creations(facts.history)
    for creation in all_creations:
        suspects = _crashes_since_group_existed(facts, broker_crashes, creation, all_creations)
        if suspects and (creation.group, suspects[-1]) not in reported:
            reported.add((creation.group, suspects[-1]))
            yield _recreation_outcome(facts, creation, suspects)


def _recreation_outcome(facts: Facts, creation: GroupCreation, suspects: Sequence[Crash]) -> CrashOutcome:
    """Return the record of a consumer group that must have been lost, since a consumer had to create it again.

    Of the `suspects`, the last crash during a file operation is blamed, or else the last crash.
    """
    during_file_operation = [crash for crash in suspects if crash.operation]
    return CrashOutcome(
        finding=Missing.GROUP,
        crash=(during_file_operation or suspects)[-1],
        index=creation.index,
        time=creation.time,
        name=creation.group,
        is_recreated=True,
        is_cluster_wide=True,
        exemption=_exemption_for_lost_metadata(facts, Missing.GROUP, suspects, creation.time, creation.time),
    )


def _crashes_since_group_existed(
    facts: Facts, crashes: Sequence[Crash], creation: GroupCreation, all_creations: Sequence[GroupCreation]
) -> list[Crash]:
    """Return the crashes between the last sign that a consumer group existed and its new `creation`."""
    last_existed_at = _last_known_to_exist(facts, creation, all_creations)
    if last_existed_at < 0:  # this is the group's first creation
        return []
    earlier_fault_ids = {fault.id for fault in _faults_begun_by(facts, creation.time)}
    later = [crash for crash in crashes if crash.time > last_existed_at]
    return [crash for crash in later if crash.time <= creation.time or crash.fault in earlier_fault_ids]


def _last_known_to_exist(facts: Facts, creation: GroupCreation, creations: Sequence[GroupCreation]) -> int:
    """Return the last time before a `creation` at which its consumer group existed, as a successful poll or an earlier
    creation shows; -1 if it never had."""
    # Creations last from `t_asked` to `time`. Take the start, since the group may have vanished before the answer.
    earlier = [other for other in creations if other.group == creation.group and other.time < creation.t_asked]
    last_created_at = max((other.t_asked for other in earlier), default=-1)
    return max(last_created_at, _last_successful_poll(facts, creation.group, ended_before=creation.t_asked))


def _last_successful_poll(facts: Facts, consumer_group: str, ended_before: int) -> int:
    """Return when a consumer group began its last successful poll that ended before a time; -1 without one."""
    reads = facts.history.reads
    time = facts.history.events.time
    is_successful_poll = reads_of(facts.history, consumer_group) & (reads.kind == POLL) & (reads.type == OK)
    began_at = time[reads.invoked[is_successful_poll]]
    ended_at = time[reads.returned[is_successful_poll]]
    return int(began_at[ended_at < ended_before].max(initial=-1))


def _exemption_for_lost_metadata(
    facts: Facts,
    lost_kind: Missing,
    crashes: Sequence[Crash],
    missing_since: int,
    noticed_at: int,
    *,
    node: str | None = None,
) -> Exemption | None:
    """Return why the cluster was allowed to lose a topic or consumer group after these crashes; None if the loss is a
    defect.

    `node` is the one that lacks it, or None if the whole cluster does.
    """
    claims = facts.history.meta.claims
    faults = _faults_begun_by(facts, noticed_at)
    damaging = [fault for fault in faults if fault.has(*DAMAGES_STORE, *MOVES_TOPICS)]
    earlier = [fault for fault in damaging if fault.inject_begin <= missing_since]
    beyond_messages = [fault for fault in earlier if not fault.has_only(Effect.CORRUPTS_STORE)]
    unhealed = [fault for fault in beyond_messages if not _is_survived_disk_failure(facts, fault, crashes)]
    if _may_remove_metadata(facts, unhealed, node):
        return Exemption.PLAN
    was_disturbed = bool(crashes) or any(fault.may_disturb_service() for fault in faults)
    if _is_topic_volatile(claims, was_disturbed=was_disturbed) or (lost_kind is Missing.GROUP and claims.groups_expire):
        return Exemption.NOT_DURABLE
    if not _syncs_metadata(claims) and _has_lost_power(facts, crashes):
        return Exemption.NO_SYNC
    if _may_command_have_deleted(lost_kind, faults):
        return Exemption.COMMAND
    if earlier:
        return Exemption.TOLERATED_FAULT if unhealed else Exemption.HEALED_DISK
    return Exemption.LATER_FAULT if damaging else None


def _is_survived_disk_failure(facts: Facts, fault: RecordedFault, crashes: Sequence[Crash]) -> bool:
    """Tell whether a fault only made a disk fail for a time, and none of these crashes hit its node meanwhile."""
    overlapping_ids = {other.id for other in facts.faults if _faults_overlap(fault, other)}
    has_crashed = any(crash.node in fault.targets and crash.fault in overlapping_ids for crash in crashes)
    return fault.has_only(Effect.FAILS_DISK) and not has_crashed


def _may_remove_metadata(facts: Facts, faults: Sequence[RecordedFault], node: str | None) -> bool:
    """Tell whether these faults of disks or of the membership may rightly take a topic or a group from a node, or with
    None from the whole cluster. A node with a sound disk may copy the loss from a leader that has suffered it."""
    meta = facts.history.meta
    faults = [fault for fault in faults if not fault.has_only(Effect.ADDS_MEMBER, Effect.ALTERS_TOPIC)]
    if any(node in fault.targets for fault in faults):
        return True
    damaged_nodes = {target for fault in faults if fault.has(*DAMAGES_STORE) for target in fault.targets}
    groups = [name for name, group in meta.groups.items() if node is None or node in (*group.nodes, *group.learners)]
    return not all(_tolerates_damage(facts, name, damaged_nodes) for name in groups)


def _tolerates_damage(facts: Facts, group_name: str, damaged_nodes: set[str]) -> bool:
    """Tell whether none of a group's voters is damaged, or a sound majority of them decides who leads."""
    meta = facts.history.meta
    group = meta.groups[group_name]
    sound_voters = set(group.electors) - damaged_nodes
    needed = group.votes if meta.elects(group_name) == "majority" else len(group.electors)
    return len(sound_voters) >= needed


def _syncs_metadata(claims: Claims) -> bool:
    """Tell whether a system promises to sync topics and groups. If it does not say, its promise for messages counts."""
    return claims.synced if claims.metadata_synced is None else claims.metadata_synced


def _may_command_have_deleted(missing: Missing, steps: Sequence[RecordedFault]) -> bool:
    """Tell whether an operator's command among the steps was allowed to delete a consumer group or a topic."""
    if missing is Missing.GROUP:
        return any(step.is_command for step in steps)
    return bool(removing_commands(steps))  # a topic holds messages, whose removal the plan must allow


def _is_topic_volatile(claims: Claims, *, was_disturbed: bool) -> bool:
    """Tell whether a system's settings allow it to lose a whole topic, even without a power cut. Only expiry and
    eviction need no crash or fault."""
    may_expire = claims.idle_limit is not None
    may_be_evicted = bool(claims.to_stop_eviction)  # the settings that would turn eviction off; empty if it is off
    is_stored_like_messages = claims.metadata_synced is None  # no separate promise for metadata
    return (
        may_expire
        or may_be_evicted
        or (was_disturbed and is_stored_like_messages and _can_lose_messages_on_kill(claims))
    )


def _can_lose_messages_on_kill(claims: Claims) -> bool:
    """Tell whether a system acknowledges messages before it has replicated them, or has written them to a file."""
    # `copies` and `written` say what an acknowledgement waits for.
    acknowledges_before_replication = claims.replicas > 1 and claims.copies == 1
    return acknowledges_before_replication or not claims.written


def _faults_begun_by(facts: Facts, time: int) -> list[RecordedFault]:
    """Return the faults of the cluster that had begun by a time, and have hit something."""
    return [fault for fault in facts.cluster_faults if fault.has_hit and fault.inject_begin <= time]


def _has_lost_power(facts: Facts, crashes: Sequence[Crash]) -> bool:
    """Tell whether one of these crashes was a power cut, or came while a power cut kept its node down."""
    power_cuts = [fault for fault in facts.faults if fault.has(Effect.LOSES_UNSYNCED)]
    for crash in crashes:
        causes = [fault for fault in facts.faults if fault.id == crash.fault]
        # If the cause is itself a power cut, it overlaps itself.
        if any(crash.node in cut.targets and _faults_overlap(cut, cause) for cause in causes for cut in power_cuts):
            return True
    return False


def _faults_overlap(first: RecordedFault, second: RecordedFault) -> bool:
    """Tell whether two faults were in effect at the same time."""
    return first.inject_begin <= second.heal_begin and second.inject_begin <= first.heal_begin


# --- The sentences about what went wrong after a crash, and why that is no finding if it is none.


def vanished_text(outcomes: Sequence[CrashOutcome], words: Words) -> str:
    """Return the sentence that says which topic or consumer group has vanished, from where, and after which crash.

    All `outcomes` have the same finding.
    """
    first = outcomes[0]
    what = f"The {words.topic if first.finding == Missing.TOPIC else 'consumer group'} {first.name}"
    nodes = joined(list(dict.fromkeys(outcome.crash.node for outcome in outcomes)))
    fault = f" ({first.crash.fault})" if first.crash.fault else ""
    if first.is_cluster_wide:
        text = f"{what} vanished from the cluster after the crash of {first.crash.node}{fault}"
    else:
        text = f"{what} vanished from {nodes} after a crash{fault}"
    return f"{text}, and a client created it again." if first.is_recreated else f"{text}."


def exemption_text(outcome: CrashOutcome) -> str:
    """Return the sentence that says why a failed start, or a vanished topic or consumer group, does not count as a
    defect; empty if it does count."""
    if outcome.exemption is None:
        return ""
    if outcome.exemption is Exemption.REPAIR and outcome.repair is not None:
        reason = f"the vendor documents a repair for it: {outcome.repair.procedure} ({outcome.repair.source})"
    elif outcome.exemption is Exemption.NO_SYNC:
        reason = "the power was cut, and the settings leave some files unsynced"
    elif outcome.exemption is Exemption.NOT_DURABLE:
        reason = "the settings do not promise to keep it"
    elif outcome.exemption is Exemption.LATER_FAULT:
        reason = "a later fault of the plan may have kept the node from getting it back"
    elif outcome.exemption is Exemption.TOLERATED_FAULT:
        reason = "the loss may have spread from a node that the plan had damaged"
    elif outcome.exemption is Exemption.HEALED_DISK:
        reason = "an earlier fault of a disk may have damaged it"
    elif outcome.finding == FAILED_START:
        reason = "the plan had damaged, filled or emptied its disk"
    else:
        reason = "an earlier step of the plan may have removed it"
    return f"That is no finding, since {reason}."
