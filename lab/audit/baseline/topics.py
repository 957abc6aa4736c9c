"""Compares each topic, consumer and producer of a cluster with its former self."""

import contextlib
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.audit.audit import unjudged_topics
from lab.audit.baseline.pairing import Traits, content_of, paired
from lab.audit.baseline.regressions import differences
from lab.audit.baseline.rules import (
    CLIENT_REMOVED,
    IN_BASELINE,
    PROMISES_LESS,
    TOPIC_REMOVED,
    changed_omission,
    not_compared,
)
from lab.audit.result import Audit, Judged
from lab.errors import PlanError
from lab.findings.finding import Finding, Severity
from lab.findings.rule import Match
from lab.settings.declared import Scope
from lab.settings.grouping import grouped
from lab.systems.config_parsing.inventory import Client, Description, Inventory, TopicId

TOPICS_WITH_LINES: Final = 10
"""Of topics that have changed alike, so many are read again for their own lines."""

Pair = tuple[TopicId | None, TopicId | None]
"""A topic and its former self. None stands for one with the defaults."""


class _Side:
    """The topics of one version of a cluster."""

    def __init__(self, audit: Audit) -> None:
        assert audit.configuration is not None
        self.audit, self.inventory = audit, audit.configuration.inventory
        self.consumers: dict[str, list[TopicId]] = {}
        self._signatures: dict[TopicId | None, Hashable] = {None: None}
        for topic, signature in self.inventory.topics.items():
            self.consumers.setdefault(topic.name, []).extend([topic] if topic.consumer else ())
            self._signatures.setdefault(TopicId(topic.name), signature)  # that of a consumer includes its topic's
            self._signatures[topic] = signature
        self.topics = [topic for topic in self.inventory.descriptions if not topic.consumer]

    def listed(self, topic: TopicId | None) -> TopicId | None:
        """Return None for the one topic of a cluster that results do not name, such as Valkey's only master."""
        return topic if topic in self._signatures else None

    def signature(self, topic: TopicId | None) -> Hashable:
        return self._signatures[topic]

    def judged(self, topic: TopicId | None, *clients: Client) -> Judged:
        assert self.audit.judge_with is not None
        return self.audit.judge_with(topic, clients)

    def traits(self, topics: Sequence[TopicId]) -> dict[TopicId, Traits]:
        return {topic: _traits(topic, self.inventory.descriptions[topic]) for topic in topics}

    def errors(self, topic: TopicId | None, *clients: Client) -> set[str]:
        """Return the ids of the errors of a topic; none if it cannot be judged."""
        with contextlib.suppress(PlanError):
            return {finding.kind for finding in self.judged(topic, *clients).findings if finding.is_error}
        return set()


def topic_differences(new: Audit, old: Audit, only: str | None = None) -> Iterator[Finding]:
    """Yield what counts of the differences between the topics and clients of two audits with forecasts. With ``only``,
    no other topic of the baseline is missed."""
    return _Topics(_Side(new), _Side(old)).differences(only)


def removed_topics(inventory: Inventory, topics: Sequence[TopicId]) -> Iterator[Finding]:
    """Yield a finding for each of these topics and consumers of a baseline, which are gone."""
    for topic in (topic for topic in topics if not inventory.descriptions[topic].is_assumed):
        part, names = inventory.descriptions[topic].part, (str(topic),)
        place = IN_BASELINE.format(part.where("name"))
        if topic.consumer:
            yield CLIENT_REMOVED.finding(Match("the consumer is removed", place, topics=names))
        elif operator := part.file.deleted_by:
            cost = f"{operator} deletes it with its messages"
            yield TOPIC_REMOVED.finding(Match(f"the {inventory.noun} is removed", place, cost=cost, topics=names))
        else:
            problem = f"the files no longer describe the {inventory.noun}"
            yield TOPIC_REMOVED.finding(Match(problem, place, severity=Severity.FACT, topics=names))


