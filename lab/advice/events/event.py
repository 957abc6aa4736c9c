"""The type `Event`: one failure scenario of `lab assess`, with its faults, its load, its checks and its help text."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import Any

from checkers.declarations.claims import Claims
from checkers.declarations.remedy import SPREAD, Remedy
from lab.advice.events.evidence import Proof
from lab.advice.events.notes import Notes
from lab.advice.events.promises import Promised, PromiseRule
from lab.advice.events.user_topic import Subject
from lab.advice.findings.forecast import Failure, Forecast, Scope, scope_of
from lab.apps.fault_steps.faults import Step, with_operator
from lab.apps.fault_steps.program_steps import adapted_steps, consumer_stops
from lab.apps.fault_steps.target import Target
from lab.plan.schedules.tolerated_faults import with_promotion


class Operator(Enum):
    """What the lab does during an event, in a cluster in which no node takes over by itself."""

    WAITS = auto()
    PROMOTES = auto()  # a follower, during the fault with the id `LEADER`


class Victim(Enum):
    """What an event hits, as far as its load and its downtime depend on that."""

    PART_OF_CLUSTER = auto()
    ALL_BROKERS = auto()  # so no cluster can serve before the healing
    CONSUMER = auto()  # so the messages at risk are those that it holds, and the drain waits for their redelivery
    ONE_OF_CONSUMERS = auto()  # the same, but another one takes over

    @property
    def is_consumer(self) -> bool:
        """Whether a consumer is hit, and no node."""
        return self in (Victim.CONSUMER, Victim.ONE_OF_CONSUMERS)


@dataclass(frozen=True, slots=True, kw_only=True)
class Event:
    """One row of the table."""

    name: str  # as --only and --accept take it
    title: str  # of its row; it must also read well after "when"
    help: str  # what happens, for --help and the manual
    details: str = ""  # how the lab carries it out; each paragraph is a row in docs/reference/events.md
    faults: Callable[[Target], Sequence[Step]]
    promise: PromiseRule
    evidence: tuple[Proof, ...]
    operator: Operator
    failures: tuple[Failure, ...] = ()  # for its forecast, and for the findings that contradict its promise
    role: str = ""  # of the node that fails, if that is no broker
    victim: Victim = Victim.PART_OF_CLUSTER
    preparations: tuple[str, ...] = ()  # the ids of faults that only prepare the main one
    load: Mapping[str, Any] = field(default_factory=dict)  # keys that overrule the common load
    load_for: Callable[[Target], Mapping[str, Any]] = lambda _: {}  # further ones, which depend on the cluster
    least_load: Mapping[str, int] = field(default_factory=dict)  # keys that overrule only lower values
    least_group_rate: int = 0  # sends a second, to each group of brokers
    may_hang_leader: bool = False  # for good, while it reports being ready; the drain then gives up sooner
    notes: Notes | None = None
    may_share_cluster: bool = False  # it needs no load of its own, and cluster and clients are soon as before
    awaits_checkpoint: bool = False  # before its first fault, if the brokers write one at least once a minute
    ages_log: bool = False  # before its first fault, until every replica has begun a second file
    is_long: bool = False  # it is repeated only for --downtime, and with advice only if that promises to cure it
    needs_root: bool = False  # its faults need disks on loop devices
    repeats: int = 1  # how often a run without a result is repeated
    fails_audit: bool = False  # it is one kill, pause or cut, so a forecast loss in it is an error of the audit
    gates_only_loss: bool = False  # without --only or --downtime, a missing run or proof changes no exit code
    gates_only_if_named: bool = False  # nor does a loss, even with --downtime
    fit: Callable[[Event, Subject], Event] | None = None  # to the user's placement, manifests or limits
    forecast: Callable[[Event, Claims], Forecast] | None = None  # if `failures` do not tell it
    setup_notes: Callable[[Target], Iterable[str]] = lambda _: ()  # how it follows the user's files, for its row
    settings: Callable[[Target], Mapping[str, str]] = lambda _: {}  # that the cluster has only in this event
    cluster: Callable[[Target], Mapping[str, Any]] = lambda _: {}  # likewise keys of the plan's [cluster]
    operated: Callable[[Claims], Mapping[str, str]] = lambda claims: claims.operated_faults  # with those keys
    without_procedure: Event | None = None  # the same if operators skip the `return_procedure`; it never gates
    remedy: Remedy | None = None  # replaces what a run advises, which would be about those settings
    accepted_with: str = ""  # an event that is the same for this cluster, so that accepting it accepts both
    faults_if_named: Callable[[Target], Sequence[Step]] | None = None  # --only and --downtime run it in any case
    without_shortcuts: Callable[[Event], Event] = lambda event: event  # those that would shorten its downtime
    keeps_consumers_away: bool = False  # for as long as the user's limits demand, which is no downtime
    spread: Event | None = None  # the same event after the advice `SPREAD`, if fewer nodes fail together then

    def __post_init__(self) -> None:
        if not self.evidence:
            raise ValueError(f"the event {self.name} needs a proof that it has put messages at risk")

    @property
    def scope(self) -> Scope:
        """How much fails at once."""
        return scope_of(self.failures)

    def after(self, changes: Mapping[str, str]) -> Event:
        """Return the event as it hits the cluster with these changes."""
        return self.spread if self.spread is not None and SPREAD.keys() <= changes.keys() else self

    def as_named(self) -> Event:
        """Return the event as --only asks for it."""
        faults = self.faults_if_named or self.faults
        return replace(self, gates_only_loss=False, gates_only_if_named=False, faults=faults)

    def as_timed(self) -> Event:
        """Return the event as a limit on the downtime needs it: it must be run and measured."""
        return self.without_shortcuts(replace(self, gates_only_loss=False, faults=self.faults_if_named or self.faults))

    def steps(self, target: Target) -> list[Step]:
        """Return its faults with the operator's step. Raises NotApplicableError if the cluster cannot have the event,
        and PlanError if it can, but not in the lab."""
        steps = self.faults(target)
        return with_operator(steps, target) if self.operator is Operator.PROMOTES else list(steps)

    def program_steps(self, target: Target, consumers: int = 1) -> list[Step]:
        """Return the faults of one of the events `FOR_PROGRAMS`, beside so many ``consumers`` of a user. Raises what
        `steps` raises."""
        steps = self.steps(target)
        return consumer_stops(consumers) if self.victim is Victim.CONSUMER else adapted_steps(self.name, steps, target)

    def promised(self, claims: Claims) -> Promised:
        """Return whether a cluster with these claims promises to survive the event and the operator's step, and why."""
        if self.loses_only_deliveries(claims):
            if claims.pops_singly:
                return Promised(False, "A request removes a message even if its answer never reaches the consumer.")
            return Promised(False, "A message counts as consumed once it is sent, even if no consumer gets it.")
        return self._own_promise(claims)

    def loses_only_deliveries(self, claims: Claims) -> bool:
        """Return whether the cluster keeps its messages, while a delivery that is never repeated may fail."""
        spares_requests = self.role or Failure.FOLLOWER_DOWN in self.failures
        delivers_once = claims.pops_singly or claims.outlook.acknowledges_at_delivery
        return delivers_once and not spares_requests and self._own_promise(claims).holds

    def _own_promise(self, claims: Claims) -> Promised:
        return self.promise(with_promotion(claims) if self.operator is Operator.PROMOTES else claims)

    def is_promised(self, claims: Claims) -> bool:
        """Return `promised` without its reason."""
        return self.promised(claims).holds
