"""Waits until the applications of `lab try` have sent and processed a first message; the faults count from then."""

import time
from collections.abc import Sequence
from typing import Final

from checkers.programs.keys import keys_text
from checkers.text.formatting import many
from lab.apps.program_faults.trial_faults import FaultedPrograms
from lab.apps.programs.database import BEGIN_EMPTY
from lab.apps.programs.program import Program
from lab.errors import ProgramError
from lab.plan.plan import Plan
from lab.systems.registry import driver_of

START_S: Final = 60.0
POLL_S: Final = 0.02
REFUSAL_POLL_S: Final = 1.0
TOLD_AFTER_S: Final = 10.0
FAILED_START_GRACE_S: Final = 1.0


class TopicRefusedError(Exception):
    """The program could not create its topic, because the lab had done so."""


def await_first_keys(programs: FaultedPrograms, topic: str, *, may_start_over: bool = True) -> None:
    """Wait until a key is acknowledged and, with consumers, one is handled. Raises ProgramError, and TopicRefusedError
    if the caller ``may_start_over``, unless the programs work with a topic whose settings the user has chosen."""
    cluster = programs.cluster
    everyone = (programs.producer, *programs.consumers)
    began = asked = time.monotonic()
    is_chosen = chooses_topic_settings(cluster.plan)
    told: set[str] = set()
    while True:
        failure = _failure_of([program for program in _without_keys(programs) if program.ended])
        problem = failure or _problem(programs, is_late=time.monotonic() >= began + START_S)
        is_ready = not problem and _are_at_work(programs)
        if not (is_ready or problem or time.monotonic() >= asked + REFUSAL_POLL_S):
            time.sleep(POLL_S)
            continue
        asked = time.monotonic()
        needs_own_topic = may_start_over and not (is_ready and is_chosen)
        if cluster.topics and needs_own_topic and (refusals := cluster.habits()["creates"]):
            cluster.end_programs()
            for program in everyone:
                program.wait()  # its failure is expected
            raise TopicRefusedError(refusals[0])
        if is_ready:
            break
        failure = _failure_of(_without_keys(programs))  # also of a program that is restarted
        is_telling = problem or failure or asked >= began + TOLD_AFTER_S
        missed = cluster.recording.ask_missed_addresses() if is_telling else []
        for text in (failure.partition(";")[0], *missed):  # at once, since the verdict takes some seconds
            if text and text not in told:
                told.add(text)
                programs.show.line(text)
        if problem:
            for program in everyone:
                program.stop(FAILED_START_GRACE_S)
            if not failure:
                _confirm_databases(programs)
            raise ProgramError("\n".join(dict.fromkeys(filter(None, [failure, problem, *missed]))))
    if not cluster.topics and not cluster.follow(topic):
        cluster.messages(topic).read()  # waits for it, or raises UnprovenError with the topics that exist


def _are_at_work(programs: FaultedPrograms) -> bool:
    has_handled = not programs.consumers or any(consumer.handled_ns for consumer in programs.consumers)
    return bool(programs.producer.acknowledged_ns) and has_handled


def _problem(programs: FaultedPrograms, *, is_late: bool) -> str:
    """Return why the programs will not get to work; empty if they are, or still may."""
    # Ends are read before keys: a short program may end between the two.
    has_ended = programs.producer.ended
    have_ended = bool(programs.consumers) and all(consumer.ended for consumer in programs.consumers)
    if reused := _reused_keys(programs):
        return f"the database had these keys before the test ({keys_text(reused)}): {BEGIN_EMPTY}"
    if _are_at_work(programs):
        return ""
    if has_ended and not programs.producer.acknowledged_ns:
        return "the program ended before anything was acknowledged"
    if have_ended and not any(consumer.handled_ns for consumer in programs.consumers):
        return "the consumers ended before anything was handled"
    option = "handled" if programs.producer.acknowledged_ns else "acknowledged"
    return f"nothing was {option} within {START_S:g} s: {_empty_source(option, programs)}" if is_late else ""


def _confirm_databases(programs: FaultedPrograms) -> None:
    """Raise UnprovenError if a query fails, since that is the better reason for the lack of keys."""
    recording = programs.cluster.recording
    recording.confirm_databases("acknowledged", [programs.producer])
    recording.confirm_databases("handled", programs.consumers if programs.producer.acknowledged_ns else ())


def _without_keys(programs: FaultedPrograms) -> list[Program]:
    """Return the programs that have reported no key yet."""
    producers = [] if programs.producer.acknowledged_ns else [programs.producer]
    return [*(one for one in programs.consumers if one is not programs.producer and not one.handled_ns), *producers]


def _failure_of(programs: Sequence[Program]) -> str:
    return "\n".join(filter(None, (program.failure_at_start() for program in programs)))


def _reused_keys(programs: FaultedPrograms) -> list[str]:
    """Return the acknowledged keys that old rows of a consumer's database have."""
    databases = programs.cluster.recording.databases
    keys = list(programs.producer.times)
    return [key for (_, option), one in databases.items() if option == "handled" for key in one.reused(keys)]


def chooses_topic_settings(plan: Plan) -> bool:
    """Return whether a plan gives its topic a setting other than the vendor's default."""
    keys = [*(f"topic.{key}" for key in plan.topic), *(key for key in plan.broker if key.startswith("topic."))]
    if not keys:
        return False
    values = driver_of(plan).resolved_settings(plan)
    return any((default := values.default(key)) is None or not values.has(key, default.text) for key in keys)


def _empty_source(option: str, programs: FaultedPrograms) -> str:
    """Return a clause that says where the lab has looked in vain for "acknowledged" or "handled" keys."""
    sources = programs.consumers if option == "handled" else [programs.producer]
    if (sources[0].name, option) in programs.cluster.recording.databases:
        return "the query returns no new key"
    if option == "acknowledged" and programs.producer.requests is not None:
        return programs.producer.last_request_text()
    return f"--{option} finds nothing in {many(sum(len(one.output.splitlines()) for one in sources), 'line')}"
