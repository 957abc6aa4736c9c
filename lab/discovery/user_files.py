"""Finds the user's cluster in a folder, a file or standard input, and lets the reader of its system read it."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, cached_property, partial
from pathlib import Path
from typing import Final

from checkers.text.escaping import printable
from lab.discovery.applications.clients import add_library_clients
from lab.discovery.applications.finder import Applications, SystemUses
from lab.discovery.applications.stand_in import choices_with_applications, note_stand_in, stand_in_files
from lab.discovery.choice import ALL, Choice, NoSingleCluster, chosen_cluster
from lab.discovery.clusters import survey_of
from lab.discovery.found import Found, Survey
from lab.discovery.listing import Listing, is_compose, is_stream, listing_of, mounting_files
from lab.discovery.mistakes import apply_mistakes
from lab.discovery.native_choice import cluster_of_native_files
from lab.discovery.omissions import SourceOmissions
from lab.discovery.omissions.scripted import refused_topics
from lab.discovery.refusals import UNREAD_MAX, lines_about_unrecognized, refuse_unknown_brokers, refuse_unloaded
from lab.discovery.replica_states import apply_replica_states
from lab.discovery.storage import apply_storage
from lab.discovery.surroundings import surroundings_of
from lab.discovery.unread import plain_text, quoted
from lab.discovery.unread_forms import SCRIPT
from lab.discovery.versions import current_release, version_in_names
from lab.errors import PlanError
from lab.plan_checks.options import RunOptions, parse_properties, version_named
from lab.plans.mistakes import Mistake, Source, refusal, without_tokens
from lab.plans.planfile import stands_for_default_plan
from lab.settings.deployment import Deployment, NodeSet
from lab.settings.formats.entries import FormatError
from lab.settings.formats.text_files import Place, TextFile, places_text, text_file
from lab.systems.config_parsing.configuration import Configuration
from lab.systems.config_parsing.file_reading import NODES_MAX, Reading
from lab.systems.config_parsing.inventory import Guess, Inventory
from lab.systems.config_parsing.unwrapping import Form, Gap, Lack
from lab.systems.interface.modes import mode_refusal
from lab.systems.registry import product_named, readers

COMPOSE_NAMES: Final = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
NO_BREAK: Final = "\N{NO-BREAK SPACE}"
UNSCALED_MAX: Final = 7
SCALED_NODES: Final = 5
"""A majority of them outlasts two failures, and a topic with three replicas leaves some of them without one."""


class UnappliedFiles(PlanError):
    """The files of the chosen cluster have mistakes, or describe what the lab cannot build."""

    def __init__(self, mistakes: Sequence[str], advice: str) -> None:
        super().__init__(str(refusal([*map(Mistake, mistakes)], Source("", what="files", advice=advice))))
        self.mistakes = [printable(without_tokens(mistake)) for mistake in mistakes]


@dataclass
class UsersCluster:
    """The chosen cluster of a source. Without ``builds`` it is read for an audit, at its real size."""

    listing: Listing
    found: Found
    builds: bool
    wrong_spaces: dict[str, list[int]]  # the lines with a no-break space beside the key, by file
    omissions: SourceOmissions
    applications: Applications | None = None  # of its source
    inventory: Inventory | None = None  # of the last reading, even if its checks have failed
    guesses: Mapping[Guess, str] = field(default_factory=dict)  # as in `Named`
    may_have_only_clients: bool = False  # an audit then judges them with assumed servers

    def configuration(self, options: RunOptions, topic: str | None) -> Configuration:
        """Return the cluster without the options laid over it. Raises PlanError with all mistakes."""
        self._refuse(self.found.unwrapped.mistakes)
        self._refuse([f"{gap.where}: {gap}" for gap in self.found.unwrapped.gaps if gap.stops])
        reading = self._read(options, topic)
        if not (topic or self.builds) and (refusals := refused_topics(self.found.scripted, reading.inventory)):
            found = self.found
            unwrapped = replace(found.unwrapped, omissions=[*found.unwrapped.omissions, *refusals])
            servers_alone = replace(self, found=replace(found, unwrapped=unwrapped, scripted=()))
            try:
                return servers_alone.configuration(options, topic)
            finally:
                self.inventory = servers_alone.inventory
        nodes = reading.tables["cluster"]["replicas"]
        if options.replicas is None and nodes > (UNSCALED_MAX if self.builds else NODES_MAX):
            fewer = min(nodes, max([SCALED_NODES, *_wanted_copies(reading)]))
            reading = self._read(options, topic, scaled_to=fewer)
        read = self._names_read(reading)
        left_out = [*self.found.unwrapped.left_out, *reading.left_out, *self._unread_sentences(read)]
        return Configuration(
            self.listing.title,
            {name: table for name, table in reading.tables.items() if table},
            [*map(printable, dict.fromkeys(reading.assumed))],
            [*map(printable, reading.replaced)],
            [*map(printable, left_out)],
            reading.origins,
            conditions=[*map(printable, dict.fromkeys(reading.conditions))],
            value_origins=reading.value_origins,
            files=[*map(printable, read)],
            form=self.found.unwrapped.form,
            deployment=reading.deployment,
            scaled_from=nodes if nodes > reading.tables["cluster"]["replicas"] else None,
            inventory=reading.inventory,
        )

    @property
    def is_sole_decider(self) -> bool:
        """Whether it alone decides an audit of its source."""
        return self.found is self.omissions.survey.sole_decider

    def runnable_compose_file(self) -> Path | None:
        """Return the file that `docker compose up` would start in the source, if that is what defines the cluster."""
        names = [name for name in COMPOSE_NAMES if name in self.found.names]
        return self.listing.source / names[0] if names and self.builds and self.listing.source.is_dir() else None

    def _read(self, options: RunOptions, topic: str | None, scaled_to: int | None = None) -> Reading:
        system, unwrapped = self.found.system, self.found.unwrapped
        reader, files = readers()[system], [*dict.fromkeys((*unwrapped.servers, *unwrapped.topics, *self.found.beside))]
        if topic or not self.builds or unwrapped.form is not Form.NATIVE:  # native files name the topic to assess
            files += self.found.scripted
        files += (stand_ins := stand_in_files(self.found, options) if self.may_have_only_clients else [])
        reading = Reading(
            self.listing.source,
            sorted(files, key=lambda file: file.path.parts) if unwrapped.form is Form.NATIVE else files,
            version=version_named(system, options.version or "") or self.guesses.get(Guess.VERSION, ""),
            default_version=current_release(system),
            topic=topic or "",
            overruled=parse_properties(options.settings),
            declared=product_named(system).declared_settings(),
            deployment=self._deployment(),
            builds=self.builds,
            replicas=options.replicas,
            scaled_to=scaled_to,
            modes=product_named(system).modes(),
            wanted_mode=options.mode or "",
            guesses=self.guesses,
        )
        reading.tables["cluster"]["system"] = system
        reading.inventory.omissions += unwrapped.omissions
        reading.inventory.unbuilt.mistakes += unwrapped.setup_mistakes
        reading.containers, reading.inventory.nodes = unwrapped.containers, unwrapped.nodes
        reading.surroundings = cache(partial(surroundings_of, self.found, self.listing, self.omissions.survey))
        reading.assumed += unwrapped.assumed
        reading.conditions += unwrapped.conditions
        reading.conditions += [
            f"{file.name} mounts these files, and its options are not applied; name its folder to apply them."
            for file in self._mounting
        ]
        if options.mode:
            if words := mode_refusal(product_named(system).modes(), options.mode, "", system):
                raise PlanError(printable(words))
            reading.enter_mode(options.mode)
        if version := reading.deployment.version:
            reading.take_version(version, reader.signs.releases)
        self._read_with_applications(reading)
        if not (options.version or reading.deployment.version):
            reading.guess(Guess.VERSION, reading.version)
        omissions = self.omissions.of_cluster(self.found, self._names_read(reading))
        reading.inventory.omissions += [
            one for one in omissions if (one.place.name, one.place.line) not in reading.inventory.read_lines
        ]
        if stand_ins:
            note_stand_in(reading, self.found, Place(self.listing.title, self.listing.source))
        self.inventory = reading.inventory
        if options.mode and options.mode != reading.mode:
            reading.refuse("--mode", f"the files are those of mode {reading.mode}, and cannot run in another one")
        apply_storage(reading)
        apply_mistakes(reading)
        apply_replica_states(reading.deployment, reading.inventory)
        if scripts := [str(place) for nodes in reading.deployment.nodes for place in nodes.start_scripts]:
            reading.conditions.append(
                f"The settings of the servers are assumed, since a start script may change them "
                f"({places_text(scripts, 2)}). A dump of the running cluster shows the real ones."
            )
        for name in sorted(self.wrong_spaces.keys() & reading.used):
            where = places_text(f"{name}:{line}" for line in self.wrong_spaces[name])
            reading.refuse(where, "a no-break space stands beside the key, as in text from a web page; write a space")
        gaps = [*dict.fromkeys(map(str, self._open_gaps(reading)))]
        reading.conditions += gaps
        self._refuse(reading.mistakes, " ".join(gaps))
        return reading

    def _read_with_applications(self, reading: Reading) -> None:
        """Let the system's reader read the files, and add what the applications' libraries and code show."""
        found = SystemUses()
        if self.applications is not None:
            found = self.applications.of_cluster(self.found, self.omissions.survey.clusters)
        reading.inventory.libraries = found.uses
        readers()[self.found.system].read(reading)
        add_library_clients(reading)
        if not self.builds:
            reading.inventory.omissions += (omission for own in found.omissions.values() for omission in own)
            if any(found.omissions.values()) or found.uses:
                reading.conditions.append("Only `lab try` can judge the application.")

    def _open_gaps(self, reading: Reading) -> list[Gap]:
        """Return what a dump lacks, and neither the files beside it nor the options tell."""
        told = {
            Lack.TOPICS: self.found.unwrapped.topics,
            Lack.VERSION: reading.has_version or reading.deployment.version,
            Lack.NODES: reading.replicas or reading.deployment.count(),
        }
        return [gap for gap in self.found.unwrapped.gaps if not told.get(gap.lack)]

    @cached_property
    def _mounting(self) -> list[TextFile]:
        """The compose files outside of the source that start its native files."""
        if self.found.unwrapped.form is not Form.NATIVE or is_stream(self.listing.source):
            return []
        return [*mounting_files(self.listing.source, [file.path for file in self.found.unwrapped.servers])]

    def _deployment(self) -> Deployment:
        """Return the facts of the unwrappers, or what lies around native files: archives, Dockerfiles and scripts."""
        found, deployment = self.found, replace(self.found.unwrapped.deployment, name=self.found.unwrapped.name)
        if found.unwrapped.form is not Form.NATIVE:
            if deployment.version:
                return deployment
            own = [file for file in self.listing.files if file.name in found.names]
            return replace(deployment, version=version_in_names(found, self.listing, own), server="")
        scripts = [file for file in found.beside if SCRIPT.search(file.name)]
        scripts += self._mounting
        version = deployment.version or version_in_names(found, self.listing, [*found.unwrapped.servers, *scripts])
        changing = tuple(place for script in scripts for place in _changes_in(script, found))
        return replace(deployment, version=version, nodes=(NodeSet("", start_scripts=changing),) if changing else ())

    def _refuse(self, mistakes: Sequence[str], advice: str = "") -> None:
        if not mistakes:
            return
        if self.found.unwrapped.form is Form.COMPOSE and self.builds and self.listing.source.is_dir():
            advice = f"`lab assess {quoted(self.listing.source / self.found.names[0])}` runs the containers themselves."
        raise UnappliedFiles(mistakes, printable(advice))

    def _names_read(self, reading: Reading) -> list[str]:
        """An included file may lie outside of the source."""
        made = {file.name for file in reading.files if file.origin is not None}
        scripts = {file.place().name for file in self.found.scripted if file.name in made}
        return sorted({*self.found.unwrapped.sources, *scripts, *(reading.used - made)} - {""})

    def _unread_sentences(self, read: Sequence[str]) -> list[str]:
        """Name the files in the folders of the cluster first, since those are the ones that a user may miss."""
        empty = {file.name: f"{file.name} (empty)" for file in self.listing.files if not file.text.strip()}
        folders = {name.rpartition("/")[0] for name in read}
        names = sorted({*self.listing.names} - {*read}, key=lambda name: (name.rpartition("/")[0] not in folders, name))
        listed = places_text((empty.get(name, name) for name in names), UNREAD_MAX)
        return [f"Files that were not read: {listed}."] if names else []


def users_cluster(
    source: Path, wanted: Choice, *, builds: bool = True, edited: Mapping[Path, bytes] | None = None, program: str = ""
) -> UsersCluster | None:
    """Return the cluster that the user means; None if no file is about a broker. Raises PlanError, which is a
    `NoSingleCluster` if there are several or one must be rendered first. ``program`` begins the commands in it."""
    listing, survey, wrong_spaces = _surveyed(source, wanted, edited or {})
    program = program or ("lab assess" if builds else "lab audit")
    try:
        found = chosen_cluster(survey, source, wanted, program)
    except NoSingleCluster:
        is_assessed = builds or edited is not None  # a patch reads the cluster of an assessment again
        if not is_assessed or (found := cluster_of_native_files(listing, survey, wanted, program)) is None:
            raise
    refuse_unloaded(listing, survey, [found] if found else [])
    omissions = SourceOmissions(listing, survey, wanted.system)
    if found is None and not (builds and any(map(is_compose, listing.files))):  # its containers may still run
        refuse_unknown_brokers(omissions.unknown_brokers)
    applications = Applications(listing, parses=not builds and edited is None)
    return None if found is None else UsersCluster(listing, found, builds, wrong_spaces, omissions, applications)


def users_clusters(source: Path, wanted: Choice) -> list[tuple[UsersCluster, Choice]]:
    """Return all clusters that an audit reads, each with the choice that picks it. Raises PlanError."""
    listing, survey, wrong_spaces = _surveyed(source, wanted, {})
    applications = Applications(listing, parses=True)
    choices, of_applications = choices_with_applications(applications, listing, survey, wanted)
    refuse_unloaded(listing, survey, [*choices])
    omissions = SourceOmissions(listing, survey, wanted.system)
    if not choices:
        refuse_unknown_brokers(omissions.unknown_brokers)
    further = SourceOmissions(listing, replace(survey, clusters=[*survey.clusters, *of_applications]), wanted.system)
    cluster = partial(UsersCluster, listing, builds=False, wrong_spaces=wrong_spaces, applications=applications)
    return [
        (cluster(found, omissions=omissions if found in choices else further, may_have_only_clients=True), choice)
        for found, choice in (choices | of_applications).items()
    ]


def _surveyed(
    source: Path, wanted: Choice, edited: Mapping[Path, bytes]
) -> tuple[Listing, Survey, dict[str, list[int]]]:
    """Return the files of a source, its clusters, and the `UsersCluster.wrong_spaces`. Raises PlanError."""
    listing = listing_of(source)
    if edited:
        listing.lay_over(edited)
    wrong_spaces = {file.name: lines for file in listing.files if (lines := _lines_with_wrong_spaces(file))}
    listing.files = [
        replace(file, text=file.text.replace(NO_BREAK, " ")) if file.name in wrong_spaces else file
        for file in listing.files
    ]
    try:
        return listing, survey_of(listing, as_one=wanted.cluster == ALL), wrong_spaces
    except FormatError as error:
        raise PlanError(printable(f"{error.where}: {error}")) from None


def is_compose_file(path: Path) -> bool:
    """Return whether a file has the ending of a compose file and services, unlike Spring's or Kubernetes' YAML."""
    file = text_file(path, path.name) if stands_for_default_plan(path) else None
    return file is not None and is_compose(file)


def compose_file_in(source: Path, system: str | None = None, program: str = "lab assess") -> Path:
    """Return the one compose file of a source in which no broker was recognized. Raises PlanError."""
    composed = [path for path in sorted(source.glob("*compose*.y*ml")) if ".override." not in path.name]
    if len(composed) == 1 and composed[0].name in COMPOSE_NAMES:
        return composed[0]
    if composed:
        lines = [f"{source} has compose files, whose brokers only a start tells; choose one"]
        starter = "lab assess" if program == "lab audit" else program  # an audit starts nothing
        lines += [f"{starter} {quoted(path)}" for path in composed]
    else:
        lines = [*lines_about_unrecognized(source, system, program)]
    raise NoSingleCluster("\n  ".join(map(printable, lines)))


def _wanted_copies(reading: Reading) -> Iterator[int]:
    """Yield how many nodes the settings ask for, each with one more that may fail."""
    copies = readers()[reading.tables["cluster"]["system"]].signs.copies
    for one in reading.settings.assignments:
        if one.is_given and re.fullmatch(copies, one.key.lower()) and re.fullmatch(r"\d{1,4}", one.text):
            yield int(one.text) + 1


def _changes_in(script: TextFile, found: Found) -> Iterator[Place]:
    """Yield the lines of a script that give a server options, or edit its file."""
    patterns = [readers()[found.system].signs.options]
    names = {re.escape(file.path.name.lower()) for file in found.unwrapped.servers}
    patterns += [rf"(?:\bsed\b|\benvsubst\b|>>).*{name}" for name in sorted(names)]
    changes = re.compile("|".join(patterns))
    for number, line in enumerate(plain_text(script).split("\n"), 1):
        if changes.search(line):
            yield script.place(number)


def _lines_with_wrong_spaces(file: TextFile) -> list[int]:
    """Return the numbers of the lines whose key a server would not recognize, because of a no-break space."""
    lines = file.lines if NO_BREAK in file.text else ()
    return [number for number, line in enumerate(lines, 1) if re.match(rf'[ \t]*(?:[\w."-]+ ?[:=]?)?{NO_BREAK}', line)]
