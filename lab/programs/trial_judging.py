"""Ends the programs of `lab try` after its faults, and finds out what became of their messages."""

import contextlib
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Final

from checkers.risk import FaultRisk
from checkers.text.formatting import many
from checkers.verdict import Severity
from lab.errors import UnprovenError
from lab.programs.application_history import Finding
from lab.programs.handling import (
    await_handling,
    await_shared_keys,
    handled_counts,
    shared_keys_text,
    skipped_at_start,
    stall_finding,
    unhandled_finding,
)
from lab.programs.loss_explanation import keys_text
from lab.programs.message_keys import single_keys
from lab.programs.messages import Messages
from lab.programs.program import Program
from lab.programs.program_output import Acknowledged
from lab.programs.trial_faults import TOLD_AFTER_S, UNPROVEN, FaultedPrograms, doubt
from lab.programs.trial_result import Application, Tally
from lab.programs.trial_risks import fault_risks, risk_findings, times_of_keys, waits_of

IDLE_CONSUMER: Final = "idle-consumer"
REDELIVERY_SLACK_S: Final = 10.0


def judge(programs: FaultedPrograms, application: Application, findings: list[Finding], tally: Tally) -> str:
    """End the programs, and add what became of the messages to the findings and to the tally. Returns the first line
    of a valid result."""
    cluster, producer, consumers = programs.cluster, programs.producer, programs.consumers
    if producer not in consumers:
        findings += _stop(producer)
    printed, messages = producer.acknowledged, cluster.messages(application.topic, key=application.key)
    lost = _await_consumers(programs, messages, printed) if consumers else set()
    exited = [consumer for consumer in consumers if consumer.ended]
    for consumer in consumers:
        findings += _stop(consumer)
    unproven = ""
    try:
        lost = lost or set(messages.lost(printed))
    except UnprovenError as error:
        unproven = str(error)
    keys = _single_keys(printed, messages, consumers)
    tally.acknowledged, tally.lost = len(keys), [key for key in keys if key in lost] or sorted(lost)
    unhandled = await_handling(keys, consumers, 0) if consumers else []  # they may finish their work when stopped
    if unproven and not (unhandled and messages.is_never_complete):  # else the finding about those keys tells it
        findings.append(doubt(unproven))
    if not (unproven or lost) and (behind := await_shared_keys(_repeated(keys, messages), consumers, 0)):
        findings.append(doubt(shared_keys_text(behind)))
    if unhandled := [key for key in unhandled if key not in lost]:
        findings[:] = [finding for finding in findings if finding is not programs.hang_of_consumers]
        findings += _unhandled_findings(programs, messages, unhandled, [key for key in keys if key not in lost], tally)
        if programs.hang_of_consumers and len(tally.skipped_at_start) == len(unhandled):
            findings.append(programs.hang_of_consumers)
    if consumers and (standstill := programs.late_consumers()):
        findings.append(standstill)
    findings += _idle_consumers(programs, exited, findings)
    findings += _second_copies(messages, keys, consumers, application.once, tally)
    findings += _keys_of_several_processes(programs, messages)
    risks = _risks(programs, messages, tally.skipped_at_start)
    tally.gaps = {fault.id: risk.gap for fault, risk in zip(programs.faults, risks, strict=True)}
    if not lost and all(finding.severity is Severity.NOTE for finding in findings):
        findings += map(doubt, cluster.store_doubts())
        findings += risk_findings(risks, cluster.plan.judge.gates.get("faults_with_risk", 1))
    state = "were handled" if consumers else f"are in {application.topic}"
    if later := len(_single_keys(producer.acknowledged, messages, consumers)) - len(keys):  # it is a consumer, too
        state += f"; {later:,} more came after the end, and were not checked"
    return f"all {len(keys):,} acknowledged keys {state}"


def _await_consumers(programs: FaultedPrograms, messages: Messages, printed: Acknowledged) -> set[str]:
    """Wait until the consumers have handled all keys, or stall. Returns the keys that have turned out to be lost,
    for which nobody waits."""
    consumers, lost, first_wait_s = programs.consumers, set[str](), min(TOLD_AFTER_S, programs.handle_s)
    if await_handling(printed, consumers, first_wait_s) or await_shared_keys(printed.counts, consumers, first_wait_s):
        with contextlib.suppress(UnprovenError):  # the read after the wait tells it
            lost = set(messages.lost(printed))
    if programs.hang_of_consumers:
        return lost
    keys = _single_keys(printed, messages, consumers)
    awaited, repeated = [key for key in keys if key not in lost], {} if lost else _repeated(keys, messages)
    # Consumers that have handled all later keys do not come back for those from before their start.
    skipped = set(_skipped_at_start(programs, await_handling(awaited, consumers, 0)))
    awaited = [key for key in awaited if key not in skipped]
    if behind := {*await_handling(awaited, consumers, 0), *await_shared_keys(repeated, consumers, 0)}:
        waiting = f"waiting for {many(len(behind), 'key')} to be handled"
        programs.show.line(f"{waiting}, until none is for up to {programs.handle_s:g} s (--resume-within)")
        if not _unhandled_in_the_end(programs, messages, awaited):
            await_shared_keys(repeated, consumers, programs.handle_s)
    await_handling(skipped, consumers, _until_first_redelivery_s(programs))
    return lost


