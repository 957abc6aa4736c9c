"""Judges one topic: forecasts each event, and applies the rules to it. Nothing runs."""

import contextlib
import functools
from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

import msgspec

from checkers.loss_bounds import Capacity
from lab.audit.declared_topics import as_declared, of_weak_declaration, with_declared_value, with_other_topics_unjudged
from lab.audit.library_clients import (
    joined,
    of_clients_alone,
    with_equal_ones_joined,
    with_libraries,
    with_library_values,
)
from lab.audit.measures import measures_of
from lab.audit.omission_rules import omission_findings
from lab.audit.result import Judged
from lab.audit.rule_input import Case
from lab.audit.rules.replication import ONE_COPY
from lab.audit.rules.service import QUORUM_RULES
from lab.audit.version_rules import known_defect, open_defects
from lab.errors import PlanError
from lab.events import Event, NotApplicableError, Target, events_of
from lab.events.claimed_advice import promising_advice
from lab.events.consumer_absence import CONSUMER_AWAY
from lab.events.forecasts import forecast_of, with_defects, with_findings
from lab.events.placement import replica_zones
from lab.events.user_topic import Subject, subject_of
from lab.findings.finding import Finding, Where
from lab.findings.forecast import Failure, Forecast
from lab.findings.hazards import limits_of_absence
from lab.findings.omission import Omission, Omitted, Weight, digest_of
from lab.findings.rule import Rule, rules_in
from lab.findings.setup_mistakes import MistakeKind
from lab.plans.plan import Plan
from lab.plans.topology import topology_of
from lab.settings.declared import Scope
from lab.settings.deployment import BROKER
from lab.settings.formats.containers import NOWHERE
from lab.settings.formats.text_files import Place, places_text
from lab.settings.grouping import grouped
from lab.systems.config_parsing.configuration import Configuration
from lab.systems.config_parsing.inventory import Client, Inventory, TopicId
from lab.systems.product import Product
from lab.systems.registry import product_of

CLIENTS_JUDGED_SINGLY: Final = 200
"""Up to so many pairs of a client and a kind of topic, findings have the lines of each client. Beyond, one client
stands for those with equal settings."""


@functools.cache
def common_rules() -> tuple[Rule[Case], ...]:
    """Return the rules that are applied to each topic of every system."""
    return rules_in("lab.audit.rules")


def node_findings(product: Product, inventory: Inventory) -> list[Finding]:
    """Return what the system's own rules find in its single nodes, if the files tell these."""
    unread = (one for one in inventory.omissions if one.kind in (Omitted.FILE, Omitted.NODE) and one.place.path.parts)
    is_incomplete = any(omission.weight is Weight.DECIDING for omission in unread)
    findings = []
    for rule in () if inventory.nodes is None else product.audit_rules():
        for match in rule.check(inventory.nodes):
            if is_incomplete and isinstance(match.place, Where) and match.place.is_unset:
                match = replace(match, problem=f"{match.problem}, as far as the files were read")
            findings.append(rule.finding(match, inventory.paths))
    return findings


@dataclass(slots=True)
class _Forecasts:
    """What follows from one set of claims, whatever their limits are."""

    events: Mapping[str, Event]
    forecasts: Sequence[Forecast]
    advice: dict[str, Mapping[str, str]] = field(default_factory=dict)

    def advise(self, subject: Subject, name: str) -> Mapping[str, str]:
        if name not in self.advice:
            self.advice[name] = promising_advice(subject, self.events[name])
        return self.advice[name]


