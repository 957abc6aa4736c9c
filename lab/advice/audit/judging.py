"""Audits one topic: predicts the outcome of each failure scenario from its settings, and applies the rules.

Nothing runs.
"""

import contextlib
import functools
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

import msgspec

from checkers.declarations.loss_bounds import Capacity
from lab.advice.advisors import Advisor, advisor_of
from lab.advice.audit.declared_topics import (
    apply_declared_value,
    keep_declaration_findings,
    note_other_topics_unjudged,
    topic_declared_in_code,
)
from lab.advice.audit.library_clients import (
    apply_library_values,
    attach_libraries,
    keep_client_findings,
    merge_equal_clients,
    merge_library_result,
)
from lab.advice.audit.measures import compute_measures
from lab.advice.audit.result import JudgedTopic
from lab.advice.audit.rule_input import RuleInput
from lab.advice.audit.rules.replication import ONE_COPY, early_acknowledgement
from lab.advice.audit.rules.service import QUORUM_RULES
from lab.advice.audit.unjudged_rules import unjudged_findings
from lab.advice.audit.version_rules import known_defect, open_defects
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.config_parsing.inventory import Client, Inventory, TopicId
from lab.advice.config_parsing.ledger import unjudged_items_of
from lab.advice.events.catalogue import events_of
from lab.advice.events.claimed_advice import promising_advice
from lab.advice.events.consumer_absence import CONSUMER_AWAY
from lab.advice.events.event import Event
from lab.advice.events.forecasts import forecast_of, with_defects, with_findings
from lab.advice.events.placement import replica_zones
from lab.advice.events.user_topic import Subject, subject_of
from lab.advice.findings.finding import Finding, Severity, Where
from lab.advice.findings.forecast import Failure, Forecast, Loss
from lab.advice.findings.hazards import limits_of_absence
from lab.advice.findings.rule import Rule, rules_in
from lab.advice.findings.setup_mistakes import MistakeKind
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.apps.fault_steps.target import NotApplicableError, Target
from lab.errors import PlanError
from lab.plan.plan import Plan
from lab.plan.settings.deployment import BROKER
from lab.plan.topology import topology_of

CLIENTS_JUDGED_SINGLY: Final = 200
"""Up to so many pairs of a client and a kind of topic, each client is judged with its own lines. Beyond that, one
represents all with equal settings."""


@functools.cache
def common_rules() -> tuple[Rule[RuleInput], ...]:
    """Return the rules that are applied to each topic of every system."""
    return rules_in("lab.advice.audit.rules")


def node_findings(advisor: Advisor, inventory: Inventory) -> list[Finding]:
    """Return the findings of the rules that only this broker product has, which check each node's settings. The list is
    empty if the files do not describe single nodes.

    A finding that something is missing gets a caveat if an unread file or node might have it.
    """
    if inventory.nodes is None:
        return []
    is_incomplete = any(
        unjudged_item.kind in (UnjudgedKind.FILE, UnjudgedKind.NODE)
        and unjudged_item.place.path.parts
        and unjudged_item.relevance is Relevance.DECIDING
        for unjudged_item in inventory.unjudged_items
    )
    findings = []
    for rule in advisor.audit_rules():
        for match in rule.check(inventory.nodes):
            if is_incomplete and isinstance(match.place, Where) and match.place.is_unset:
                match = replace(match, problem=f"{match.problem}, as far as the files were read")
            findings.append(rule.finding(match, inventory.paths))
    return findings


@dataclass(slots=True)
class _Forecasts:
    """The forecasts and the advice that topics share if their claims differ only in limits such as retention."""

    events: Mapping[str, Event]
    forecasts: Sequence[Forecast]
    advice: dict[str, Mapping[str, str]] = field(default_factory=dict)

    def advise(self, subject: Subject, event_name: str) -> Mapping[str, str]:
        """Return the fewest changes of settings or topology with which the topic is guaranteed to survive a failure
        event. The answer is cached."""
        if event_name not in self.advice:
            self.advice[event_name] = promising_advice(subject, self.events[event_name])
        return self.advice[event_name]


