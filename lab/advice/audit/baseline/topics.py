"""For `lab audit --baseline`: compares each topic, consumer and producer of a cluster with its earlier version."""

import contextlib
import functools
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.advice.audit.audit import unjudged_topics
from lab.advice.audit.baseline.pairing import Traits, pair_with_baseline, settings_set
from lab.advice.audit.baseline.regressions import topic_regressions
from lab.advice.audit.baseline.rules import (
    CLIENT_REMOVED,
    IN_BASELINE,
    PROMISES_LESS,
    TOPIC_REMOVED,
    changed_unjudged_finding,
    not_compared_finding,
)
from lab.advice.audit.result import Audit, JudgedTopic
from lab.advice.config_parsing.inventory import Client, Description, Inventory, TopicId
from lab.advice.findings.finding import Finding, Severity
from lab.advice.findings.rule import Match
from lab.advice.grouping import grouped
from lab.errors import PlanError
from lab.plan.settings.declared import Scope

TOPICS_WITH_LINES: Final = 10
"""Of topics with the same change, so many get findings at their own lines. The first also names all further ones."""

Pair = tuple[TopicId | None, TopicId | None]
"""A topic and its version in the baseline. None stands for a topic with the defaults."""


class _ClusterVersion:
    """The topics and consumers of one version of a cluster."""

    def __init__(self, audit: Audit) -> None:
        """Index the consumers by topic, and the signatures of the settings by topic and by consumer."""
        assert audit.configuration is not None
        self.audit = audit
        self.inventory = audit.configuration.inventory
        self.topics = [topic for topic in self.inventory.descriptions if not topic.consumer]
        self.consumers: dict[str, list[TopicId]] = {}
        self._signatures: dict[TopicId | None, Hashable] = {None: None}
        for topic, signature in self.inventory.topics.items():
            consumers = self.consumers.setdefault(topic.name, [])
            if topic.consumer:
                consumers.append(topic)
            self._signatures.setdefault(TopicId(topic.name), signature)  # that of a consumer includes its topic's
            self._signatures[topic] = signature

    def listed_id(self, topic: TopicId | None) -> TopicId | None:
        """Return the id under which the audit's results list a topic. That is the topic itself, or None if the cluster
        has a single topic that results do not name, such as Valkey's only master."""
        return topic if topic in self._signatures else None

    def signature(self, topic: TopicId | None) -> Hashable:
        """Return a value that is equal for topics with equal settings."""
        return self._signatures[topic]

    def judge(self, topic: TopicId | None, *clients: Client) -> JudgedTopic:
        """Return the findings and guarantees of a topic with these ``clients``; if none is given, with the lab's
        default clients. Raises PlanError."""
        assert self.audit.judge_with_clients is not None
        return self.audit.judge_with_clients(topic, clients)

    def try_judge(self, topic: TopicId | None, *clients: Client) -> JudgedTopic | PlanError:
        """Judge a topic with these clients, and return a PlanError instead of raising it."""
        try:
            return self.judge(topic, *clients)
        except PlanError as error:
            return error

    def traits(self, topics: Sequence[TopicId]) -> dict[TopicId, Traits]:
        """Return what each of these topics or consumers is recognized by in another version of the files."""
        return {topic: _topic_traits(topic, self.inventory.descriptions[topic]) for topic in topics}

    def error_ids(self, topic: TopicId | None) -> set[str]:
        """Return the ids of the errors of a topic with the default clients; none if it cannot be judged."""
        with contextlib.suppress(PlanError):
            return {finding.kind for finding in self.judge(topic).findings if finding.is_error}
        return set()


def topic_differences(new: Audit, old: Audit, only: str | None = None) -> Iterator[Finding]:
    """Yield the findings about how the topics and clients of a cluster differ from those of its earlier version
    ``old``.

    Both audits must have judged at least one topic. ``only`` is the value of --topic; other topics of ``old`` then do
    not count as removed.
    """
    return _TopicComparer(_ClusterVersion(new), _ClusterVersion(old)).differences(only)


def removed_topic_findings(inventory: Inventory, topics: Sequence[TopicId]) -> Iterator[Finding]:
    """Yield a finding for each of these removed topics and consumers; ``inventory`` is that of the version which still
    had them. The finding is an error if an operator deletes the topic with its messages, and else a note."""
    for topic in topics:
        description = inventory.descriptions[topic]
        if description.is_assumed:
            continue
        names = (str(topic),)
        place = IN_BASELINE.format(description.part.where("name"))
        if topic.consumer:
            yield CLIENT_REMOVED.finding(Match("the consumer is removed", place, topics=names))
        elif operator := description.part.file.deleted_by:
            cost = f"{operator} deletes it with its messages"
            yield TOPIC_REMOVED.finding(Match(f"the {inventory.noun} is removed", place, cost=cost, topics=names))
        else:
            problem = f"the files no longer describe the {inventory.noun}"
            yield TOPIC_REMOVED.finding(Match(problem, place, severity=Severity.FACT, topics=names))