class Judge:
    """Judges the topics of one configuration, whose plan without faults is ``plan``. Its methods raise PlanError."""

    def __init__(self, configuration: Configuration, plan: Plan) -> None:
        self._configuration, self._plan, self._product = configuration, plan, product_of(plan)
        self._node_findings = node_findings(self._product, configuration.inventory)
        self._forecasts: dict[bytes, _Forecasts] = {}
        self._of_clients: dict[Hashable, tuple[list[Client], list[Judged]]] = {}  # by the settings of the topic
        stated = with_equal_ones_joined([client for client in configuration.inventory.clients if not client.is_assumed])
        refused = _refused_clients(configuration, plan, [client for client in stated if not client.is_in_code])
        self.client_omissions = [*refused.values()]
        self._clients = [client for client in stated if client not in refused]
        self._has_several_clients = len({client.side for client in self._clients}) < len(stated)

    def judge_topic(self, topic: TopicId | None) -> Judged:
        """Judge a topic with each of its clients. The forecast is that of its weakest producer and consumer."""
        inventory = self._configuration.inventory
        if not self._has_several_clients:
            return self.judge_with(topic, self._clients or None)
        alike = inventory.topics.get(topic) if topic else None
        if alike not in self._of_clients:
            self._of_clients[alike] = self._judged_clients(topic)
        weakest, of_each = self._of_clients[alike]
        judged = self.judge_with(topic, weakest)
        findings = {(finding.kind, finding.problem, finding.where): finding for finding in judged.findings}
        omissions = dict.fromkeys(judged.omissions)
        for other in of_each:
            omissions |= dict.fromkeys(other.omissions)
            for finding in other.findings:
                findings.setdefault((finding.kind, finding.problem, finding.where), finding)
        return replace(judged, findings=tuple(findings.values()), omissions=tuple(omissions))

    def _judged_clients(self, topic: TopicId | None) -> tuple[list[Client], list[Judged]]:
        """Return the weakest client of each side, and the topic as it is judged with each client."""
        inventory = self._configuration.inventory
        is_large = len(self._clients) * len({*inventory.topics.values()}) > CLIENTS_JUDGED_SINGLY
        clients = {(client.side, client.signature) if is_large else client: client for client in self._clients[::-1]}
        chosen = {client.side: client for client in clients.values()}
        of_each: list[Judged] = []
        for side in chosen:
            rivals = [client for client in reversed(clients.values()) if client.side == side]
            judged = {client: self.judge_with(topic, [*(chosen | {side: client}).values()]) for client in rivals}
            chosen[side], _ = min(judged.items(), key=lambda pair: _weakness(pair[1]))
            of_each += judged.values()
        return [*chosen.values()], of_each

    def judge_with(self, topic: TopicId | None, clients: Sequence[Client] | None) -> Judged:
        """Judge a topic with these clients, or without any with the assumed ones; with None, with all together. Where
        the files of the nodes differ in a setting, the value counts that promises the least."""
        in_files = None if clients is None else [client for client in clients if not client.is_in_code]
        of_files = subject_of(self._configuration, self._plan, topic, in_files)
        declared = as_declared(of_files) if topic is None or self._configuration.inventory.is_assumed(topic) else None
        subject = with_libraries(declared or of_files, clients or ())
        judged = self._judge_weakest(subject)
        if (completed := with_library_values(subject, clients or ())).laid_over:
            with contextlib.suppress(PlanError):  # such a client cannot be one of this topic
                judged = joined(judged, self._judge_weakest(completed))
        judged = with_other_topics_unjudged(judged) if declared else judged
        return of_clients_alone(judged) if self._configuration.inventory.has_only_clients else judged

    def judge_weak_declarations(self) -> Iterator[Judged]:
        """Judge the topics that source code declares with one copy or in memory, and yield those with a finding."""
        inventory = self._configuration.inventory
        for value in () if inventory.has_only_clients else inventory.weak_topics:
            with contextlib.suppress(PlanError):  # the cluster cannot have such a topic
                subject = with_declared_value(subject_of(self._configuration, self._plan, None, ()), value)
                if (judged := of_weak_declaration(self._judge_weakest(subject), value)).findings:
                    yield judged

    def _judge_weakest(self, subject: Subject) -> Judged:
        judged = self.judge(subject)
        for values in judged.subject.unbuilt.disagreements:
            choices = [self.judge(judged.subject.with_values([value])) for value in values]
            judged = min(choices, key=_weakness)
        return judged

    def judge(self, subject: Subject) -> Judged:
        """Judge a topic of this cluster, which may have changed settings."""
        known = self._forecasts_of(subject)
        counting = [forecast for forecast in known.forecasts if not forecast.gates_only_loss]
        case, sources = (
            Case(subject, counting, functools.partial(known.advise, subject)),
            subject.claims.outlook.sources,
        )
        common = [finding for rule in common_rules() for finding in rule.findings(case, sources=sources)]
        common = _with_lack_of_nodes_as_cause(common)
        omissions = (*_unjudged_settings(subject), *_dropped_settings(subject))
        findings = _joined(self._node_findings, _as_warnings(common, self._product.warning_rules))
        findings += omission_findings(omissions)
        forecasts = _completed(known.forecasts, subject, [finding for finding in findings if finding.harmed_by])
        return Judged(subject, forecasts, tuple(findings), measures_of(subject, known.forecasts), omissions)

    def _forecasts_of(self, subject: Subject) -> _Forecasts:
        if self._configuration.inventory.has_stand_in:
            return _Forecasts({}, ())
        claims = subject.claims
        outlook = msgspec.structs.replace(claims.outlook, hazards=(), capacity=Capacity())
        key = msgspec.json.encode(msgspec.structs.replace(claims, limits=[], outlook=outlook))
        key += msgspec.json.encode((subject.shape.cluster.nodes, subject.shape.cluster.roles, subject.is_spread))
        key += msgspec.json.encode(dumped.shares if (dumped := replica_zones(subject)) else ())
        if key not in self._forecasts:
            events = {event.name: event for event in _possible_events(subject) if event.name != CONSUMER_AWAY.name}
            self._forecasts[key] = _Forecasts(events, [forecast_of(event, claims) for event in events.values()])
        return self._forecasts[key]


