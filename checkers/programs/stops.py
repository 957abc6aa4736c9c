"""Decides whether a user's consumer was stopped while it worked on a message. Only then can the stop reveal a loss."""

from collections.abc import Iterable, Iterator, Sequence

from checkers.programs.observations import ConsumerStop, Moment, Untried, UntriedKind
from checkers.programs.output import RecordedProgram
from checkers.programs.recording import Recording
from checkers.programs.result import NOT_TRIED, STANDBY_CONSUMER, ProgramFinding, doubt
from checkers.results.risk import NOTHING_AT_RISK
from checkers.results.verdict import Severity


def idle_stop_findings(recording: Recording, consumers: Sequence[RecordedProgram]) -> Iterator[ProgramFinding]:
    """Yield a doubt for each consumer that had no message in hand at a stop, with the command that can decide
    it if the recording has one. One that had not handled any key until then is a standby, and gets a note.

    A stop that has missed the work gives a doubt too. So does a commit that the lab has awaited in vain, unless the
    consumer seems to keep its position elsewhere."""
    commands = [one.command for one in recording.all(Untried) if one.omission is UntriedKind.WORKING_CONSUMER]
    for consumer in consumers:
        stops = [stop for stop in recording.all(ConsumerStop) if stop.program == consumer.name]
        if stop := next((stop for stop in stops if stop.uncommitted_s), None):
            text = f"{consumer.name} made no commit in {stop.uncommitted_s:g} s"
            if _have_repeated_keys(consumers, consumer, stop.t_ns):
                advice = "Wait longer than its commit interval. If it never commits, use --handled-query."
                yield doubt(
                    "\n".join([f"{text}, so no crash came just after one. {advice}", *commands]), NOTHING_AT_RISK
                )
            else:
                yield ProgramFinding(NOT_TRIED, Severity.NOTE, f"{text}, and seems to keep its position elsewhere.")
        if missed := missed_stop_text(stops):
            yield doubt(missed, NOTHING_AT_RISK)
        advice = "Let the producer go on sending, each message with a key of its own, and try this consumer alone."
        idle = [stop for stop in stops if stop.moment is Moment.IDLE and not stop.is_standby]
        if idle and any(stop.write for stop in stops):
            text = f"{consumer.name} had no message in hand at its stop {idle[0].fault}, so that could not show a loss."
            yield doubt("\n".join([f"{text} {advice}", *commands]), NOTHING_AT_RISK)
        if not stops or any(stop.moment is not Moment.IDLE for stop in stops):
            continue
        text = f"{consumer.name} had no message in hand at any of its stops"
        if min(consumer.handled_ns, default=stops[-1].t_ns) >= stops[-1].t_ns:
            yield ProgramFinding(STANDBY_CONSUMER, Severity.NOTE, f"{text}, since it was a standby.")
        else:
            yield doubt("\n".join([f"{text}, so they could not show a loss. {advice}", *commands]), NOTHING_AT_RISK)


def missed_stop_text(stops: Iterable[ConsumerStop]) -> str:
    """Return why these stops prove nothing if one has missed the work; else an empty string."""
    for stop in stops:
        if stop.moment is Moment.UNHELD:
            return f"The lab could not hold the work of {stop.program}, so its stops prove nothing: {stop.obstacle}"
        if stop.moment is Moment.MISSED:
            return f"A stop of {stop.program} has missed its work, whose timing was too uneven. Repeat this trial."
    return ""


def _have_repeated_keys(consumers: Sequence[RecordedProgram], stopped: RecordedProgram, stop_ns: int) -> bool:
    """Return whether a key that a consumer had printed before its stop was printed again afterwards."""
    earlier = {key for key, t_ns in stopped.handled.first_ns.items() if t_ns < stop_ns}
    lines = (line for one in consumers for line in zip(one.handled.lines, one.handled_ns, strict=True))
    return any(t_ns > stop_ns and not earlier.isdisjoint(keys) for keys, t_ns in lines)


def unrepeated_findings(stops: Sequence[ConsumerStop], stored_twice: int | None) -> list[ProgramFinding]:
    """Return a doubt if no message has reached the consumers twice. Then they have not shown that they skip it."""
    if not stops or stored_twice or any(stop.repeats is not False for stop in stops):
        return []
    text = (
        "No message came twice, so --once handled was not tried: at each stop the consumers had committed all that "
        "they had handled. Let the producer send some messages a second time, without printing their keys again."
    )
    return [doubt(text, NOTHING_AT_RISK)]