class _TopicComparer:
    """Compares the topics and clients of two versions of a cluster.

    A topic is judged with the client that is assumed without files, and with each client that both versions have, so
    that a weak client hides no change.
    """

    def __init__(self, new: _ClusterVersion, old: _ClusterVersion) -> None:
        """Pair the clients of both versions, and note which pairs can be compared."""
        self._new = new
        self._old = old
        new_clients = {client: _client_traits(client) for client in new.inventory.clients}
        old_clients = {client: _client_traits(client) for client in old.inventory.clients}
        self._former_clients = (
            pair_with_baseline(new_clients, old_clients) if new.audit.system == old.audit.system else {}
        )
        # Where a value has become unreadable, its default must not be taken for the change.
        self._comparable_clients = [
            (client, former) for client, former in self._former_clients.items() if client.unread == former.unread
        ]

    def differences(self, only: str | None) -> Iterator[Finding]:
        """Pair the topics and consumers of both versions, and yield the findings about the changed, the added and the
        removed ones. With ``only``, the baseline's topics with other names are ignored."""
        new = self._new
        old = self._old
        old_topics = [topic for topic in old.topics if only in (None, topic.name) or not old.listed_id(topic)]
        topic_pairs = pair_with_baseline(new.traits(new.topics), old.traits(old_topics))
        kept = set(topic_pairs.values())
        added = [topic for topic in new.topics if topic not in topic_pairs and new.listed_id(topic)]
        removed = [topic for topic in old_topics if topic not in kept]
        pairs: list[Pair] = [(new.listed_id(topic), old.listed_id(former)) for topic, former in topic_pairs.items()]

        for topic, former in topic_pairs.items():
            new_consumers = new.consumers.get(topic.name, ())
            old_consumers = old.consumers.get(former.name, ())
            consumer_pairs = pair_with_baseline(new.traits(new_consumers), old.traits(old_consumers))
            pairs += [pair for pair in consumer_pairs.items() if self._have_same_unread_settings(*pair)]
            added += [consumer for consumer in new_consumers if consumer not in consumer_pairs]
            removed += sorted(set(old_consumers) - set(consumer_pairs.values()))
            yield from self._changed_route_findings(topic, former)
            if old_consumers and not new_consumers:
                yield from self._last_consumer_findings(topic)
        added += [consumer for topic in added if not topic.consumer for consumer in new.consumers[topic.name]]

        yield from self._compare_pairs(pairs)
        if not pairs:
            yield from self._compare_default_topics(removed)
        yield from self._added_topic_findings(added)
        yield from removed_topic_findings(old.inventory, removed)
        yield from self._added_client_findings()
        yield from self._removed_client_findings()

    def _have_same_unread_settings(self, consumer: TopicId, former: TopicId) -> bool:
        """Return whether the same settings are unreadable in both versions of a consumer. Otherwise the default that
        replaces an unreadable value would look like a change."""
        return self._new.inventory.descriptions[consumer].unread == self._old.inventory.descriptions[former].unread

    def _changed_route_findings(self, topic: TopicId, former: TopicId) -> Iterator[Finding]:
        """Yield a *not compared* finding if a topic has lost a binding or a consumer's filter, since messages may then
        no longer reach it or stay in it."""
        now = self._new.inventory.descriptions[topic]
        before = self._old.inventory.descriptions[former]
        if before.routes - now.routes:
            problem = "a binding is changed or removed, and the lab does not follow messages to their queues"
            yield not_compared_finding(problem, now.part.where("name"), topics=(str(topic),))
        if now.filters and before.filters - now.filters:
            problem = "a consumer's filter is changed or removed, and messages that no filter matches are deleted"
            yield not_compared_finding(problem, now.part.where("name"), topics=(str(topic),))

    def _last_consumer_findings(self, topic: TopicId) -> Iterator[Finding]:
        """Yield a regression for a topic that has lost its last consumer, if it keeps messages only for consumers."""
        description = self._new.inventory.descriptions[topic]
        if description.needs_consumer:
            cost = "without one, each message is deleted as soon as it is sent"
            match = Match(
                "the last consumer is removed", description.part.where("name"), cost=cost, topics=(str(topic),)
            )
            yield PROMISES_LESS.finding(match)

    def _compare_default_topics(self, removed: Sequence[TopicId]) -> Iterator[Finding]:
        """Yield the regressions of servers and clients when the two versions have no topic in common, by judging a
        topic with the default settings in both.

        If the new version has no topics, and the old one had policies among the ``removed``, the default topic is
        compared with a topic under each policy instead.
        """
        assumed = [topic for topic in removed if self._old.inventory.descriptions[topic].is_assumed]
        if not assumed or self._new.topics:
            yield from self._compare_with_each_client(None, None)
            return
        for former in assumed:
            yield from self._compare_with_each_client(None, former)

    def _compare_pairs(self, pairs: Sequence[Pair]) -> Iterator[Finding]:
        """Yield the regressions of each pair of a topic or consumer and its earlier version.

        Pairs with the same old and new settings give the same findings, so only `TOPICS_WITH_LINES` of them are judged,
        and the findings of the first also name the rest.
        """

        def settings_key(pair: Pair) -> Hashable:
            topic, former = pair
            return bool(topic and topic.consumer), self._new.signature(topic), self._old.signature(former)

        for equal_pairs in grouped(pairs, settings_key).values():
            rest = [topic for topic, _ in equal_pairs[TOPICS_WITH_LINES:]]
            for index, (topic, former) in enumerate(equal_pairs[:TOPICS_WITH_LINES]):
                findings = self._compare_topic_or_consumer(topic, former)
                if not findings:
                    break
                represented = [topic, *rest] if index == 0 else [topic]
                names = tuple(str(name) for name in represented if name is not None)
                yield from (replace(finding, topics=names) for finding in findings)

    def _compare_topic_or_consumer(self, topic: TopicId | None, former: TopicId | None) -> list[Finding]:
        """Return the regressions of a topic or consumer against its earlier version ``former``. For a consumer, the
        regressions that its topic already has are left out."""
        findings = self._compare_with_each_client(topic, former)
        if not (findings and topic and topic.consumer and former):
            return findings
        topic_findings = self._compare_with_each_client(TopicId(topic.name), TopicId(former.name))
        inherited = {(finding.kind, finding.problem) for finding in topic_findings}
        return [finding for finding in findings if (finding.kind, finding.problem) not in inherited]

    def _compare_with_each_client(self, topic: TopicId | None, former: TopicId | None) -> list[Finding]:
        """Return the regressions of a topic against its earlier version ``former``: first with the lab's default
        client, and then with each of the user's clients that both versions have. A finding that several clients share
        is returned once."""
        new = self._new
        old = self._old
        now = new.try_judge(topic)
        before = old.try_judge(former)
        if isinstance(now, PlanError) and isinstance(before, PlanError) and self._comparable_clients:
            client, former_client = self._comparable_clients[0]  # --set may name what only their library has
            now = new.try_judge(topic, client)
            before = old.try_judge(former, former_client)
        if isinstance(now, PlanError) or isinstance(before, PlanError):
            return [*self._unjudged_topic_findings(topic, former, now, before)]

        findings = [*topic_regressions(new.audit, old.audit, now, before)]
        is_topic_unchanged = _topic_fingerprint(now) == _topic_fingerprint(before)
        compared = set()
        for client, former_client in self._comparable_clients:
            signatures = (client.side, client.signature, former_client.signature)
            # An unchanged client shows nothing new if the topic is unchanged too, or an equal client was tried.
            if client.signature == former_client.signature and (is_topic_unchanged or signatures in compared):
                continue
            compared.add(signatures)
            with contextlib.suppress(PlanError):  # the audit names such a client as an unjudged item
                now = new.judge(topic, client)
                before = old.judge(former, former_client)
                findings += topic_regressions(new.audit, old.audit, now, before)
        return _drop_repeated(findings)

    def _unjudged_topic_findings(
        self,
        topic: TopicId | None,
        former: TopicId | None,
        now: JudgedTopic | PlanError,
        before: JudgedTopic | PlanError,
    ) -> Iterator[Finding]:
        """Yield a finding for a topic that cannot be judged in one version or in both, unless both were refused with
        the same settings."""
        are_both_refused = isinstance(now, PlanError) and isinstance(before, PlanError)
        if are_both_refused and self._new.signature(topic) == self._old.signature(former):
            return
        reason = str(now if isinstance(now, PlanError) else before)
        unjudged_item = unjudged_topics(reason, (str(topic or "the defaults"),), None)
        yield changed_unjudged_finding(replace(unjudged_item, topics=()), is_gone=not isinstance(now, PlanError))

    def _added_topic_findings(self, added: Sequence[TopicId]) -> Iterator[Finding]:
        """Yield the errors that new topics and consumers have because of their own settings.

        Of those with equal settings, only `TOPICS_WITH_LINES` are judged, and the findings of the first also name the
        rest.
        """
        if not added:
            return
        cluster_errors = self._errors_in_all_old_topics()
        by_settings = grouped(added, lambda topic: (bool(topic.consumer), self._new.signature(topic)))
        for topics in by_settings.values():
            for index, topic in enumerate(topics[:TOPICS_WITH_LINES]):
                represented = [topic, *topics[TOPICS_WITH_LINES:]] if index == 0 else [topic]
                inherited = self._new.error_ids(TopicId(topic.name)) if topic.consumer else cluster_errors
                findings = [*self._judge_added_topic(topic, inherited, tuple(map(str, represented)))]
                if not findings:
                    break
                yield from findings

    def _errors_in_all_old_topics(self) -> set[str]:
        """Return the ids of the errors that every topic of the earlier version has. The cluster causes these, so they
        are not reported for a new topic."""
        samples = (next(iter(group.topics), None) for group in self._old.audit.groups)
        return set.intersection(*(self._old.error_ids(topic and TopicId(topic.name)) for topic in samples))

    def _judge_added_topic(self, topic: TopicId, inherited: set[str], names: tuple[str, ...]) -> Iterator[Finding]:
        """Yield the errors that a new topic or consumer causes itself, as findings about the topics ``names``.
        ``inherited`` are the ids of the errors that its cluster or its topic has anyway."""
        judged = self._new.try_judge(topic)
        if isinstance(judged, PlanError):
            yield changed_unjudged_finding(unjudged_topics(str(judged), names, None))
            return
        for finding in _self_caused_errors(judged, Scope.CLIENT if topic.consumer else Scope.TOPIC, inherited):
            yield replace(finding, topics=names)

    def _added_client_findings(self) -> Iterator[Finding]:
        """Yield the errors that newly added clients cause by their own settings. Each client is judged with one topic
        of each group of topics with equal guarantees."""
        new = self._new
        errors_of_topic = functools.cache(new.error_ids)
        for client in new.inventory.clients:
            if client in self._former_clients or client.is_assumed:
                continue
            for group in new.audit.groups:
                topic = next(iter(group.topics), None)
                with contextlib.suppress(PlanError):
                    errors = _self_caused_errors(new.judge(topic, client), Scope.CLIENT, errors_of_topic(topic))
                    yield from (replace(finding, topics=tuple(map(str, group.topics))) for finding in errors)

    def _removed_client_findings(self) -> Iterator[Finding]:
        """Yield a note for each producer and consumer that only the earlier version has."""
        kept = set(self._former_clients.values())
        for client in self._old.inventory.clients:
            if client not in kept and not client.is_assumed:
                place = IN_BASELINE.format(client.part.file.where())
                yield CLIENT_REMOVED.finding(Match(f"the {client.side} is removed", place))


