"""The `Driver` of brokerlab's built-in RocketMQ-compatible broker: checks a test plan and builds its cluster."""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from lab.plan.mistakes import SYSTEM, Mistake
from lab.plan.plan import COPIED, Plan, names_folder
from lab.plan.settings.declared import Declarations
from lab.plan.topology import has_effect
from lab.systems.driver import Review
from lab.systems.rocketmq.built_in.own_releases import FORMER_VERSIONS, code_folder, running_version
from lab.systems.rocketmq.built_in.own_settings import DECLARED
from lab.systems.rocketmq.driver import RocketMQDriver
from lab.version import VERSION
from nemesis.effects import Effect
from nemesis.injectors.planned_restarts import Change
lazy from lab.systems.interface.changes import changes_of
lazy from lab.systems.rocketmq.plan_checks.properties import setting_mistakes
lazy from nodes import proxy
lazy from nodes.differences import STRICT_KEY

_NAME_FOLDER: Final = "to run an earlier release, give the folder of its checkout as the version"


class OwnNodes(RocketMQDriver):
    """They are part of the lab, so they need no download, and their own loader checks their settings."""

    can_be_simulated = True
    elects_quickly = True

    def title(self, plan: Plan) -> str:
        return "the built-in broker"

    def version(self, plan: Plan) -> str:
        return running_version(plan.cluster.version)  # the plan's table [versions] has that of the interpreter

    def remarks(self, plan: Plan) -> Iterator[str]:
        yield from super().remarks(plan)
        if plan.simulated and plan.cluster.returns == COPIED and has_effect(plan, Effect.PROMOTES):
            yield "In a simulation, a former master fetches the log from its successor instead of getting its files."
        named = {plan.cluster.version, *(change.version for _, change in changes_of(plan))}
        for version in sorted(named.intersection(FORMER_VERSIONS)):
            yield f"version {version} runs the installed nodes, which are {running_version(version)}; {_NAME_FOLDER}"

    def change_refusal(self, plan: Plan, change: Change) -> str:
        before = plan.cluster.version
        after = change.version
        if before and after and before != after and running_version(before) == running_version(after):
            return f"{before} and {after} both run the installed nodes; {_NAME_FOLDER}"
        return super().change_refusal(plan, change)

    def declared_settings(self) -> Declarations:
        return DECLARED

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        version = plan.cluster.version
        place = ("cluster", "version")
        if code_folder(version) is None and names_folder(version) and not Path(version, "lib").is_dir():
            yield Mistake(f"cluster.version = {version!r}: that folder has no package nodes of brokerlab", place)
        elif code_folder(version) is None:
            yield Mistake(f"cluster.version = {version!r} is of system rocketmq: --system rocketmq", place, (SYSTEM,))
        elif version and plan.simulated:
            yield Mistake(f"cluster.version = {version!r}: a simulated run has no other code than the lab's", place)
        if plan.cluster.java:
            yield Mistake("cluster.java is for Apache's servers: --system rocketmq", ("cluster", "java"), (SYSTEM,))
        yield from super().mistakes(plan)

    def settings_review(self, plan: Plan) -> Review:
        return Review(*setting_mistakes(plan))

    def for_programs(self, plan: Plan) -> Plan:
        """The installed nodes refuse, ignore and delay what Apache's do, so that a test does not pass only here. The
        nodes of an earlier release may not know that setting."""
        if running_version(plan.cluster.version) == VERSION:
            plan = replace(plan, broker={STRICT_KEY: True} | dict(plan.broker))
        return super().for_programs(plan)

    def default_proxies(self) -> int:
        return int(proxy.is_installed())

    def proxy_advice(self) -> str:
        return super().proxy_advice() if proxy.is_installed() else proxy.INSTALL_ADVICE


DRIVER: Final = OwnNodes()