class Judge:
    """Judges the topics of one configuration, whose plan without faults is ``plan``. Its methods raise PlanError."""

    def __init__(self, configuration: Configuration, plan: Plan) -> None:
        """Check the single nodes once for all topics, and set aside the clients whose settings cannot work."""
        self._configuration = configuration
        self._plan = plan
        self._advisor = advisor_of(plan)
        self._node_findings = node_findings(self._advisor, configuration.inventory)
        self._forecasts: dict[bytes, _Forecasts] = {}
        self._client_results: dict[Hashable, tuple[list[Client], list[JudgedTopic]]] = {}  # by the topic's settings
        stated = merge_equal_clients([client for client in configuration.inventory.clients if not client.is_assumed])
        refused = _refused_clients(configuration, plan, [client for client in stated if not client.is_in_code])
        self.unjudged_clients = [*refused.values()]
        self._clients = [client for client in stated if client not in refused]
        self._has_several_clients = len({client.side for client in self._clients}) < len(stated)

    def judge_topic(self, topic: TopicId | None) -> JudgedTopic:
        """Judge a topic (None for one with the default settings) with each of its clients. The result has the findings
        of all clients, and the losses predicted for the least safe producer and consumer."""
        if not self._has_several_clients:
            return self.judge_with_clients(topic, self._clients or None)
        settings = self._configuration.inventory.topics.get(topic) if topic else None
        if settings not in self._client_results:
            self._client_results[settings] = self._judge_each_client(topic)
        weakest_clients, client_results = self._client_results[settings]
        judged = self.judge_with_clients(topic, weakest_clients)
        findings = {(finding.kind, finding.problem, finding.where): finding for finding in judged.findings}
        unjudged_items = dict.fromkeys(judged.unjudged_items)
        for result in client_results:
            unjudged_items |= dict.fromkeys(result.unjudged_items)
            for finding in result.findings:
                findings.setdefault((finding.kind, finding.problem, finding.where), finding)
        return replace(judged, findings=tuple(findings.values()), unjudged_items=tuple(unjudged_items))

    def _judge_each_client(self, topic: TopicId | None) -> tuple[list[Client], list[JudgedTopic]]:
        """Judge a topic once with each client. Return the least safe producer and consumer, and the results for all
        clients."""
        topic_kinds = len({*self._configuration.inventory.topics.values()})
        is_large = len(self._clients) * topic_kinds > CLIENTS_JUDGED_SINGLY
        # Reversed, so that the first of the clients with one key replaces the later ones.
        distinct = {(client.side, client.signature) if is_large else client: client for client in self._clients[::-1]}
        weakest = {client.side: client for client in distinct.values()}
        all_results: list[JudgedTopic] = []
        for side in weakest:
            candidates = [client for client in reversed(distinct.values()) if client.side == side]
            results = {
                client: self.judge_with_clients(topic, [*(weakest | {side: client}).values()]) for client in candidates
            }
            weakest[side], _ = min(results.items(), key=lambda pair: _weakest_first(pair[1]))
            all_results += results.values()
        return [*weakest.values()], all_results

    def judge_with_clients(self, topic: TopicId | None, clients: Sequence[Client] | None) -> JudgedTopic:
        """Return the findings and predicted losses of a topic with these clients. It is judged first with the values in
        the configuration files, and then with those from the clients' libraries and source code.

        An empty ``clients`` means the lab's default clients, and None all clients together. Where the nodes' files
        differ in a setting, the least safe value counts.
        """
        inventory = self._configuration.inventory
        file_clients = None if clients is None else [client for client in clients if not client.is_in_code]
        file_subject = subject_of(self._configuration, self._plan, topic, file_clients)
        is_assumed = topic is None or inventory.is_assumed(topic)
        declared = topic_declared_in_code(file_subject) if is_assumed else None
        subject = attach_libraries(declared or file_subject, clients or ())
        judged = self._judge_weakest_nodes(subject)
        library_subject = apply_library_values(subject, clients or ())
        if library_subject.library_values:
            with contextlib.suppress(PlanError):  # such a client cannot be one of this topic
                judged = merge_library_result(judged, self._judge_weakest_nodes(library_subject))
        if declared:
            judged = note_other_topics_unjudged(judged)
        return keep_client_findings(judged) if inventory.has_only_clients else judged

    def judge_weak_declarations(self) -> Iterator[JudgedTopic]:
        """Judge the topics that source code declares with one copy or in memory, and yield those with a finding."""
        inventory = self._configuration.inventory
        if inventory.has_only_clients:
            return
        for value in inventory.weak_topics:
            with contextlib.suppress(PlanError):  # the cluster cannot have such a topic
                subject = apply_declared_value(subject_of(self._configuration, self._plan, None, ()), value)
                judged = keep_declaration_findings(self._judge_weakest_nodes(subject), value)
                if judged.findings:
                    yield judged

    def _judge_weakest_nodes(self, subject: Subject) -> JudgedTopic:
        """Judge a topic. For each setting in which the nodes' files differ, try all values and keep the weakest."""
        judged = self.judge(subject)
        for values in judged.subject.unbuilt.disagreements:
            results = [self.judge(judged.subject.with_values([value])) for value in values]
            judged = min(results, key=_weakest_first)
        return judged

    def judge(self, subject: Subject) -> JudgedTopic:
        """Return the predicted losses, the findings and the guarantees of one topic of this cluster, with exactly the
        settings of ``subject``. These may differ from the files, as when a fix is tried."""
        shared = self._shared_forecasts(subject)
        counting = [forecast for forecast in shared.forecasts if not forecast.gates_only_loss]
        rule_input = RuleInput(subject, counting, functools.partial(shared.advise, subject))
        sources = subject.claims.outlook.sources
        common = [finding for rule in common_rules() for finding in rule.findings(rule_input, sources=sources)]
        common = _attribute_to_missing_nodes(common)
        misread = {str(line.place) for line in self._configuration.inventory.misread_lines}  # they have findings
        unjudged_items = tuple(
            unjudged_items_of([one for one in subject.unbuilt.unjudged if str(one.place) not in misread])
        )
        findings = [*_combine_findings(self._node_findings, common, subject), *unjudged_findings(unjudged_items)]
        return JudgedTopic(
            subject=subject,
            forecasts=_complete_forecasts(shared.forecasts, subject, findings),
            findings=tuple(findings),
            measures=compute_measures(subject, shared.forecasts),
            unjudged_items=unjudged_items,
        )

    def _shared_forecasts(self, subject: Subject) -> _Forecasts:
        """Return the predicted outcome of each possible failure event for a topic, from a cache that similar topics
        share. The result is empty if the lab cannot build the cluster's topology.

        The event in which consumers stay away is left out: it depends on limits such as retention, in which similar
        topics may differ.
        """
        if self._configuration.inventory.has_stand_in:
            return _Forecasts({}, ())
        key = _forecast_cache_key(subject)
        if key not in self._forecasts:
            events = {event.name: event for event in _possible_events(subject) if event.name != CONSUMER_AWAY.name}
            forecasts = [forecast_of(event, subject.claims) for event in events.values()]
            self._forecasts[key] = _Forecasts(events, forecasts)
        return self._forecasts[key]