def _weakness(judged: Judged) -> tuple[object, ...]:
    """Return the sort key by which the one that promises the least comes first."""
    return judged.rank, [measure.value for measure in judged.measures.values()]


def _refused_clients(configuration: Configuration, plan: Plan, clients: Sequence[Client]) -> dict[Client, Omission]:
    """Return an omission for each client whose settings cannot work with a topic that works without them."""

    def refusal(topic: TopicId | None, chosen: Sequence[Client]) -> str:
        try:
            _ = subject_of(configuration, plan, topic, chosen).claims
        except PlanError as error:
            return str(error)
        return ""

    for topic in _distinct_topics(configuration.inventory) if clients else ():
        if not refusal(topic, ()):
            reasons = {client: refusal(topic, [client]) for client in clients}
            return {client: _client_omission(client, reason) for client, reason in reasons.items() if reason}
    return {}


def _distinct_topics(inventory: Inventory) -> list[TopicId | None]:
    return [*{settings: topic for topic, settings in inventory.topics.items()}.values()] or [None]


def _client_omission(client: Client, reason: str) -> Omission:
    digest = digest_of(*sorted(f"{name}={entry.value}" for name, entry in client.part.entries.items()))
    what = f"the settings of this {client.side} cannot work: {reason}"
    return Omission(Omitted.FILE, client.part.file.place(), what, Weight.DECIDING, "correct them", digest=digest)


def _as_warnings(findings: Sequence[Finding], rules: Collection[str]) -> list[Finding]:
    return [replace(finding, is_error=False) if finding.rule in rules else finding for finding in findings]


def _with_lack_of_nodes_as_cause(findings: Sequence[Finding]) -> list[Finding]:
    """Give the findings about copies and quorums the cause and the fix of too few nodes, if the cluster has that."""
    lack = next((finding for finding in findings if finding.rule == MistakeKind.TOO_FEW_NODES), None)
    following = {MistakeKind.TOO_FEW_NODES, *(rule.id for rule in QUORUM_RULES.values())}
    return [
        replace(finding, cause=ONE_COPY, change=lack.change, fixes=())
        if lack and finding.role == BROKER and (finding.rule in following or finding.cause == ONE_COPY)
        else finding
        for finding in findings
    ]


