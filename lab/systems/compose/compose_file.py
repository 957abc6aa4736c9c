"""Gives a user's Docker Compose file the interface of a Python broker adapter (system file), so that both run alike.

The roles and the commands of the nodes come from `survey`, which has started the services once to identify them.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from checkers.declarations.remedy import is_of_topology, topology_step
from checkers.text.formatting import joined
from lab.container_spec import Container
from lab.errors import NotSurveyedError, PlanError
from lab.hosts.containers.images import load_image, short_name
from lab.plan.plan import BROKER, HELPER, Plan
from lab.plan.settings.assignments import Assignment, Layer, Origin
from lab.plan.topology import property_text
from lab.systems.compose.findings import SILENT, Findings, cached_findings
from lab.systems.compose.needed_services import TO_EXCLUDE, is_needed
from lab.systems.compose.own_system import OwnComposeDriver, compose_drivers_of
from lab.systems.compose.passwords import masked
from lab.systems.compose.project import Project, read_project
from lab.systems.compose.running_services import needing_library
from lab.systems.compose.survey import surveyed
from lab.systems.system_files.api import Node, Program, Promise, Role, Settings
from lab.systems.system_files.attribute_checks import ALL_FILES
from lab.systems.system_files.system_file import SystemFile, loaded

START_S: Final = 60.0  # at least: start scripts come before the server


def compose_file_at(path: Path, *, may_start: bool) -> tuple[ComposeFile, list[str]]:
    """Return a compose file, and what the user has yet to see before the start. Its services are started for a survey
    if none is in the cache and ``may_start`` is set. Raises PlanError and SetupError."""
    project = read_project(path)
    findings = cached_findings(project)
    announcement = project.announcement()
    if findings is None and not may_start:
        raise NotSurveyedError(path.name, [*announcement, *project.remarks])
    if findings is None:
        findings = surveyed(project)
        announcement = []  # the survey prints it
    file = loaded[path, project.digest] = ComposeFile(project, findings)
    return file, [*announcement, *findings.sentences(project), *project.remarks]


class ServicesSystem:
    """The system of a driver, with the roles and the programs that follow from the compose file."""

    add_member = remove_member = None  # the file has no service for a further node
    alter_topic = None  # the shipped systems do that without the file's ports and logins
    load_features = None  # the clients of a driver may be others than those of the shipped system

    def __init__(self, system: Any, project: Project, findings: Findings) -> None:
        self._system = system
        self._project = project
        self._findings = findings
        self._members = findings.survey.members
        declared = {role.name: role for role in getattr(system, "roles", ()) if isinstance(role, Role)}
        nodes = findings.roles(project)
        self.roles = [
            replace(declared.get(name, Role(name)), count=len(nodes.get(name, ())), after=())
            for name in dict.fromkeys((*nodes, *declared))
            if name != HELPER
        ]
        self.start_s = max(START_S, getattr(system, "start_s", 0.0))
        pattern = getattr(system, "message_files", ALL_FILES)
        self.message_files = pattern if pattern.startswith("**/") else f"**/{pattern}"

    def __getattr__(self, name: str) -> Any:
        return getattr(self._system, name)

    def program(self, node: Node) -> Program:
        """Return the container of a node."""
        member = self._members[node.name]
        container = _container_in(self._project, self._findings, node.name, node.version)
        return Program((), member.port, member.ping, container=container)


class ComposeFile(SystemFile):
    """The constructor raises PlanError, and SetupError if the driver lacks its client library."""

    checks_role_names = False  # those of a driver may be words of RocketMQ's, such as namesrv
    has_modes = False  # the services are what they are

    def __init__(self, project: Project, findings: Findings) -> None:
        self.project = project
        self.findings = findings
        self.driver = next(driver for driver in compose_drivers_of(project) if driver.name == findings.driver)
        self.in_memory: dict[str, str] = {}
        """The tmpfs mount of each broker that keeps its messages in one; known when the cluster has started."""
        self.failures = {name: text + findings.causes.get(name, "") for name, text in findings.failures.items()}
        """How each service has failed, in the survey or in this run: the end of a sentence that its name begins."""
        own = self.driver.file if isinstance(self.driver, OwnComposeDriver) else None
        super().__init__(project.path if own is None else own.path, b"" if own is None else own.source)
        self.digest = project.digest

    def new_system(self) -> Any:
        """See `SystemFile`."""
        with needing_library(self.driver):
            self.driver_system = self.driver.system(self.findings.survey, self.project.services)
        return ServicesSystem(self.driver_system, self.project, self.findings)

    def version_name(self, node: str, version: str) -> str:
        """Return the name of the node's image."""
        return image_name(self.project, self.findings, node, version)

    def own_assignments(self) -> list[Assignment]:
        """Return the driver's defaults, what the survey has read from the servers, and the settings of x-brokerlab."""
        name = self.project.path.name
        surveyed = self.findings.survey.settings
        running = [
            replace(one, origin=Origin(Layer.FILE, f"the servers of {name}")) if one.key in surveyed else one
            for one in super().own_assignments()
        ]
        options = self.project.options.get("settings", {})
        return running + [Assignment(key, property_text(options[key]), Origin(Layer.PLAN, name)) for key in options]

    def server_version(self, plan: Plan) -> str:
        """Return the product and the version that the servers have reported."""
        return self.findings.survey.product

    def _chosen(self, plan: Plan) -> dict[str, str]:
        """Return the settings of x-brokerlab and of the plan."""
        return {one.key: one.text for one in self.resolved(plan).assignments if one.origin.layer >= Layer.PLAN}

    def settings(self, plan: Plan, role: str = "") -> Settings:
        """See `SystemFile`. Raises PlanError for a setting of the servers that differs from what they run with."""
        running = {key: property_text(value) for key, value in getattr(self.system, "settings", {}).items()}
        wanted = {**self._workload_defaults(plan), **self._chosen(plan)}
        hidden = self._keys_of_workload_only(plan)
        given = {key: value for key, value in wanted.items() if key not in hidden}
        for key, edit in self.edits(
            [{key: value for key, value in given.items() if running.get(key) != value}]
        ).items():
            raise PlanError(f"{key} is a setting of the servers, which run as {self.project.path.name} says. {edit}")
        return super().settings(plan, role)

    def promise(self, plan: Plan) -> Promise:
        """See `SystemFile`. No setting brings messages from a tmpfs to a disk."""
        promise = super().promise(plan)
        return replace(promise, synced=False, written=False, to_sync={}, to_write={}) if self.in_memory else promise

    def edits(self, advice: Iterable[Mapping[str, str]]) -> dict[str, str]:
        """Return, for those of these settings that belong to the servers, a sentence with the line to add and its
        place."""
        survey = self.findings.survey
        services = self.project.services
        pairs = [(key, str(value)) for settings in advice for key, value in settings.items()]
        edits = {
            key: topology_step(key, value) if is_of_topology(key) else self.driver.advice(survey, services, key, value)
            for key, value in pairs
        }
        return {key: edit for key, edit in edits.items() if edit}

    def topic_remarks(self, plan: Plan) -> list[str]:
        """Return the sentence that says which topic the survey has chosen; none if the user has overruled that."""
        survey = self.findings.survey
        given = self._chosen(plan)
        is_overruled = any(key in given for key in ("topic.replicas", *survey.settings) if key.startswith("topic."))
        return [survey.topic_remark] if survey.topic_remark and not is_overruled else []

    def caveats(self, plan: Plan) -> list[str]:
        """Return what a reader of the verdict must know about the cluster."""
        sentences = self.topic_remarks(plan)
        lacking = self._lacking()
        untested = [*self.findings.survey.left_out, *self.findings.other_products]
        if untested := [name for name in untested if name not in lacking]:
            sentences.append(f"The verdict does not cover {joined(untested)}.")
        for folder in dict.fromkeys(self.in_memory.values()):
            brokers = joined([name for name, own in self.in_memory.items() if own == folder])
            sentences.append(
                f"The messages of {brokers} lie in the tmpfs {folder}, which every restart empties. "
                "Mount a volume there instead."
            )
        if absent := [name for name in (*self.project.without_image, *self.failures) if name not in lacking]:
            sentences.append(f"The cluster ran without {joined(absent)}.")
        return sentences

    def differences(self) -> list[str]:
        """Return why the cluster that is tested is not the one in the file, and the way out; nothing if it is."""
        names_by_reason: dict[str, list[str]] = {}
        for name, reason in self._lacking().items():
            names_by_reason.setdefault(reason, []).append(name)
        if not (names := [name for group in names_by_reason.values() for name in group]):
            return []
        sentences = [f"{joined(group, len(group))}{reason.rstrip('.')}." for reason, group in names_by_reason.items()]
        them = "that service" if len(names) == 1 else "these services"
        return [*sentences, TO_EXCLUDE.format(names=joined(names), them=them)]

    def _lacking(self) -> dict[str, str]:
        """Return the services that the cluster needs and lacks, each with the words that follow its name."""
        project = self.project
        survey = self.findings.survey
        services = {**project.without_image, **project.services}
        drivers = compose_drivers_of(project)
        images = {services[name].image for name in survey.members}
        reasons = {name: f" {failure}" for name, failure in self.failures.items()}
        for name, service in project.without_image.items():
            reasons[name] = f" did not run, because the image {service.image} is missing"
        untested = {name: why for name, why in survey.left_out.items() if name not in survey.forwarders}
        untested |= dict.fromkeys(self.findings.silent_servers, SILENT)
        needed = {name: reason for name, reason in reasons.items() if is_needed(services[name], drivers, images)}
        return needed | {name: f": not tested, because {why}" for name, why in untested.items()}

    def masked(self, text: str) -> str:
        """See `SystemFile`."""
        return super().masked(masked(text, self.project.secrets))


# --- Other images for the servers of a compose file. A roll names one as its version: a whole name, or only a tag.

ORIGINAL: Final = "original"
"""The version that stands for the images which the compose file names."""


def image_name(project: Project, findings: Findings, node: str, version: str) -> str:
    """Return the image with which a node runs in this version. Only the images of the brokers' repositories are
    replaced, so that another product, such as ZooKeeper, keeps its own."""
    present = project.services[node].image
    brokers = (name for name, member in findings.survey.members.items() if member.role == BROKER)
    if version in ("", ORIGINAL) or _repository(present) not in {
        _repository(project.services[name].image) for name in brokers
    }:
        return present
    return version if re.search("[:/]", version) else f"{_repository(present)}:{version}"


def _container_in(project: Project, findings: Findings, node: str, version: str) -> Container:
    """Return how a node runs in this version. Raises MissingImageError and SetupError."""
    container = project.container(node)
    name = image_name(project, findings, node, version)
    return container if name == project.services[node].image else replace(container, image=load_image(name))


def _repository(image: str) -> str:
    return short_name(image.partition("@")[0]).rpartition(":")[0]