def _forecast_cache_key(subject: Subject) -> bytes:
    """Return a key that is equal for topics whose failures have the same predicted outcomes. It covers their guarantees
    (without limits such as retention), their nodes, and the zones of their replicas."""
    outlook = msgspec.structs.replace(subject.claims.outlook, hazards=(), capacity=Capacity())
    claims = msgspec.structs.replace(subject.claims, limits=[], outlook=outlook)
    cluster = subject.shape.cluster
    zones = replica_zones(subject)
    return msgspec.json.encode((claims, cluster.nodes, cluster.roles, subject.is_spread, zones.shares if zones else ()))


def _weakest_first(judged: JudgedTopic) -> tuple[object, ...]:
    """Return the sort key that puts the result with the weakest guarantees first."""
    return judged.rank, [measure.value for measure in judged.measures.values()]


def _refused_clients(configuration: Configuration, plan: Plan, clients: Sequence[Client]) -> dict[Client, UnjudgedItem]:
    """Return each client whose settings cannot work, with the record that it was not judged and why. The clients are
    tried with the first topic that works without them, so that a faulty topic is not blamed on them."""

    def refusal_reason(topic: TopicId | None, tried_clients: Sequence[Client]) -> str:
        """Return why a topic cannot work with these clients; empty if it can."""
        try:
            _ = subject_of(configuration, plan, topic, tried_clients).claims
        except PlanError as error:
            return str(error)
        return ""

    if not clients:
        return {}
    for topic in _distinct_topics(configuration.inventory):
        if not refusal_reason(topic, ()):
            reasons = {client: refusal_reason(topic, [client]) for client in clients}
            return {client: _unjudged_client(client, reason) for client, reason in reasons.items() if reason}
    return {}


def _distinct_topics(inventory: Inventory) -> list[TopicId | None]:
    """Return one topic for each distinct set of settings. Without topics, None stands for one with the defaults."""
    return [*{settings: topic for topic, settings in inventory.topics.items()}.values()] or [None]


def _unjudged_client(client: Client, reason: str) -> UnjudgedItem:
    """Return the unjudged item which says that a client was not judged, since its settings cannot work."""
    digest = digest_of(*sorted(f"{name}={entry.value}" for name, entry in client.part.entries.items()))
    what = f"the settings of this {client.side} cannot work: {reason}"
    return UnjudgedItem(
        UnjudgedKind.FILE, client.part.file.place(), what, Relevance.DECIDING, "correct them", digest=digest
    )