def _until_first_redelivery_s(programs: FaultedPrograms) -> float:
    """Return how much longer the cluster may take to deliver the first keys again. Until then they look as if the
    consumers had skipped them."""
    redelivery_s, times_ns = programs.cluster.redelivery_s, programs.producer.acknowledged_ns
    if not (redelivery_s and times_ns):
        return 0.0
    return min(programs.handle_s, redelivery_s + REDELIVERY_SLACK_S - (times_ns[-1] - times_ns[0]) / 1e9)


def _idle_consumers(
    programs: FaultedPrograms, exited: Collection[Program], findings: Sequence[Finding]
) -> list[Finding]:
    """Return a doubt for each consumer that has left all keys after the last fault to the others, unless one of the
    ``findings`` names it as stuck."""
    stuck, doubts = {name for finding in findings for name in finding.stuck}, []
    for consumer in (consumer for consumer in programs.idle_consumers() if consumer.name not in stuck):
        if has_exited := consumer in exited:
            text = "has ended; if a supervisor would start it again, add --restart"
        elif consumer.handled_ns:
            text = "handled nothing after the last fault, while another consumer did; it hangs, or has no work"
        else:
            text = "has handled nothing, or --handled finds nothing in its output"
        remedy = "" if has_exited else ": try it as the only consumer"
        names = (consumer.name,) if has_exited else ()
        doubts.append(Finding(IDLE_CONSUMER, Severity.UNDECIDED, f"{consumer.name} {text}{remedy}", names))
    return doubts


def _unhandled_in_the_end(programs: FaultedPrograms, messages: Messages, keys: Sequence[str]) -> list[str]:
    """Wait for these keys as long as the consumers may need, and return those that they have not handled."""
    consumers, return_s = programs.consumers, min(programs.return_s, programs.handle_s)
    missing = await_handling(keys, consumers, return_s, renews=True)
    if not missing or messages.were_passed(missing, handled_counts(consumers, set(keys))):
        return missing
    if await_handling(keys, consumers, programs.handle_s - return_s) == missing:
        return missing
    return await_handling(keys, consumers, programs.handle_s, renews=True)


def _single_keys(printed: Acknowledged, messages: Messages, consumers: Sequence[Program]) -> Counter[str]:
    """Return how often each key was acknowledged, alone or in a batch."""
    stored = messages.last_keys()
    return single_keys(printed.counts, {*stored, *handled_counts(consumers, stored)})


def _repeated(keys: Mapping[str, int], messages: Messages) -> dict[str, int]:
    """Return the keys that may stand for several messages, each with the number that consumers can have got."""
    copies = {} if messages.is_never_complete else messages.last_copies(keys)
    counts = {key: min(count, copies.get(key, count)) for key, count in keys.items()}
    return {key: count for key, count in counts.items() if count > 1}


def _risks(programs: FaultedPrograms, messages: Messages, skipped: Collection[str]) -> list[FaultRisk]:
    """Return what each fault has met, after all programs have ended. Keys that the consumers have ``skipped`` at their
    start have not waited for them."""
    consumers = programs.consumers
    handled_ns = [dict.fromkeys(skipped, 0), *(consumer.handled_times for consumer in consumers)]
    return fault_risks(
        programs.faults,
        waits_of(programs.producer.times, handled_ns),
        [consumer.name for consumer in consumers],
        programs.producer.acknowledged_ns,
        removes=bool(consumers) and messages.is_never_complete,
    )


def _stop(program: Program) -> list[Finding]:
    """End a program; return a doubt if it has failed before."""
    if not program.ended:
        program.stop()
    elif code := program.wait():
        text = f"{program.name} ended with {code}; if a supervisor would start it again, add --restart"
        return [Finding(UNPROVEN, Severity.UNDECIDED, text, (program.name,))]
    return []


def _skipped_at_start(programs: FaultedPrograms, missing: Sequence[str]) -> list[str]:
    if not all(consumer.handled_ns for consumer in programs.consumers):  # a silent one may have got them
        return []
    return skipped_at_start(missing, times_of_keys(programs.producer.times), programs.consumers)


