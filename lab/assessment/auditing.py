"""Audits a configuration: forecasts each event for each topic, and applies the rules of `lab.audit`. Nothing runs."""

import contextlib
import textwrap
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Final

import msgspec

from checkers.explanation.formatting import listed
from checkers.report.passwords import masked_command
from lab.assessment.result import Exposure
from lab.audit.claim_findings import claim_findings
from lab.audit.deployment_findings import at_places, deployment_findings
from lab.audit.hazard_findings import hazard_findings, limits_of_absence
from lab.audit.measures import measures_of
from lab.audit.node_findings import OF_CLAIMS, joined, node_findings
from lab.audit.report import opening_lines
from lab.audit.result import Audit, Group, Judged, merged
from lab.audit.rules import KNOWN_DEFECT, NOT_AUDITED, RULES, finding
from lab.errors import PlanError, SetupError
from lab.events import Event, NotApplicableError, Target, events_of
from lab.events.claimed_advice import promising_advice
from lab.events.consumer_absence import CONSUMER_AWAY
from lab.events.exposures import exposures_of
from lab.events.forecasts import forecast_of, with_defects, with_findings
from lab.events.subject import Subject, subject_of
from lab.findings.finding import Finding, Severity
from lab.findings.forecast import Failure, Forecast
from lab.plans.mistakes import Source
from lab.plans.plan import Plan
from lab.plans.plan_from_tables import plan_from_tables
from lab.plans.topology import topology_of
from lab.settings.assignments import Layer, assignments_in
from lab.sources.reading import configuration_of
from lab.systems.configuration import Configuration
from lab.systems.inventory import TopicId
from lab.systems.registry import product_of
from lab.systems.rocketmq.deployment.cluster import Cluster

READ_SINGLY: Final = 100
"""Up to so many topics, findings have the lines of each. Beyond, one topic stands for those with equal settings."""


def audit_of(
    configuration: Configuration,
    *,
    arguments: Sequence[str] = (),
    plan: Plan | None = None,
    of_nodes: Sequence[Finding] | None = None,
) -> Audit:
    """Return the audit of all topics. Raises PlanError if none can be judged.

    With the ``arguments`` by which `lab assess` reads the same cluster, findings get their commands. A compose file
    that was started has its ``plan``. The findings ``of_nodes`` decide whether there is any error, as they did
    for RocketMQ in earlier releases.
    """
    auditor, inventory = _Auditor(configuration, plan, of_nodes), configuration.inventory
    findings: list[Finding] = []
    alike: dict[Hashable, tuple[Judged, list[TopicId]]] = {}
    for topics in _with_equal_settings(inventory.topics):
        names, first = tuple(map(str, topics)), next(iter(topics), None)
        try:
            judged = auditor.judge_topic(first)
        except PlanError as error:
            findings.append(_not_audited(str(error), names))
            continue
        findings += (
            replace(one, topics=names, command=_command(one, judged, first, arguments)) for one in judged.findings
        )
        promised = tuple((title, measure.value) for title, measure in judged.measures.items())
        alike.setdefault((promised, judged.rank), (judged, []))[1].extend(topics)
    if not alike:
        raise PlanError("\n".join(dict.fromkeys(one.problem for one in findings[:READ_SINGLY])))
    groups = sorted(
        (Group(tuple(topics), judged) for judged, topics in alike.values()), key=lambda one: one.judged.rank
    )
    product, shape = product_of(auditor.plan), auditor.plan
    system, version = Path(shape.cluster.system).name, product.version(shape)
    return Audit(
        merged([*findings, *_known_defects(groups)]),
        tuple(groups),
        (f"{' '.join(filter(None, (system, version)))}: {topology_of(shape).size_text()}",),
        system,
        version,
        inventory.noun,
        configuration.files,
        [*configuration.topic_lines, *configuration.conditions, *configuration.without_effect],
        judge=auditor.judge,
        judge_topic=auditor.judge_topic,
    )


