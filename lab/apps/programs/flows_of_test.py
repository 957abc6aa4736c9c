"""Groups a Python test's producers and consumers by topic, and lets each group finish before the verdict.

Unlike `lab try`, a test may have several producers and topics, and need not say which belong together.
"""

import time
from collections.abc import Mapping, Sequence

from checkers.programs.handling import unhandled_keys
from checkers.programs.observations import Flow, Obstacle
from checkers.text.formatting import listed
from lab.apps.program_faults.trial_faults import FaultedPrograms
from lab.apps.programs.finishing import RunningFlow, finish_programs, usual_return_s
from lab.apps.programs.handling import await_interrupted_producer
from lab.apps.programs.program import Program
from lab.apps.programs.program_cluster import ProgramCluster
from lab.show import Silent


def finish_programs_of_test(
    cluster: ProgramCluster,
    topics: Sequence[str],
    keys: Mapping[str, str | None],
    resume_s: float,
    handle_s: float | None,
) -> None:
    """Group a test's producers and consumers by topic, wait for them to resume after the faults, stop them, and record
    what the verdict needs.

    Only programs with a pattern for message keys in their output take part. ``topics`` are those to which they may have
    sent. ``keys`` has, by topic or under "" for all, the pattern that finds the key in a message's body. After a fault
    a producer has ``resume_s`` to resume, and consumers have ``handle_s`` if that is set.
    """
    recording = cluster.recording
    return_s = handle_s or usual_return_s(recording.redelivery_s)
    producers_by_topic = _producers_by_topic(cluster, topics, keys)
    consumers_by_topic = _consumers_by_topic(cluster, producers_by_topic)
    flows = []
    for topic, producers in producers_by_topic.items():
        consumers = consumers_by_topic[topic]
        flow = Flow(
            t_ns=time.monotonic_ns(),
            topic=topic,
            producers=tuple(program.name for program in producers),
            consumers=tuple(program.name for program in consumers),
            handle_s=max(resume_s, return_s),
        )
        cluster.note(flow)
        key = keys.get("") or keys.get(topic)
        flows.append(RunningFlow(flow=flow, producers=producers, consumers=consumers, key=key, return_s=return_s))
        _await_resumption(cluster, flows[-1], resume_s)
    finish_programs(cluster, flows, Silent())


def _await_resumption(cluster: ProgramCluster, running: RunningFlow, resume_s: float) -> None:
    """Wait until a topic's producers, and then its consumers, work again after the faults. Record each wait that fails,
    for the verdict."""
    faults = cluster.recording.faults
    for producer in running.producers:
        if wait := await_interrupted_producer(producer, faults, resume_s):
            cluster.note(wait)
        elif faults:
            programs = FaultedPrograms(
                cluster=cluster,
                producer=producer,
                consumers=running.consumers,
                resume_s=resume_s,
                handle_s=running.flow.handle_s,
                show=Silent(),
                faults=faults,
            )
            programs.await_each_consumer()


def _producers_by_topic(
    cluster: ProgramCluster, topics: Sequence[str], keys: Mapping[str, str | None]
) -> dict[str, list[Program]]:
    """Return the test's producers by their topic. A producer whose topic is unclear is recorded as a reason for an
    undecided verdict.

    A program sends to the topic that the test has named for it, or else to the only one that can have its keys.
    """
    found: dict[str, list[Program]] = {}
    for program in cluster.recording.programs:
        if not program.is_producer:
            continue
        named = cluster.recording.named_topics.get(program.name)
        possible = [named] if named else list(topics)
        if len(possible) > 1:
            messages = (cluster.messages(topic, key=keys.get("") or keys.get(topic)) for topic in possible)
            possible = [candidate.topic for candidate in messages if candidate.has_any(program.acknowledged)]
        if len(possible) == 1:
            found.setdefault(possible[0], []).append(program)
            continue
        where = (
            listed(possible) if possible else f"none of the programs' topics ({', '.join(topics) or 'there is none'})"
        )
        _note_obstacle(cluster, f"the keys of {program.name} are in {where}: name its topic with spawn(…, topic=NAME)")
    return found


def _consumers_by_topic(
    cluster: ProgramCluster, producers_by_topic: Mapping[str, Sequence[Program]]
) -> dict[str, list[Program]]:
    """Return the test's consumers by the topics that they read. A consumer whose topic is unclear is recorded as a
    reason for an undecided verdict.

    A program reads the topic that the test has named for it, or else those of which it has handled messages. It is
    unclear if two such topics have the same message keys, since handling one message could then hide that another was
    skipped.
    """
    keys = {
        topic: {key for producer in producers for key in producer.acknowledged}
        for topic, producers in producers_by_topic.items()
    }
    found: dict[str, list[Program]] = {topic: [] for topic in keys}
    for program in cluster.recording.programs:
        if not program.is_consumer:
            continue
        named = None if program.is_producer else cluster.recording.named_topics.get(program.name)
        possible = [topic for topic in keys if named in (None, topic)]
        if len(possible) > 1:
            possible = [topic for topic in possible if len(unhandled_keys(keys[topic], [program])) < len(keys[topic])]
        all_keys = [key for topic in possible for key in keys[topic]]
        are_distinct = len(all_keys) == len(set(all_keys))
        if possible and are_distinct:
            for topic in possible:
                found[topic].append(program)
        elif possible:
            text = f"{listed(possible)} share keys, so the lab cannot tell which of them {program.name} has handled"
            _note_obstacle(cluster, f"{text}: name its topic with spawn(…, topic=NAME), or let the keys differ")
        else:
            text = f"no program with acknowledged=PATTERN is known to have sent what {program.name} handles"
            _note_obstacle(cluster, f"{text}, so the lab cannot tell what it has skipped")
    return found


def _note_obstacle(cluster: ProgramCluster, text: str) -> None:
    """Record something that keeps the lab from judging the programs, and so leaves the verdict undecided."""
    cluster.note(Obstacle(t_ns=time.monotonic_ns(), text=text))
