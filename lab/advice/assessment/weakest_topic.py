"""Chooses the topic that `lab assess` tests, and finds the topics for which its result does not hold."""

from collections.abc import Callable, Collection
from dataclasses import replace
from typing import Any

from lab.advice.audit.audit import audit_cluster
from lab.advice.audit.result import Audit, Group, JudgedTopic
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.config_parsing.inventory import TopicId
from lab.advice.findings.forecast import Service
from lab.errors import PlanError


def with_weakest_topic(
    configuration: Configuration, read: Callable[..., Configuration], events: Collection[str] = ()
) -> Configuration:
    """Return the cluster with the topic that the audit ranks worst among those that the lab can build.

    ``configuration`` has the first topic of its files. ``read`` reads these again, with further arguments of
    `read_configuration`. The harm in these ``events`` counts before all other.
    """
    if configuration.form is None:
        return configuration
    try:
        audit = audit_cluster(read(with_server=False, for_run=False))
    except PlanError:
        return configuration  # the checks of its plans report the mistakes

    def rank(group: Group) -> tuple[int, Any]:
        return -sum(harm for key, harm in _harms(group.judged).items() if key[0] in events), group.judged.rank

    present = audit.find_group(configuration.inventory.tried)
    for group in sorted(audit.groups, key=rank):
        if present is not None and rank(group) >= rank(present):
            break
        for topic in group.topics[:1]:
            try:
                return replace(read(topic=topic.name), named=configuration.named)
            except PlanError:  # the lab cannot build it, so `worse_topics` will name it
                continue
    return configuration


def worse_topics(audit: Audit, tried: TopicId | None, events: Collection[str]) -> tuple[str, ...]:
    """Return the names of each group of topics whose forecast for one of the ``events`` is worse than that of the topic
    which was ``tried``. No run of that topic shows what the event does to them."""
    assert audit.judge_topic is not None
    tested = _harms(audit.judge_topic(tried))
    return tuple(
        group.names
        for group in audit.groups
        if any(harm > tested.get(key, 0) for key, harm in _harms(group.judged).items() if key[0] in events)
    )


def _harms(judged: JudgedTopic) -> dict[tuple[str, str], int]:
    """Return the forecast loss of each event, and whether it stops the service, as numbers that grow with the harm."""
    harms: dict[tuple[str, str], int] = {}
    for forecast in judged.forecasts:
        harms[forecast.event, "loss"] = 0 if forecast.assumes_consumer else forecast.loss
        harms[forecast.event, "outage"] = forecast.service >= Service.NEEDS_OPERATOR
    return harms
