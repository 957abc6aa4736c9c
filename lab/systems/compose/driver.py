"""The `Driver` for a test plan whose cluster is a user's Docker Compose file: checks the plan and finds the nodes."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from lab.errors import SetupError
from lab.plan.aging_table import AgingSign, AgingSigns
from lab.plan.mistakes import Mistake, ParsedToml, refusal, value_at
from lab.plan.plan import BROKER, DIGEST_KEY, HELPER, PLAN_NAME, Plan
from lab.plan.system_names import ENTRIES
from lab.systems.driver import RELEASE_TIME_LIMIT, Choices
from lab.systems.system_files.driver import SystemFileDriver
from lab.systems.system_files.mode_plans import mode_mistakes
lazy from checkers.declarations.claims import Claims
lazy from lab.hosts.containers.images import MissingImageError
lazy from lab.infrastructure import Hosts
lazy from lab.plan.topology import Topology
lazy from lab.recording.rundir import RunDir
lazy from lab.systems.compose import system
lazy from lab.systems.compose.compose_file import ORIGINAL, ComposeFile, compose_file_at
lazy from lab.systems.compose.system import SystemOfServices
lazy from lab.systems.driver import Survey
lazy from lab.systems.interface.changes import changes_of
lazy from lab.systems.interface.contract import System
lazy from lab.systems.system_files.calls.plan_checks import with_default_workload
lazy from nemesis.injectors.planned_restarts import Change

COMPOSE_FAULTS: Final = (
    {"kind": "kill:leader", "at": "5s", "for": "8s"},
    {"kind": "partition:isolate-leader,clients=split", "after": "f1", "at": "12s", "for": "20s"},
    {"kind": "power:all", "after": "f2", "at": "20s", "for": "3s"},
)
COMPOSE_LOAD: Final = {
    "rate": 50,  # so that a cluster that syncs every message keeps up on a slow disk
    "operation_timeout": "3s",  # a JVM that has just started needs more than a second for its first answers
}


class ComposeFileDriver(SystemFileDriver):
    """A user's compose file, whose survey gives it the form of a system file. A run keeps no copy of it, because it and
    the files that it mounts may hold passwords."""

    may_elect_unprompted = True
    has_costly_start = True  # its containers may run anything

    def default_tables(self, choices: Choices) -> dict[str, Any]:
        """The plan is named after the file, or after its folder if the file has Compose's usual name. The power cut
        comes last and after a calm time, so that it finds fresh messages."""
        path = Path(choices.system).absolute()
        name = path.parent.name if path.stem in ("compose", "docker-compose") else path.stem
        tables: dict[str, Any] = {"name": name if PLAN_NAME.fullmatch(name) else "compose", "load": {**COMPOSE_LOAD}}
        if choices.faults:
            return tables | {"time_limit": RELEASE_TIME_LIMIT}
        faults = list(COMPOSE_FAULTS if system.can_cut_power() else COMPOSE_FAULTS[:-1])
        return tables | {"time_limit": "80s" if len(faults) == len(COMPOSE_FAULTS) else "60s", "fault": faults}

    def with_roles(self, plan: Plan, source: ParsedToml) -> Plan:
        return plan  # the survey finds them

    @property
    def survey(self) -> Survey:
        return _with_services

    def knows_nodes(self, plan: Plan) -> bool:
        return bool(plan.cluster.services)

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        yield from _service_mistakes(plan)
        yield from mode_mistakes(plan, ())
        yield from super().mistakes(plan)

    def server_system(self, plan: Plan) -> str:
        """The driver that has recognized the services has the name of its system."""
        name = self._compose_file(plan).findings.driver
        return name if name in ENTRIES else plan.cluster.system

    def version(self, plan: Plan) -> str:
        found = re.search(r"\d+(\.\d+)+", self._compose_file(plan).findings.survey.product)
        return found[0] if found else ""

    def with_versions(self, plan: Plan) -> Plan:
        surveyed = {key: text for key, text in plan.versions.items() if key == DIGEST_KEY or key.startswith(IMAGE_KEY)}
        return replace(plan, versions=surveyed)

    def programs_digest(self, plan: Plan) -> str:
        """The plan's versions have the images and the mounted files already."""
        return ""

    def version_to_return_to(self, plan: Plan) -> str:
        """Before the survey it is not known which services are the brokers."""
        if not plan.cluster.services:
            return ORIGINAL
        services = self._compose_file(plan).project.services
        first, *others = {services[name].image for name in plan.cluster.services[BROKER]}
        return ORIGINAL if others else first

    def change_refusal(self, plan: Plan, change: Change) -> str:
        if change.settings:
            return "the servers run with the settings of the compose file; only their image can change"
        try:
            return super().change_refusal(self.changed(plan, change), change)
        except MissingImageError as error:
            raise SetupError(f"roll: {error}") from None

    def foreign_programs(self, plan: Plan) -> list[str]:
        versions = dict.fromkeys(change.version for _, change in changes_of(plan))
        images = [f"the image {version} in a roll" for version in versions if version not in ("", ORIGINAL)]
        return [f"the containers of {plan.cluster.system}", *images]

    def claims(self, plan: Plan) -> Claims:
        """Advice for the servers needs an edit of the compose file."""
        claims = super().claims(plan)
        file = self._compose_file(plan)
        promise = file.promise(plan)
        advice = (
            promise.to_sync,
            promise.to_write,
            promise.to_copy,
            promise.to_acknowledge_late,
            promise.to_keep_progress,
        )
        caveats = [*claims.caveats, *file.caveats(plan)]
        return replace(claims, edits=file.edits(advice), caveats=caveats, differences=file.differences())

    def aging_signs(self, plan: Plan) -> AgingSigns:
        """Return the files that show the age of a broker's store, without any settings that would let it age sooner.

        The lab neither changes the settings of a compose file's services, nor knows all of them.
        """
        signs = super().aging_signs(plan)
        return {word: AgingSign(sign.files, is_replaced=sign.is_replaced) for word, sign in signs.items()}

    def system(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> System:
        return SystemOfServices(plan, topology, folder, hosts)

    def _compose_file(self, plan: Plan) -> ComposeFile:
        file = self.system_file(plan)
        assert isinstance(file, ComposeFile)
        return file


# --- Gives a plan whose system is a compose file the services of that file as its nodes, and checks them.

IMAGE_KEY: Final = "image "
"""In the table [versions], what stands before the name of an image."""


def _with_services(
    plan: Plan, source: ParsedToml, tables: Mapping[str, Any], *, may_start: bool
) -> tuple[Plan, list[str]]:
    """Return the plan with the nodes, the digest and the images of its compose file, and what the user should see
    before the start. With ``may_start`` the services are started for a survey if that is needed. The plan must have the
    absolute path of the file. Raises PlanError and SetupError."""
    file, remarks = compose_file_at(Path(plan.cluster.system), may_start=may_start)
    roles = file.findings.roles(file.project)
    name = file.project.path.name
    counts = {role: len(nodes) for role, nodes in roles.items() if role not in (BROKER, HELPER)}
    fixed: dict[tuple[str, ...], object] = {("cluster", "replicas"): len(roles[BROKER]), ("cluster", "roles"): counts}
    if partitions := file.findings.survey.partitions:
        fixed["load", "queues"] = partitions
    mistakes = [
        Mistake(f"{'.'.join(place)} follows from {name}, where it is {value}; leave it out", place)
        for place, value in fixed.items()
        if not plan.cluster.services and value_at(tables, place) not in (None, value)
    ]
    if mistakes:
        raise refusal(mistakes, source, tables)
    if plan.versions.get(DIGEST_KEY, file.digest) != file.digest:
        remarks.insert(0, f"{name}, its mounted files or its images have changed since this plan was stored")
    cluster = replace(plan.cluster, services=roles, replicas=len(roles[BROKER]), roles=counts, version="")
    versions = {DIGEST_KEY: file.digest} | {IMAGE_KEY + image: id_ for image, id_ in file.project.image_ids().items()}
    load = replace(with_default_workload(plan, file).load, queues=partitions or plan.load.queues)
    return replace(plan, cluster=cluster, load=load, versions=versions), [*remarks, *file.topic_remarks(plan)]


def _service_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each key that contradicts the services that a run has noted in the plan."""
    cluster = plan.cluster
    if cluster.services and cluster.replicas != len(cluster.services.get(BROKER, ())):
        yield Mistake(f"cluster.replicas follows from {Path(cluster.system).name}", ("cluster", "replicas"))
    if cluster.spares:
        yield Mistake("cluster.spares: a compose file has no spare nodes", ("cluster", "spares"))


DRIVER: Final = ComposeFileDriver()