def _unhandled_findings(
    programs: FaultedPrograms, messages: Messages, missing: Sequence[str], keys: Sequence[str], tally: Tally
) -> list[Finding]:
    """Return a finding each about the keys that the consumers have skipped at their start, and about the others."""
    findings, skipped = [], dict.fromkeys(_skipped_at_start(programs, missing))
    later_keys = [key for key in keys if key not in skipped]
    if skipped:
        tally.skipped_at_start = list(skipped)
        tally.start_finding = _unhandled(programs, messages, list(skipped), [*skipped, *later_keys], is_start=True)
        findings.append(tally.start_finding)
    if later_missing := [key for key in missing if key not in skipped]:
        findings.append(_unhandled(programs, messages, later_missing, [*later_keys[:1], *skipped, *later_keys[1:]]))
        tally.never_handled = later_missing if findings[-1].severity is Severity.VIOLATION else ()
    return findings


def _keys_of_several_processes(programs: FaultedPrograms, messages: Messages) -> list[Finding]:
    """Return a doubt if a producer has used keys again after a restart, so that one message may stand in for one that
    is lost or was never handled."""
    repeated = {key: count for key, count in dict(programs.producer.keys_of_processes).items() if count > 1}
    keys = single_keys(Counter(repeated), {*messages.last_keys(), *handled_counts(programs.consumers)})
    copies, handled = messages.last_copies(keys), handled_counts(programs.consumers, keys)
    counts = [*([] if messages.is_never_complete else [copies]), *([handled] if programs.consumers else [])]
    unclear = [key for key, count in keys.items() if min((found.get(key, 0) for found in counts), default=0) < count]
    if not unclear:
        return []
    text = (
        f"{programs.producer.name} acknowledged the same keys again after a restart ({keys_text(unclear)}), and fewer "
        "messages with them were stored or handled: have it print keys that stay unique over restarts"
    )
    return [doubt(text)]


def _possible_holders(programs: FaultedPrograms, messages: Messages, missing: Sequence[str]) -> list[Program]:
    """Return the idle consumers for which these keys may be waiting. Then the others have not skipped them."""
    idle = programs.idle_consumers()
    if idle and messages.were_passed(missing, handled_counts(programs.consumers)):
        return [consumer for consumer in idle if not consumer.handled_ns]
    return idle


def _unhandled(
    programs: FaultedPrograms,
    messages: Messages,
    missing: Sequence[str],
    keys: Sequence[str],
    *,
    is_start: bool = False,
) -> Finding:
    """Return the finding about keys that are not handled and not known to be lost, with where they are."""
    if not is_start and (holders := _possible_holders(programs, messages, missing)):
        finding = stall_finding(missing, keys, holders, programs.faults)
    else:
        finding = unhandled_finding(missing, keys, programs.consumers, programs.faults)
    lines = [finding.text]
    if stored := len(messages.last_seen(missing)):
        lines.append(f"{stored} of them {'is' if stored == 1 else 'are'} still in {messages.topic}.")
    if (gone := len(missing) - stored) > 0:
        lines.append(
            f"The lab does not find {gone} of them in {messages.topic}, and cannot tell whether the cluster has lost "
            "them or a consumer has taken them."
        )
        lines += programs.cluster.habits()["sends"]
    lines += programs.cluster.handling_advice(programs.consumers, missing, keys)
    return replace(finding, text="\n".join(lines))


def _second_copies(
    messages: Messages, keys: Mapping[str, int], consumers: Sequence[Program], once: Collection[str], tally: Tally
) -> list[Finding]:
    """Return a finding each for keys that are stored, and that were handled, more than once, and add their numbers to
    the tally."""
    if messages.are_shared(keys):
        shared = "several messages share a key, so the lab has only compared their numbers, and counts no duplicates"
        text = f"{shared}: have the programs print something unique, such as the message's id"
        return [Finding(UNPROVEN, Severity.UNDECIDED if once else Severity.NOTE, text)]
    findings, handled = [], handled_counts(consumers, keys)
    repeated = {"stored": [key for key, count in messages.last_copies(keys).items() if count > 1]}
    if "stored" in once:
        try:
            repeated["stored"] = messages.duplicates(keys)
        except UnprovenError as error:
            findings.append(doubt(f"duplicates cannot be counted for --once stored: {error}"))
    repeated["handled"] = [key for key in keys if handled[key] > 1]
    tally.stored_twice = None if messages.is_never_complete else len(repeated["stored"])
    if consumers:
        tally.handled_twice = len(repeated["handled"])
        tally.redelivered = sum(handled[key] - 1 for key in repeated["handled"])
    for word, twice in repeated.items():
        if twice:
            verb = "was" if len(twice) == 1 else "were"
            text = f"{len(twice)} of {len(keys)} acknowledged keys {verb} {word} more than once: {keys_text(twice)}"
            if word in once:
                findings.append(Finding(f"{word}-twice", Severity.VIOLATION, text))
            else:
                findings.append(Finding(f"{word}-twice", Severity.NOTE, f"{text} (a failure with --once {word})"))
    return findings