def _joined(of_nodes: Sequence[Finding], common: Sequence[Finding]) -> list[Finding]:
    """Return the findings of the system's own rules, and the common ones that none of them replaces. A finding gets the
    fixes and the event of the one that it replaces, since only the claims know these."""
    by_cause = {(finding.rule, finding.role): finding for finding in reversed(common)}
    completed = []
    for finding in of_nodes:
        replaced = by_cause.get((finding.replaces, finding.role))
        completed.append(replace(finding, fixes=replaced.fixes, event=replaced.event) if replaced else finding)
    covered = {(finding.replaces, finding.role) for finding in of_nodes}
    return completed + [finding for finding in common if (finding.rule, finding.role) not in covered]


def _unjudged_settings(subject: Subject) -> Iterator[Omission]:
    """Yield the settings that may decide a loss, and whose effect the claims do not know."""
    for value in subject.unbuilt.unjudged:
        path = subject.configuration.inventory.paths.get(value.origin.file, NOWHERE.path)
        is_of_client = subject.values.declared.scope_of(value.key) is Scope.CLIENT
        yield Omission(
            Omitted.SETTING,
            Place(value.origin.file, path, value.origin.line, value.key),
            f"the lab leaves out {value.key}, which may decide a loss",
            Weight.DECIDING,
            digest=digest_of(value.key, value.text),
            harmed_by=(frozenset({Failure.CONSUMER_DOWN} if is_of_client else ()),),
        )


def _dropped_settings(subject: Subject) -> Iterator[Omission]:
    """Yield one omission for the settings that are left out for each reason."""
    for reason, settings in grouped(subject.unbuilt.dropped, lambda setting: setting.reason).items():
        what = f"the lab leaves out {places_text(setting.key for setting in settings)} ({reason})"
        digest = digest_of(*sorted({f"{setting.key} {setting.digest}" for setting in settings}))
        yield Omission(Omitted.SETTING, settings[0].place, what, Weight.MINOR, digest=digest)


def _possible_events(subject: Subject) -> Iterator[Event]:
    """Yield the events that can happen to a cluster, including those that the lab cannot do to it."""
    target = Target(subject.claims, topology_of(subject.plan), subject.plan.load.route_poll.s)
    for event in events_of(target, subject=subject):
        with contextlib.suppress(NotApplicableError):
            with contextlib.suppress(PlanError):
                event.steps(target)
            yield event


def _completed(of_claims: Sequence[Forecast], subject: Subject, harming: Sequence[Finding]) -> tuple[Forecast, ...]:
    """Return the forecasts of the claims with that of the limits, and with their conditions, findings and defects."""
    if not of_claims:
        return ()
    of_limits = [forecast_of(CONSUMER_AWAY, subject.claims)] if limits_of_absence(subject.claims) else []
    defects = {f"{known_defect.id}-{name}": exposure.loss for name, exposure in open_defects(subject).items()}
    conditional = _with_conditions([*of_claims, *of_limits], subject)
    return tuple(with_defects(with_findings(forecast, harming), defects) for forecast in conditional)


def _with_conditions(forecasts: Sequence[Forecast], subject: Subject) -> Iterator[Forecast]:
    outlook = subject.claims.outlook
    of_brokers, of_consumers = (
        tuple(subject.shown(key) for key in keys if subject.is_uncertain(key))
        for keys in (outlook.rests_on, outlook.consumers_rest_on)
    )
    for forecast in forecasts:
        conditions = of_consumers if Failure.CONSUMER_DOWN in forecast.failures else of_brokers
        yield replace(forecast, conditions=conditions) if conditions and forecast.failures else forecast