class _Topics:
    """Both versions of a cluster. A topic is judged with the client that is assumed without files, and with each client
    that both sides have, so that a weak client hides no change."""

    def __init__(self, new: _Side, old: _Side) -> None:
        self._new, self._old = new, old
        now, before = ({client: _client_traits(client) for client in side.inventory.clients} for side in (new, old))
        self._clients = paired(now, before) if new.audit.system == old.audit.system else {}
        # Where a value has become unreadable, its default must not be taken for the change.
        self._comparable = [pair for pair in self._clients.items() if pair[0].unread == pair[1].unread]

    def differences(self, only: str | None) -> Iterator[Finding]:
        new, old = self._new, self._old
        former_topics = [topic for topic in old.topics if only in (None, topic.name) or not old.listed(topic)]
        topics = paired(new.traits(new.topics), old.traits(former_topics))
        added = [topic for topic in new.topics if topic not in topics and new.listed(topic)]
        kept = set(topics.values())
        removed = [topic for topic in former_topics if topic not in kept]
        pairs: list[Pair] = [(new.listed(topic), old.listed(former)) for topic, former in topics.items()]
        for topic, former in topics.items():
            now, before = new.consumers.get(topic.name, ()), old.consumers.get(former.name, ())
            consumers = paired(new.traits(now), old.traits(before))
            pairs += [pair for pair in consumers.items() if self._is_read_alike(*pair)]
            added += [consumer for consumer in now if consumer not in consumers]
            removed += sorted(set(before) - set(consumers.values()))
            yield from self._lost_routes(topic, former)
            if before and not now:
                yield from self._without_consumers(topic)
        added += [consumer for topic in added if not topic.consumer for consumer in new.consumers[topic.name]]
        yield from self._of_pairs(pairs)
        if not pairs:
            yield from self._of_defaults(removed)
        yield from self._of_added_topics(added)
        yield from removed_topics(old.inventory, removed)
        yield from self._of_unpaired_clients()

    def _is_read_alike(self, consumer: TopicId, former: TopicId) -> bool:
        return self._new.inventory.descriptions[consumer].unread == self._old.inventory.descriptions[former].unread

    def _lost_routes(self, topic: TopicId, former: TopicId) -> Iterator[Finding]:
        now, before = self._new.inventory.descriptions[topic], self._old.inventory.descriptions[former]
        if before.routes - now.routes:
            problem = "a binding is changed or removed, and the lab does not follow messages to their queues"
            yield not_compared(problem, now.part.where("name"), topics=(str(topic),))
        if now.filters and before.filters - now.filters:
            problem = "a consumer's filter is changed or removed, and messages that no filter matches are deleted"
            yield not_compared(problem, now.part.where("name"), topics=(str(topic),))

    def _without_consumers(self, topic: TopicId) -> Iterator[Finding]:
        """Yield a finding if a topic whose last consumer is gone keeps messages only for its consumers."""
        if (description := self._new.inventory.descriptions[topic]).needs_consumer:
            problem, cost = "the last consumer is removed", "without one, each message is deleted as soon as it is sent"
            yield PROMISES_LESS.finding(Match(problem, description.part.where("name"), cost=cost, topics=(str(topic),)))

    def _of_defaults(self, removed: Sequence[TopicId]) -> Iterator[Finding]:
        """Yield the changes of the servers and clients, for sides without a common topic."""
        assumed = [topic for topic in removed if self._old.inventory.descriptions[topic].is_assumed]
        for former in assumed if assumed and not self._new.topics else [None]:
            yield from self._of_pair(None, former)

    def _of_pairs(self, pairs: Sequence[Pair]) -> Iterator[Finding]:
        """Yield the differences of these topics. A consumer does not repeat those of its topic."""
        alike: dict[Hashable, list[Pair]] = {}
        for topic, former in pairs:
            is_consumer = bool(topic and topic.consumer)
            alike.setdefault((is_consumer, self._new.signature(topic), self._old.signature(former)), []).append(
                (topic, former)
            )
        for same in alike.values():
            for number, (topic, former) in enumerate(same[:TOPICS_WITH_LINES]):
                if not (findings := self._of_topic_or_consumer(topic, former)):
                    break
                others = [] if number else [other for other, _ in same[TOPICS_WITH_LINES:]]
                names = tuple(str(name) for name in (topic, *others) if name is not None)
                yield from (replace(finding, topics=names) for finding in findings)

    def _of_topic_or_consumer(self, topic: TopicId | None, former: TopicId | None) -> list[Finding]:
        findings = self._of_pair(topic, former)
        if not (findings and topic and topic.consumer and former):
            return findings
        of_topic = {
            (finding.kind, finding.problem) for finding in self._of_pair(TopicId(topic.name), TopicId(former.name))
        }
        return [finding for finding in findings if (finding.kind, finding.problem) not in of_topic]

    def _of_pair(self, topic: TopicId | None, former: TopicId | None) -> list[Finding]:
        """Return the differences of one topic with each of its clients, each once."""
        new, old = self._new, self._old
        now, before = _judged_or_error(new, topic), _judged_or_error(old, former)
        if isinstance(now, PlanError) and isinstance(before, PlanError) and self._comparable:
            client, former_client = self._comparable[0]  # --set may name what only the library of these clients has
            now, before = _judged_or_error(new, topic, client), _judged_or_error(old, former, former_client)
        if isinstance(now, PlanError) or isinstance(before, PlanError):
            return [*self._of_unjudged(topic, former, now, before)]
        findings = [*differences(new.audit, old.audit, now, before)]
        is_unchanged = _facts(now) == _facts(before)
        compared = set()
        for client, former_client in self._comparable:
            signatures = (client.side, client.signature, former_client.signature)
            if client.signature == former_client.signature and (is_unchanged or signatures in compared):
                continue
            compared.add(signatures)
            with contextlib.suppress(PlanError):  # the audit names such a client as an omission
                findings += differences(
                    new.audit, old.audit, new.judged(topic, client), old.judged(former, former_client)
                )
        return [*{(finding.kind, finding.problem, finding.where): finding for finding in reversed(findings)}.values()][
            ::-1
        ]

    def _of_unjudged(
        self, topic: TopicId | None, former: TopicId | None, now: Judged | PlanError, before: Judged | PlanError
    ) -> Iterator[Finding]:
        """Yield a finding for a topic that a side cannot judge, unless both refuse the same settings."""
        are_refused = isinstance(now, PlanError) and isinstance(before, PlanError)
        if are_refused and self._new.signature(topic) == self._old.signature(former):
            return
        omission = unjudged_topics(
            str(now if isinstance(now, PlanError) else before), (str(topic or "the defaults"),), None
        )
        yield changed_omission(replace(omission, topics=()), is_gone=not isinstance(now, PlanError))

    def _of_added_topics(self, added: Sequence[TopicId]) -> Iterator[Finding]:
        """Yield the errors that new topics and consumers have by their own settings."""
        new, old = self._new, self._old
        alike = grouped(added, lambda topic: (bool(topic.consumer), new.signature(topic)))
        firsts = (next(iter(group.topics), None) for group in old.audit.groups)
        everywhere = (
            set.intersection(*(old.errors(topic and TopicId(topic.name)) for topic in firsts)) if added else set()
        )
        for topics in alike.values():
            for number, topic in enumerate(topics[:TOPICS_WITH_LINES]):
                names = tuple(map(str, [topic, *([] if number else topics[TOPICS_WITH_LINES:])]))
                inherited = new.errors(TopicId(topic.name)) if topic.consumer else everywhere
                if not (findings := [*self._own_errors(topic, inherited, names)]):
                    break
                yield from findings

    def _own_errors(self, topic: TopicId, inherited: set[str], names: tuple[str, ...]) -> Iterator[Finding]:
        judged = _judged_or_error(self._new, topic)
        if isinstance(judged, PlanError):
            yield changed_omission(unjudged_topics(str(judged), names, None))
            return
        for finding in _errors_by(judged, Scope.CLIENT if topic.consumer else Scope.TOPIC, inherited):
            yield replace(finding, topics=names)

    def _of_unpaired_clients(self) -> Iterator[Finding]:
        """Yield the errors that new clients have by their own settings, and name those that are gone."""
        new, kept = self._new, set(self._clients.values())
        for client in (
            client for client in new.inventory.clients if not (client in self._clients or client.is_assumed)
        ):
            for group in new.audit.groups:
                topic = next(iter(group.topics), None)
                with contextlib.suppress(PlanError):
                    errors = _errors_by(new.judged(topic, client), Scope.CLIENT, new.errors(topic))
                    yield from (replace(finding, topics=tuple(map(str, group.topics))) for finding in errors)
        for client in (client for client in self._old.inventory.clients if not (client in kept or client.is_assumed)):
            yield CLIENT_REMOVED.finding(
                Match(f"the {client.side} is removed", IN_BASELINE.format(client.part.file.where()))
            )