def _topic_traits(topic: TopicId, description: Description) -> Traits:
    """Return what a topic or a consumer is recognized by in another version: its name, its file and its settings."""
    return Traits(
        kind=description.is_assumed,
        name=description.key or (topic.consumer or topic.name,),
        is_named=bool(description.key),
        path=description.part.file.place().name,
        content=settings_set(description.part),
    )


def _client_traits(client: Client) -> Traits:
    """Return the properties by which a client is matched with its earlier version: its side, name, file and settings.
    The names need not be equal, so a renamed client is still recognized by its file."""
    path = client.part.file.place().name
    return Traits(kind=client.side, name=client.name, is_named=False, path=path, content=settings_set(client.part))


def _drop_repeated(findings: Sequence[Finding]) -> list[Finding]:
    """Return each finding once. Of those with the same id, problem and place, the first is kept, at the position of the
    last."""
    distinct = {(finding.kind, finding.problem, finding.where): finding for finding in reversed(findings)}
    return [*reversed(distinct.values())]


def _topic_fingerprint(judged: JudgedTopic) -> object:
    """Return a value that is equal for topics with the same nodes, guarantees and settings. If it is equal for two
    versions of a topic, unchanged clients need not be judged with both."""
    subject = judged.subject
    return (
        subject.shape.cluster,
        judged.measures,
        {(value.key, value.role, value.text) for value in subject.assignments},
    )


def _self_caused_errors(judged: JudgedTopic, scope: Scope, inherited: set[str]) -> Iterator[Finding]:
    """Yield the errors that a topic or a client causes itself, and not its cluster. These are the errors that point at
    one of its own settings (those of ``scope``), and those whose ids are not among the cluster's errors
    ``inherited``."""
    subject = judged.subject
    keys = (key for key in subject.origins if subject.values.declared.scope_of(key) is scope)
    scope_places = {(place.file, place.line or place.key) for key in keys for place in subject.origins[key]}
    for finding in judged.findings:
        location = finding.location
        is_at_own_setting = location is not None and (location.file, location.line or location.key) in scope_places
        if finding.is_error and (is_at_own_setting or finding.kind not in inherited):
            yield finding
