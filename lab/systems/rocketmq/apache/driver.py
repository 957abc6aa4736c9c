"""Checks a plan against the release of Apache RocketMQ that it names, and builds the cluster that runs this release."""

import dataclasses
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from checkers.node_logs.traces import LossTrace, Recognized
from lab.errors import PlanError, SetupError
from lab.plan.duration import NS_PER_S, Duration
from lab.plan.mistakes import Mistake
from lab.plan.plan import AS_JAVA, ROCKETMQ, Plan
from lab.plan.planfile import with_routing_kept
from lab.plan.settings.declared import Declarations
from lab.plan.topology import property_text
from lab.systems.driver import RELEASE_TIME_LIMIT, Choices, IdleFeature, Review
from lab.systems.interface.changes import changes_of
from lab.systems.interface.known_losses import KnownLoss
from lab.systems.interface.modes import Mode
from lab.systems.rocketmq.apache.download import ReleaseDownload
from lab.systems.rocketmq.apache.election_delays import late_slaves, retaken_route
from lab.systems.rocketmq.apache.jvm_programs import TIMER_WHEEL
from lab.systems.rocketmq.apache.known_losses import KNOWN_LOSSES
from lab.systems.rocketmq.apache.release import release_of
from lab.systems.rocketmq.driver import BY_CONTROLLERS, BY_ELECTION, BY_OPERATOR, RocketMQDriver
from lab.systems.rocketmq.plan_checks.faults import may_add_queues
from lab.systems.rocketmq.producer_settings import can_choose_queues
from lab.systems.rocketmq.settings import DECLARED
lazy from lab.systems.compose.drivers.interface import ComposeDriver
lazy from lab.systems.downloads.class_archives import ClassArchive
lazy from lab.systems.rocketmq.apache import property_keys
lazy from lab.systems.rocketmq.compose import COMPOSE_DRIVER
lazy from lab.systems.rocketmq.plan_checks.properties import setting_mistakes
lazy from nemesis.injectors.planned_restarts import Change

WHEEL: Final = IdleFeature("the timer wheel for delayed messages", TIMER_WHEEL, off="false", on="true")
METRICS_WAIT: Final = IdleFeature(
    "most of the busy wait for the first flush of transaction metrics", "transactionMetricFlushInterval", "300", "3000"
)
"""TransactionMetricsFlushService spins through its first interval."""
CODEC_THREADS: Final = IdleFeature(
    "a second thread for each connection that decodes its requests", "serverNettyWorkerGroupEnable", "false", "true"
)
CHECK_BACK_INTERVAL: Final = {"transactionCheckInterval": 4000}
"""From 5.1 on, a broker records outcomes only every 3 s. If it asks again before that, it can commit the same
transactions for ever."""


class ApacheRocketMQ(RocketMQDriver):
    """A downloaded or unpacked release, whose classes tell which settings it has."""

    has_costly_start = True
    overtime_ns = 120 * NS_PER_S
    recovers_slowly = True
    reuses_queue_offsets = True
    timer_slack = Duration.seconds(0.04)
    """The threads of an idle broker wake up 1,600 times a second, and one of them every millisecond."""

    def title(self, plan: Plan) -> str:
        return "Apache RocketMQ"

    def download(self) -> ReleaseDownload:
        return ReleaseDownload()

    def compose_driver(self) -> ComposeDriver:
        return COMPOSE_DRIVER

    def known_losses(self) -> Sequence[KnownLoss]:
        return KNOWN_LOSSES

    def delays_after_election(self, trace: LossTrace) -> Iterable[Recognized]:
        return (*late_slaves(trace), *retaken_route(trace))

    def modes(self) -> Sequence[Mode]:
        """Most users run releases with masters and slaves."""
        return (BY_OPERATOR, dataclasses.replace(BY_ELECTION, is_deprecated=True), BY_CONTROLLERS)

    def default_tables(self, choices: Choices) -> dict[str, Any]:
        return {"time_limit": RELEASE_TIME_LIMIT} | super().default_tables(choices)

    def declared_settings(self) -> Declarations:
        return DECLARED

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        return super().mistakes(self._with_release(plan))

    def installed_review(self, plan: Plan) -> Review:
        return Review(*setting_mistakes(self._with_release(plan)))

    def has_costly_polls(self, plan: Plan) -> bool:
        """Applications wait for messages in long polls. The lab's consumers ask again and again, which at the pace of
        other runs takes half of the cluster's CPU time."""
        return True

    def idle_features(self, plan: Plan) -> Sequence[IdleFeature]:
        """A broker of 5.x scans its whole timer wheel every second, and for each of the lab's requests for its status,
        so that three brokers occupy two cores. Only proxies and a load with timers need the wheel."""
        if self.version(plan).startswith("4.") or plan.cluster.proxies or plan.load.sets_timers:
            return ()
        of_later_releases = [each for each in (METRICS_WAIT, CODEC_THREADS) if _has_setting(plan, each.setting)]
        return (WHEEL, *of_later_releases)

    def with_needs(self, plan: Plan) -> Plan:
        """A setting that only switches off an idle feature is left out for a release without that feature. Stored runs
        and the plans of earlier releases of the lab have such settings, and may be run with another version."""
        features = (WHEEL, METRICS_WAIT, CODEC_THREADS)
        unused = [each.setting for each in features if property_text(plan.broker.get(each.setting, "")) == each.off]
        if unused and not any(change.version for _, change in changes_of(plan)):
            lacking = [key for key in unused if self.version(plan).startswith("4.") or _has_setting(plan, key) is False]
            plan = replace(plan, broker={key: value for key, value in plan.broker.items() if key not in lacking})
        if plan.load.traits.in_transactions:
            plan = replace(plan, broker={**CHECK_BACK_INTERVAL, **plan.broker})
        return super().with_needs(plan)

    def with_usual_routing(self, plan: Plan) -> Plan:
        """The lab's producers route like the Java producer where they can, so that a downtime includes the wait for the
        next poll of the routes. The Java client waits for it with every routing."""
        can_imitate = plan.load.client == "python" and can_choose_queues(plan) and not may_add_queues(plan)
        return plan.with_absent("load", routing=AS_JAVA) if can_imitate else plan

    def for_programs(self, plan: Plan) -> Plan:
        """An experiment chooses its workloads and faults later, and only pinned sends fit all of them."""
        return super().for_programs(with_routing_kept(plan))

    def prepare_next_start(self, plan: Plan, node_folders: Sequence[Path], say: Callable[[str], None]) -> None:
        release = release_of(plan)
        ClassArchive(release.java, release.lib).make(node_folders, say)

    def changed(self, plan: Plan, change: Change) -> Plan:
        versions = {name: version for name, version in plan.versions.items() if name != ROCKETMQ}
        return self._with_release(super().changed(replace(plan, versions=versions), change))

    def _release_versions(self, plan: Plan) -> dict[str, str]:
        release = release_of(plan)
        _ = release.java  # a missing one is refused before the start
        return {ROCKETMQ: release.name}

    def _with_release(self, plan: Plan) -> Plan:
        """Return the plan with the version of its release, if that is installed: the defaults of some settings depend
        on it."""
        try:
            return replace(plan, versions=plan.versions | self._release_versions(plan))
        except PlanError, SetupError:  # the run will not start without it, and `with_versions` reports why
            return plan


def _has_setting(plan: Plan, key: str) -> bool | None:
    """Return whether the brokers of a plan's release have a setting; None if the release is missing."""
    try:
        return key in property_keys.keys_of(release_of(plan), "broker")
    except PlanError, SetupError:
        return None


DRIVER: Final = ApacheRocketMQ()