def opening_text(configuration: Configuration, width: int = 80) -> str:
    """Return the findings and the forecast with which `lab assess` begins. It is empty if only a start tells the
    cluster, or if its settings cannot work, which the checks of its plans then report."""
    try:
        configuration = as_files(configuration)
        of_topic = [textwrap.fill(line, width) for line in configuration.topic_lines]
        return "\n".join([*of_topic, *opening_lines(audit_of(configuration), configuration.inventory.tried, width)])
    except (PlanError, SetupError):
        return ""


def as_files(configuration: Configuration) -> Configuration:
    """Return a compose file whose containers run as its text describes it, and any other configuration as it is. Raises
    PlanError if only a start tells its brokers."""
    plan, _ = plan_from_tables(configuration.tables)
    if product_of(plan).survey is None:
        return configuration
    settings = [f"{one.key}={one.text}" for one in assignments_in(configuration.tables)]
    return configuration_of(Path(plan.cluster.system), settings=settings, with_server=False)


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


class _Auditor:
    """Judges the topics of one configuration. Raises PlanError."""

    def __init__(self, configuration: Configuration, plan: Plan | None, of_nodes: Sequence[Finding] | None) -> None:
        self.plan = plan or _plan_of(configuration)
        self._configuration = configuration
        self._only_nodes_count = of_nodes is not None and not of_nodes
        self._of_nodes = _findings_of_nodes(configuration) if of_nodes is None else of_nodes
        self._forecasts: dict[bytes, _Forecasts] = {}

    def judge_topic(self, topic: TopicId | None) -> Judged:
        """Where the files of the nodes differ in a setting, the value counts that promises the least."""
        judged = self.judge(subject_of(self._configuration, self.plan, topic))
        for values in judged.subject.unbuilt.disagreements:
            choices = [self.judge(judged.subject.with_values([value])) for value in values]
            judged = min(choices, key=lambda one: (one.rank, [measure.value for measure in one.measures.values()]))
        return judged

    def judge(self, subject: Subject) -> Judged:
        known = self._forecasts_of(subject)
        common = [
            *deployment_findings(subject),
            *hazard_findings(subject),
            *claim_findings(subject, known.forecasts, partial(known.advise, subject)),
        ]
        findings = joined(self._of_nodes, common, only_own_count=self._only_nodes_count)
        harming = [one for one in findings if one.harmed_by]
        of_limits = [forecast_of(CONSUMER_AWAY, subject.claims)] if limits_of_absence(subject.claims) else []
        conditional = _with_conditions([*known.forecasts, *of_limits], subject)
        defects = {kind: exposure.loss for kind, exposure in _open_defects(subject).items()}
        forecasts = tuple(with_defects(with_findings(one, harming), defects) for one in conditional)
        return Judged(subject, forecasts, tuple(findings), measures_of(subject, known.forecasts))

    def _forecasts_of(self, subject: Subject) -> _Forecasts:
        claims = subject.claims
        outlook = msgspec.structs.replace(claims.outlook, hazards=())
        key = msgspec.json.encode(msgspec.structs.replace(claims, limits=[], outlook=outlook))
        key += msgspec.json.encode((subject.shape.cluster.nodes, subject.shape.cluster.roles, subject.is_spread))
        if key not in self._forecasts:
            events = {event.name: event for event in _possible_events(subject) if event.name != CONSUMER_AWAY.name}
            self._forecasts[key] = _Forecasts(events, [forecast_of(event, claims) for event in events.values()])
        return self._forecasts[key]


def _plan_of(configuration: Configuration) -> Plan:
    plan, _ = plan_from_tables(configuration.tables)
    product = product_of(plan)
    if product.survey is not None:
        raise PlanError(f"only a start tells the brokers of {configuration.name}; `lab assess` starts its containers")
    return product.with_needs(plan) if product.reader() else product.with_roles(plan, Source(configuration.name))


def _findings_of_nodes(configuration: Configuration) -> list[Finding]:
    """They follow from the files alone, so the claims take their place where --set may have changed the promise."""
    inventory = configuration.inventory
    if not isinstance(inventory.nodes, Cluster):
        return []
    is_overruled = any(origin.layer is Layer.OPTION for origin in configuration.value_origins.values())
    found = node_findings(inventory.nodes, inventory.paths.get, inventory.unwrapped)
    return [one for one in found if not (is_overruled and one.kind in OF_CLAIMS)]


