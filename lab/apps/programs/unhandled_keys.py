"""`Cluster.unhandled()`: waits until a test's consumers have processed given messages, and explains those left over."""

import contextlib
from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from checkers.programs.dropped_keys import drop_text
from checkers.programs.handling import shared_keys_text, unhandled_advice, unhandled_keys, was_killed
from checkers.programs.judge import given_keys_finding
from checkers.programs.key_marks import given_keys_drops
from checkers.programs.keys import REPEATS_MAX
from checkers.programs.observations import Awaited, ConsumerStop, Pending
from checkers.programs.outages import OUTAGE_ADVICE, dead_letter_text, keys_in_outages, outage_text
from checkers.programs.result import NEVER_HANDLED, STILL_PENDING
from checkers.programs.stops import missed_stop_text
from lab.apps.programs.dead_letters import note_dead_letters
from lab.apps.programs.handling import await_handling, await_shared_keys, ended_wait
from lab.apps.programs.loss_explanation import render_unhandled
from lab.apps.programs.message_keys import count_keys
from lab.apps.programs.program import Program
from lab.apps.programs.program_cluster import ProgramCluster
from lab.errors import LabError, UnprovenError


def await_keys_of_test(
    cluster: ProgramCluster,
    keys: Iterable[object],
    programs: Sequence[Program],
    timeout_s: float,
    key_patterns: Mapping[str, str | None],
) -> tuple[list[str], str]:
    """Wait until the programs have handled the keys that a test names; return those that stay unhandled, and their
    explanation.

    Raises UnprovenError if that cannot be decided, as while a fault of a consumer is not healed, a query fails, a
    pattern is ambiguous, or a stop has missed the work.
    """
    recording = cluster.recording
    counts = count_keys(keys)
    expected = list(counts)
    if not expected or not programs:
        raise UnprovenError("unhandled() needs keys that were acknowledged, and programs that handle them")
    names = [program.name for program in programs]
    await_handling(expected, programs, timeout_s)
    recording.confirm_databases("handled", programs)
    if not (missing := unhandled_keys(expected, programs)):
        shared = {key: count for key, count in counts.items() if count > REPEATS_MAX}
        if behind := await_shared_keys(shared, programs, timeout_s):
            raise UnprovenError(f"{shared_keys_text(behind)}; or use unhandled(set(keys))")
        stops = (note for note in recording.notes if isinstance(note, ConsumerStop) and note.program in names)
        if missed := missed_stop_text(stops):
            raise UnprovenError(missed)
        if doubts := [text for program in programs for text in program.pattern_doubts()]:
            raise UnprovenError("; ".join(doubts))
        return [], ""
    for fault in recording.faults:
        if fault.healed_ns is None and not set(fault.programs).isdisjoint(names):
            raise UnprovenError(f"{len(missing)} keys are not handled yet: heal {fault.spec} first")
    ending = "exited" if all(program.ended for program in programs) else f"timeout {timeout_s:g} s"
    waited_for = f"{', '.join(names)} ({ending})"
    times_ns = recording.key_times_ns()
    rendered = render_unhandled(missing, len(expected), waited_for, times_ns, recording.faults, recording.start_ns)
    lines = rendered.split("\n")
    dead = [
        seen for topic in cluster.topics for seen in note_dead_letters(cluster, topic, key_patterns.get(topic), missing)
    ]
    lines[1:1] = dict.fromkeys(dead_letter_text(seen.queue, seen.keys) for seen in dead)
    answers = _pending_answers(cluster)
    wait = ended_wait(Awaited.GIVEN_KEYS, programs, timeout_s, keys=expected)
    for observation in (*(replace(answer, t_ns=wait.t_ns) for answer in answers), wait):
        cluster.note(observation)
    finding = given_keys_finding(expected, programs, recording.faults, answers)
    if finding is not None and finding.kind == STILL_PENDING:
        return missing, "\n".join([*lines, "The brokers may still deliver them, so a longer timeout may help."])
    if finding is not None and finding.kind == NEVER_HANDLED:  # before the faults, since pytest shows only a few lines
        lines[1:1] = map(drop_text, given_keys_drops(recording.so_far(), names, missing, recording.sent_ns))
        met = set(keys_in_outages(recording.faults, times_ns, recording.so_far().programs(names)))
        met.difference_update(*(seen.keys for seen in dead))
        if given_up := [key for key in missing if key in met]:
            return missing, "\n".join([lines[0], outage_text(given_up), OUTAGE_ADVICE, *lines[1:]])
    return missing, "\n".join([*lines, *handling_advice(cluster, programs, missing, expected)])


def handling_advice(
    cluster: ProgramCluster, programs: Sequence[Program], missing: Sequence[str], keys: Sequence[str]
) -> list[str]:
    """Return sentences about why these consumers may have left some of the keys unhandled."""
    behaviours = cluster.recording.behaviours_observation(cluster.habits(programs=programs))
    return unhandled_advice(missing, keys, behaviours, was_killed=was_killed(programs, cluster.recording.faults))


def _pending_answers(cluster: ProgramCluster) -> list[Pending]:
    """Ask the brokers for the unacknowledged messages of each of the test's topics.

    Topics without an answer are left out: the test has its result even if the brokers say nothing.
    """
    with contextlib.suppress(LabError):
        answers = map(cluster.recording.ask_pending, cluster.topics)
        return [answer for answer in answers if answer is not None and not answer.error]
    return []