def _attribute_to_missing_nodes(findings: Sequence[Finding]) -> list[Finding]:
    """Return the findings, with those about copies and quorums attributed to a lack of nodes if one finding reports
    that lack. They then share its fix and one cause, so that the output shows them as one entry."""
    too_few = next((finding for finding in findings if finding.rule == MistakeKind.TOO_FEW_NODES), None)
    if too_few is None:
        return [*findings]
    affected_rules = {MistakeKind.TOO_FEW_NODES, *(rule.id for rule in QUORUM_RULES.values())}
    attributed = []
    for finding in findings:
        is_consequence = finding.role == BROKER and (finding.rule in affected_rules or finding.cause == ONE_COPY)
        attributed.append(
            replace(finding, cause=ONE_COPY, change=too_few.change, fixes=()) if is_consequence else finding
        )
    return attributed


def _combine_findings(specific: Sequence[Finding], common: Sequence[Finding], subject: Subject) -> list[Finding]:
    """Return the findings of the broker product's own rules (``specific``), and those of the rules for all products
    (``common``) that no specific finding replaces.

    A specific finding keeps the fixes that its text names, with their places in the files of ``subject``. It takes over
    the failure event of the finding that it replaces, and without fixes of its own also the fixes.
    """
    by_rule_and_role = {(finding.rule, finding.role): finding for finding in reversed(common)}
    completed = []
    for finding in specific:
        replaced = by_rule_and_role.get((finding.replaces, finding.role))
        fixes = subject.fixes({fix.setting: fix.value for fix in finding.fixes})
        if replaced:
            finding, fixes = replace(finding, event=replaced.event), fixes or replaced.fixes
        completed.append(replace(finding, fixes=fixes))
    covered = {(finding.replaces, finding.role) for finding in specific}
    return completed + [finding for finding in common if (finding.rule, finding.role) not in covered]


def _possible_events(subject: Subject) -> Iterator[Event]:
    """Yield the failure events, such as kill-leader, that can happen to a cluster. An event that the lab cannot carry
    out (PlanError) is included, since it can still happen in production."""
    target = Target(subject.claims, topology_of(subject.plan), subject.plan.load.route_poll.s)
    for event in events_of(target, subject=subject):
        with contextlib.suppress(NotApplicableError):
            with contextlib.suppress(PlanError):
                event.steps(target)
            yield event


def _complete_forecasts(
    shared: Sequence[Forecast], subject: Subject, findings: Sequence[Finding]
) -> tuple[Forecast, ...]:
    """Return the predicted outcome of each failure event for one topic; empty without ``shared`` ones.

    ``shared`` are the predictions that it shares with similar topics. One for absent consumers is added if the topic
    has limits such as retention. Each prediction gets the assumed values, the ``findings`` and the known
    defects that concern its event.
    """
    if not shared:
        return ()
    forecasts = [*shared]
    if limits_of_absence(subject.claims):
        forecasts.append(forecast_of(CONSUMER_AWAY, subject.claims))
    defects = {f"{known_defect.id}-{name}": exposure.loss for name, exposure in open_defects(subject).items()}
    harming = [finding for finding in findings if finding.harmed_by]
    completed = (
        with_defects(with_findings(forecast, harming), defects) for forecast in _add_conditions(forecasts, subject)
    )
    if any(finding.rule == early_acknowledgement.id and not finding.is_error for finding in findings):
        return tuple(_with_assumed_consumer(forecast, harming) for forecast in completed)
    return tuple(completed)


def _with_assumed_consumer(forecast: Forecast, findings: Sequence[Finding]) -> Forecast:
    """Return the forecast for a topic whose consumer acknowledges early only by the lab's assumption. What such a
    consumer holds when it fails says nothing about the user's."""
    harming = (finding for finding in findings if finding.harms(forecast.failures))
    has_other_cause = forecast.defects or any(finding.severity is not Severity.OUTAGE for finding in harming)
    is_held = Failure.CONSUMER_DOWN in forecast.failures and forecast.loss is Loss.BOUNDED
    return replace(forecast, assumes_consumer=is_held and not has_other_cause)


def _add_conditions(forecasts: Sequence[Forecast], subject: Subject) -> Iterator[Forecast]:
    """Yield each predicted outcome with the assumed values that it depends on, such as acks=1, as its `conditions`.
    These are the consumers' settings if a consumer fails in the event, and else the brokers' settings."""
    outlook = subject.claims.outlook
    broker_values = tuple(subject.shown(key) for key in outlook.rests_on if subject.is_uncertain(key))
    consumer_values = tuple(subject.shown(key) for key in outlook.consumers_rest_on if subject.is_uncertain(key))
    for forecast in forecasts:
        conditions = consumer_values if Failure.CONSUMER_DOWN in forecast.failures else broker_values
        yield replace(forecast, conditions=conditions) if conditions and forecast.failures else forecast