def _traits(topic: TopicId, description: Description) -> Traits:
    name = description.key or (topic.consumer or topic.name,)
    part = description.part
    return Traits(description.is_assumed, name, bool(description.key), part.file.place().name, content_of(part))


def _client_traits(client: Client) -> Traits:
    """A client that keeps its file stays the same under another name."""
    return Traits(client.side, client.name, False, client.part.file.place().name, content_of(client.part))


def _judged_or_error(side: _Side, topic: TopicId | None, *clients: Client) -> Judged | PlanError:
    try:
        return side.judged(topic, *clients)
    except PlanError as error:
        return error


def _facts(judged: Judged) -> object:
    """Return a value that is equal for topics that no client can tell apart."""
    subject = judged.subject
    return (
        subject.shape.cluster,
        judged.measures,
        {(value.key, value.role, value.text) for value in subject.assignments},
    )


def _errors_by(judged: Judged, scope: Scope, inherited: set[str]) -> Iterator[Finding]:
    """Yield the errors that stand at a setting of this scope, or whose ids are not ``inherited`` from the cluster."""
    subject = judged.subject
    keys = (key for key in subject.origins if subject.values.declared.scope_of(key) is scope)
    places = {(place.file, place.line or place.key) for key in keys for place in subject.origins[key]}
    for finding in (finding for finding in judged.findings if finding.is_error):
        place = finding.location and (finding.location.file, finding.location.line or finding.location.key)
        if place in places or finding.kind not in inherited:
            yield finding