def _with_equal_settings(topics: Mapping[TopicId, Hashable]) -> list[list[TopicId]]:
    alike: dict[Hashable, list[TopicId]] = {}
    for topic, settings in topics.items():
        alike.setdefault(settings if len(topics) > READ_SINGLY else topic, []).append(topic)
    return [*alike.values()] or [[]]


def _possible_events(subject: Subject) -> Iterator[Event]:
    """Yield the events that can happen to a cluster, including those that the lab cannot do to it."""
    target = Target(subject.claims, topology_of(subject.plan), subject.plan.load.route_poll.s)
    for event in events_of(target, subject=subject):
        with contextlib.suppress(NotApplicableError):
            with contextlib.suppress(PlanError):
                event.steps(target)
            yield event


def _with_conditions(forecasts: Sequence[Forecast], subject: Subject) -> Iterator[Forecast]:
    outlook = subject.claims.outlook
    of_brokers, of_consumers = (
        tuple(subject.shown(key) for key in keys if subject.is_uncertain(key))
        for keys in (outlook.rests_on, outlook.consumers_rest_on)
    )
    for forecast in forecasts:
        conditions = of_consumers if Failure.CONSUMER_DOWN in forecast.failures else of_brokers
        yield replace(forecast, conditions=conditions) if conditions and forecast.failures else forecast


def _command(found: Finding, judged: Judged, topic: TopicId | None, arguments: Sequence[str]) -> str:
    """Return the command that shows a finding; nothing if the lab cannot build what has it."""
    unbuilt, inventory = judged.subject.unbuilt, judged.subject.configuration.inventory
    if not (found.event and arguments and unbuilt.is_buildable) or unbuilt.disagreements:
        return found.command
    if topic and (inventory.tried is None or (topic.consumer and topic != inventory.tried)):
        return found.command
    choice = ["--topic", topic.name] if topic else []
    return masked_command(["lab", "assess", *arguments, *choice, "--only", found.event, "--no-advice"])


def _not_audited(problem: str, topics: tuple[str, ...]) -> Finding:
    rule = RULES[NOT_AUDITED]
    return Finding(NOT_AUDITED, Severity.DOUBT, problem, "".join(topics[:1]), rule.cost, rule.change, topics=topics)


def _open_defects(subject: Subject) -> dict[str, Exposure]:
    """Return the defects that this version may have and that no setting remedies, by the ids of their findings."""
    defects: dict[str, Exposure] = {}
    for exposure in exposures_of(subject, {}):
        plan_name = exposure.loss.run.split()[0].rpartition("/")[2]
        if not exposure.loss.affects.is_by_design and not exposure.is_remedied:
            defects.setdefault(f"{KNOWN_DEFECT}-{plan_name}", exposure)
    return defects


def _known_defects(groups: Sequence[Group]) -> Iterator[Finding]:
    """Yield the defects that this version may have. One that no version is known to be free of is only a fact."""
    subject = groups[0].judged.subject
    for kind, exposure in _open_defects(subject).items():
        loss = exposure.loss
        severity = Severity.RISK if loss.affects.first or loss.affects.last else Severity.FACT
        problem = f"this version may have a loss that was seen in {listed(loss.seen_in)}"
        what = loss.what.rstrip(".")
        remedy = exposure.remedies[0].settings if exposure.remedies else {}
        found = finding(subject, KNOWN_DEFECT, severity, problem, remedy=remedy, amount=what)
        change = " or ".join(listed(one.phrases()) for one in exposure.remedies) or loss.procedure or found.change
        source = loss.source or f"reproduced by the lab in {listed(loss.seen_in)}"
        found = replace(found, kind=kind, change=change, command=f"lab run {loss.run}", source=source)
        version = subject.configuration.deployment.version
        yield at_places(found, [version.place]) if version else replace(found, place="the version")
