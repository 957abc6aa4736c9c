"""Made-up results of `lab assess`, for the tests of what shows them."""

from dataclasses import fields, replace
from pathlib import Path

from lab.advice.assessment.advised_changes import Advice
from lab.advice.assessment.event_result import Row, Timeline
from lab.advice.assessment.result import Assessment, Candidate, Change, Exposure, Worse, Worsening
from lab.advice.assessment.trials.latency_cost import LatencyCost
from lab.advice.config_parsing.configuration import Configuration, Location
from lab.stages.results.spread import Difference, Spread
from lab.systems.registry import driver_named


def row_with(row: Row, **changes) -> Row:
    """Return a row with other values, each in the part of it that has such a field."""
    for name in ("measured", "judgement", "policy"):
        part = getattr(row, name)
        own = {field.name: changes.pop(field.name) for field in fields(part) if field.name in changes}
        changes[name] = replace(part, **own)
    return replace(row, **changes)


def made_row(*heading, **values) -> Row:
    return row_with(Row(*heading), **values)


ACKS = Change(
    "acks", "all", current="1", places=(Location(Path("conf/application.yml"), 14, "spring.kafka.producer.acks"),)
)
FLUSH = Change(
    "log.flush.interval.messages",
    "1",
    places=(Location(Path("conf/server.properties"), None, "log.flush.interval.messages"),),
    vendor="Kafka's manual recommends replication over separate power supplies instead.",
)
SAFE = made_row(
    "kill-consumer",
    "A consumer is killed",
    "valid",
    acknowledged=4020,
    lost=0,
    second_copies=0,
    redelivered=31,
    producers_down_s=(0.0, 0.02),
    consumers_down_s=(44.8, 45.1),
    is_promised=True,
    promise="The consumer commits only what it has handled.",
    command="lab run assessment/plans/kill-consumer.toml",
)
LUCKY = row_with(
    SAFE,
    event="kill-leader",
    title="The leader is killed",
    second_copies=3,
    redelivered=0,
    producers_down_s=(9.1, 9.3),
    consumers_down_s=(9.4, 9.9),
    is_promised=False,
    promise="With acks=1 the leader acknowledges a message before another broker has it.",
)
LOSING = row_with(
    LUCKY,
    event="isolate-leader",
    title="The leader is cut off from the other nodes",
    verdict="invalid",
    reason="The leader went on acknowledging messages that no other broker had, and dropped them when it came back.",
    lost=412,
    lost_age_s=(8.9, 9.0),
    producers_down_s=(12.2, 12.4),
    is_promised=None,
    promise="",
    advice=Advice((ACKS,), is_confirmed=True),
    timeline=Timeline(((0.0, 15.0),), ((0.0, 12.2),), ((0.0, 9.4),), ((-9.0, 0.0),)),
)
UNSYNCED = row_with(
    LOSING,
    event="power-all",
    title="All nodes lose power",
    reason="No broker had synced the messages to its disk.",
    lost=1630,
    advice=Advice((FLUSH,), is_confirmed=True),
)
UNTRIED = Row("disk-full", "The leader's disk is full", "not tried", "It needs root and loop devices.")
UNDECIDED = row_with(
    LUCKY, event="pause-leader", title="The leader hangs", verdict="unknown", reason="The machine stalled.", promise=""
)
COST = LatencyCost(
    (
        Difference("median", Spread((1.1, 1.2, 1.25, 1.4)), Spread((3.9, 4.1, 4.4, 5.0))),
        Difference("99th percentile", Spread((9.0, 14.0, 22.0, 31.0)), Spread((18.0, 25.0, 27.0, 40.0))),
    )
)


def candidate(*rows: Row, **more) -> Candidate:
    configuration = Configuration(
        "conf",
        {},
        assumed=("The version is 4.1.0; --version names another.", "3 nodes hold the messages."),
        replaced=("listeners, log.dirs and node.id in server.properties",),
        left_out=("metric.reporters in server.properties, line 31, since it loads a class.",),
    )
    return replace(
        Candidate(
            configuration=configuration,
            name="conf",
            system="kafka",
            title="Kafka",
            version="4.1.0",
            shape="3 brokers",
            rows=rows,
            replicas=3,
            roles={"broker": 3},
        ),
        **more,
    )


def exposure(system: str, run: str, **more) -> Exposure:
    (loss,) = (loss for loss in driver_named(system).known_losses() if loss.run == run)
    return Exposure(loss, loss.remedies, **more)


def cured(row: Row) -> Row:
    return row_with(row, verdict="valid", reason="", lost=0, lost_age_s=None, is_promised=True, promise="", advice=None)


def advised() -> Candidate:
    """A candidate with every kind of row, and advice that makes one of them worse."""
    stopped = row_with(cured(LUCKY), producers_down_s=(30.0, None))
    return candidate(
        *(LUCKY, UNDECIDED, LOSING, UNSYNCED, UNTRIED, SAFE),
        changes=(ACKS, FLUSH),
        advised_rows=(stopped, cured(UNDECIDED), cured(LOSING), cured(UNSYNCED), UNTRIED, SAFE),
        worsenings={"kill-leader": Worsening(Worse.LONGER_DOWNTIME, "producers stalled until the run ended")},
        exposures=(exposure("kafka", "kafka-unclean", is_remedied=True),),
        latency_cost=COST,
    )


def assessment(*candidates: Candidate, **more) -> Assessment:
    return replace(Assessment(candidates, "200 sends/s of 300 bytes", command="lab assess conf/"), **more)
