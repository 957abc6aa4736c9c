"""Lists the ids of the messages that went wrong in a user's application, by kind, so that the report can show each."""

from collections.abc import Iterator, Mapping, Sequence

from checkers.programs.dropped_keys import Drop, drops_of
from checkers.programs.flow import FlowJudgement
from checkers.programs.handling import unhandled_keys
from checkers.programs.judge import judged_reading, wait_finding
from checkers.programs.keys import printing_times_by_key
from checkers.programs.observations import Awaited, Flow, Wait
from checkers.programs.recording import Recording
from checkers.programs.result import NEVER_HANDLED, STILL_PENDING, KeyMark
from checkers.results.verdict import Severity


def key_marks(recording: Recording) -> Iterator[KeyMark]:
    """Yield the marks of each flow whose topic was read, and of the keys that a test has waited for in vain."""
    for flow in recording.all(Flow):
        if judged := judged_reading(recording, flow):
            yield from FlowJudgement(recording, flow, *judged, earlier=(), hang=None).marks()
    for wait in recording.all(Wait):
        if wait.awaited is Awaited.GIVEN_KEYS and (finding := wait_finding(recording, wait)):
            until_wait = recording.until(wait.t_ns)
            missing = unhandled_keys(wait.keys, until_wait.programs(wait.programs))
            if finding.severity is Severity.VIOLATION:
                drops = given_keys_drops(until_wait, wait.programs, missing, {})
                yield KeyMark(NEVER_HANDLED, missing, consumers=wait.programs, drops=drops)
            else:
                yield KeyMark(STILL_PENDING, missing, consumers=wait.programs)


def given_keys_drops(
    recording: Recording, consumers: Sequence[str], missing: Sequence[str], sent_ns: Mapping[str, int]
) -> list[Drop]:
    """Return the stops of these consumers that have dropped keys for which a test has waited. ``recording`` ends with
    that wait. Any program may have acknowledged the keys. ``sent_ns`` has the times of those that the test has sent
    itself, which no recording has."""
    times_ns = printing_times_by_key({**recording.program(*recording.names).acknowledged.first_ns, **sent_ns})
    return drops_of(recording, recording.programs(consumers), missing, times_ns)
