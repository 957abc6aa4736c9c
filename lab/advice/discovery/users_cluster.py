"""Parses the files of one cluster that was found in a user's folder, with its broker's reader, and reports mistakes.

The result is what `lab audit` checks and `lab assess` runs.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, cached_property, partial
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

from checkers.text.escaping import printable
from lab.advice.advisors import readers
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.config_parsing.file_reading import NODES_MAX, Reading
from lab.advice.config_parsing.inventory import Guess, Inventory, RefusedLine
from lab.advice.config_parsing.misread_lines import MisreadLine
from lab.advice.config_parsing.refused_lines import note_refused
from lab.advice.config_parsing.saved_files import SETTINGS_FILES, lines_that_java_misreads, ways_saved
from lab.advice.config_parsing.unwrapping import BeyondLab, Form, Gap, Lack
from lab.advice.discovery.applications.clients import add_library_clients
from lab.advice.discovery.applications.finder import Applications, SystemUses
from lab.advice.discovery.applications.stand_in import note_stand_in, stand_in_files
from lab.advice.discovery.found import FoundCluster
from lab.advice.discovery.listing import Listing, is_stream, mounting_files
from lab.advice.discovery.misread_lines import misread_texts, patch_advice
from lab.advice.discovery.mistakes import apply_mistakes
from lab.advice.discovery.open_entries import name_open_entries
from lab.advice.discovery.refusals import UNREAD_MAX
from lab.advice.discovery.replica_states import apply_replica_states
from lab.advice.discovery.storage import apply_storage
from lab.advice.discovery.surroundings import find_surroundings
from lab.advice.discovery.unjudged import UnjudgedFiles
from lab.advice.discovery.unjudged.scripted import unjudged_refused_topics
from lab.advice.discovery.unread import plain_text, shell_argument
from lab.advice.discovery.unread_files import unread_files
from lab.advice.discovery.unread_forms import SCRIPT
from lab.advice.discovery.versions import default_release, version_in_names
from lab.advice.findings.unjudged_item import UnjudgedItem
from lab.advice.formats import spring
from lab.errors import PlanError
from lab.plan.mistakes import Mistake, ParsedToml, refusal, without_tokens
from lab.plan.settings.deployment import Deployment, NodeSet
from lab.plan.settings.formats.text_files import Place, TextFile, places_text
from lab.stages.checking.options import RunOptions, parse_properties, version_named
from lab.systems.interface.modes import mode_refusal
from lab.systems.registry import driver_named

COMPOSE_NAMES: Final = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
UNSCALED_MAX: Final = 7
"""An assessment builds a larger cluster with fewer nodes."""
SCALED_NODES: Final = 5
"""The size of such a smaller cluster.

A majority of them outlasts two failures, and a topic with three replicas leaves some of them without one.
"""


class WrongSpace(NamedTuple):
    """A line with a no-break space beside its key."""

    line: int
    only_indents: bool


class UnappliedFiles(PlanError):
    """The files of the chosen cluster have mistakes, or describe what the lab cannot build."""

    def __init__(self, mistakes: Sequence[str], advice: str, causes: Sequence[str] = ()) -> None:
        """Make one message of the ``causes``, which are misread lines, all ``mistakes`` and the ``advice``. Keep each
        mistake without secrets for findings."""
        super().__init__(
            str(refusal([*map(Mistake, (*causes, *mistakes))], ParsedToml("", what="files", advice=advice)))
        )
        self.mistakes = [printable(without_tokens(mistake)) for mistake in mistakes]
        self.is_beyond_lab = all(isinstance(mistake, BeyondLab) for mistake in mistakes)


@dataclass(kw_only=True)
class UsersCluster:
    """One cluster of a source, ready to be read. With ``builds``, the lab will run it; otherwise it is read for an
    audit, at its real size."""

    listing: Listing
    found: FoundCluster
    builds: bool
    wrong_spaces: dict[str, list[WrongSpace]]  # by file
    unjudged_items: UnjudgedFiles
    applications: Applications | None = None  # of its source
    inventory: Inventory | None = None  # of the last reading, even if its checks have failed
    guesses: Mapping[Guess, str] = field(default_factory=dict)  # as in `Named`
    may_have_only_clients: bool = False  # an audit then judges them with assumed servers

    def configuration(self, options: RunOptions, topic: str | None) -> Configuration:
        """Read the cluster's files, and return its configuration; the caller still has to apply the options to that. A
        cluster that is too large is read with fewer nodes. Raises PlanError with all mistakes."""
        self._raise_mistakes(self.found.unwrapped.mistakes)
        self._raise_mistakes([f"{gap.where}: {gap}" for gap in self.found.unwrapped.gaps if gap.stops])
        reading = self._read(options, topic)
        # An audit of all topics still judges the servers if the topics that scripts create are invalid.
        if not (topic or self.builds) and (refusals := unjudged_refused_topics(self.found.scripted, reading.inventory)):
            return self._read_without_scripted_topics(options, topic, refusals)
        nodes = reading.tables["cluster"]["replicas"]
        if options.replicas is None and nodes > (UNSCALED_MAX if self.builds else NODES_MAX):
            fewer = min(nodes, max([SCALED_NODES, *_needed_node_counts(reading)]))
            reading = self._read(options, topic, scaled_to=fewer)
        return self._to_configuration(reading, real_nodes=nodes)

    def _read_without_scripted_topics(
        self, options: RunOptions, topic: str | None, refusals: Sequence[UnjudgedItem]
    ) -> Configuration:
        """Return the cluster's configuration without the topics that scripts create, so that its servers can still be
        judged when those topics have invalid settings. ``refusals`` are the "not judged" records for the topics, which
        are added to the result."""
        unwrapped = replace(self.found.unwrapped, unjudged_items=[*self.found.unwrapped.unjudged_items, *refusals])
        servers_alone = replace(self, found=replace(self.found, unwrapped=unwrapped, scripted=()))
        try:
            return servers_alone.configuration(options, topic)
        finally:
            self.inventory = servers_alone.inventory

    def _to_configuration(self, reading: Reading, real_nodes: int) -> Configuration:
        """Convert the result of reading the cluster's files into a `Configuration`, with control characters in its
        texts escaped. ``real_nodes`` is the size of the user's cluster, which ``reading`` may have scaled down."""
        names_read = self._names_read(reading)
        inventory = reading.inventory
        unread = unread_files(
            self.listing, self.unjudged_items.survey, names_read, reading.skipped_files, inventory.unjudged_items
        )
        inventory.unread_files = unread
        not_opened = {name: why for name, why in unread.items() if name not in names_read}
        left_out = [*self.found.unwrapped.left_out, *reading.left_out, *_unread_files_sentences(not_opened)]
        return Configuration(
            name=self.listing.title,
            tables={name: table for name, table in reading.tables.items() if table},
            assumed=[*map(printable, dict.fromkeys(reading.assumed))],
            replaced=[*map(printable, reading.replaced)],
            left_out=[*map(printable, left_out)],
            origins=reading.origins,
            conditions=[*map(printable, dict.fromkeys(reading.conditions))],
            value_origins=reading.value_origins,
            files=[*map(printable, names_read)],
            form=self.found.unwrapped.form,
            deployment=reading.deployment,
            scaled_from=real_nodes if real_nodes > reading.tables["cluster"]["replicas"] else None,
            inventory=reading.inventory,
        )

    def runnable_compose_file(self) -> Path | None:
        """Return the file that `docker compose up` would start in the source, if it defines the cluster and the lab
        will run that; otherwise None."""
        names = [name for name in COMPOSE_NAMES if name in self.found.names]
        return self.listing.source / names[0] if names and self.builds and self.listing.source.is_dir() else None

    def _read(self, options: RunOptions, topic: str | None, scaled_to: int | None = None) -> Reading:
        """Parse the cluster's files once, and return the result with what the user's other files add, such as
        applications, storage and unjudged parts. ``scaled_to`` replaces the number of nodes. Raises PlanError with all
        mistakes."""
        stand_ins = stand_in_files(self.found, options) if self.may_have_only_clients else []
        reading = self._new_reading(self._reader_files(topic, stand_ins), options, topic, scaled_to)
        self._add_unwrapped_facts(reading)
        self._set_mode_and_version(reading, options)
        self._read_with_applications(reading)
        if not (options.version or reading.deployment.version):
            reading.guess(Guess.VERSION, reading.version)
        self._add_unjudged_files(reading)
        if stand_ins:
            note_stand_in(reading, self.found, Place(self.listing.title, self.listing.source))
        self.inventory = reading.inventory
        if options.mode and options.mode != reading.mode:
            reading.refuse("--mode", f"the files are those of mode {reading.mode}, and cannot run in another one")
        apply_storage(reading)
        apply_mistakes(reading)
        apply_replica_states(reading.deployment, reading.inventory)
        _note_start_scripts(reading)
        self._refuse_wrong_spaces(reading)
        self._note_unreadable_lines(reading)
        name_open_entries(reading)
        gaps = [*dict.fromkeys(map(str, self._open_gaps(reading)))]
        reading.conditions += gaps
        misread_lines = reading.inventory.misread_lines
        # The files were read without their refused lines, which may be the cause of the other mistakes.
        refused = map(str, reading.inventory.refused_lines if reading.mistakes else ())
        self._raise_mistakes([*dict.fromkeys((*refused, *reading.mistakes))], " ".join(gaps), misread_lines)
        if self.builds:  # an audit has them among its findings
            reading.conditions[:0] = [f"{text.rstrip('?')}." for text in misread_texts(misread_lines)]
        return reading

    def _reader_files(self, topic: str | None, stand_ins: Sequence[TextFile]) -> list[TextFile]:
        """Return the files that the reader gets: those of servers, topics and clients, the topics of scripts, and the
        made-up servers (``stand_ins``) of a cluster that only its clients show."""
        unwrapped = self.found.unwrapped
        is_native = unwrapped.form is Form.NATIVE
        files = [*dict.fromkeys((*unwrapped.servers, *unwrapped.topics, *self.found.beside))]
        if topic or not self.builds or not is_native:  # native files name the topic to assess
            files += self.found.scripted
        files += stand_ins
        return sorted(files, key=lambda file: file.path.parts) if is_native else files

    def _new_reading(
        self, files: list[TextFile], options: RunOptions, topic: str | None, scaled_to: int | None
    ) -> Reading:
        """Return an empty reading of these files, which knows the options and the system's settings and modes."""
        system = self.found.system
        reading = Reading(
            self.listing.source,
            files,
            version=version_named(system, options.version or "") or self.guesses.get(Guess.VERSION, ""),
            default_version=default_release(system),
            topic=topic or "",
            overruled=parse_properties(options.settings),
            declared=driver_named(system).declared_settings(),
            deployment=self._deployment(),
            builds=self.builds,
            replicas=options.replicas,
            scaled_to=scaled_to,
            modes=driver_named(system).modes(),
            wanted_mode=options.mode or "",
            guesses=self.guesses,
        )
        reading.tables["cluster"]["system"] = system
        return reading

    def _add_unwrapped_facts(self, reading: Reading) -> None:
        """Copy into a new ``reading`` what is known before the broker's configuration is parsed: what manifests,
        compose files and dumps have told, the files that may refer to the cluster, and the compose files that mount it
        from outside."""
        unwrapped = self.found.unwrapped
        reading.inventory.unjudged_items += unwrapped.unjudged_items
        reading.inventory.unbuilt.mistakes += unwrapped.setup_mistakes
        reading.inventory.nodes = unwrapped.nodes
        reading.containers = unwrapped.containers
        reading.is_dump = unwrapped.form is Form.DUMP
        reading.surroundings = cache(partial(find_surroundings, self.found, self.listing, self.unjudged_items.survey))
        reading.assumed += unwrapped.assumed
        reading.conditions += unwrapped.conditions
        reading.conditions += [
            f"{file.name} mounts these files, and its options are not applied; name its folder to apply them."
            for file in self._mounting_compose_files
        ]

    def _set_mode_and_version(self, reading: Reading, options: RunOptions) -> None:
        """Give a new reading the mode of --mode and the version of its deployment. Raises PlanError for an unknown
        mode."""
        system = self.found.system
        if options.mode:
            if reason := mode_refusal(driver_named(system).modes(), options.mode, "", system):
                raise PlanError(printable(reason))
            reading.enter_mode(options.mode)
        if version := reading.deployment.version:
            reading.take_version(version, readers()[system].signs.releases)

    def _add_unjudged_files(self, reading: Reading) -> None:
        """Add to ``reading`` a "not judged" record for each unread script, chart or other file that concerns the
        cluster. Records for lines that were read after all are skipped."""
        for unjudged_item in self.unjudged_items.unjudged_of_cluster(self.found, self._names_read(reading)):
            if (unjudged_item.place.name, unjudged_item.place.line) not in reading.inventory.read_lines:
                reading.inventory.unjudged_items.append(unjudged_item)

    def _refuse_wrong_spaces(self, reading: Reading) -> None:
        """Add a mistake for each file that was read and has a no-break space beside a key, which its server would not
        recognize."""
        may_indent = readers()[self.found.system].signs.takes_any_indentation
        for name in sorted(self.wrong_spaces.keys() & reading.used):
            lines = [
                one.line
                for one in self.wrong_spaces[name]
                if not (may_indent and one.only_indents and name.endswith(".conf"))
            ]
            if where := places_text(f"{name}:{line}" for line in lines):
                reading.refuse(
                    where, "a no-break space stands beside the key, as in text from a web page; write a space"
                )

    def _note_unreadable_lines(self, reading: Reading) -> None:
        """Note the lines of settings that a server or Java cannot read as the lab does, such as the one behind a
        byte-order mark. No server reads a dump, so its encoding does not matter."""
        signs = readers()[self.found.system].signs
        read = {*self._names_read(reading)}
        for file in self.listing.files:
            if file.name not in read or not file.name.endswith(SETTINGS_FILES):
                continue
            if spring.FILE_NAME.fullmatch(file.path.name) or (signs.reads_properties and self._has_no_dump):
                reading.inventory.misread_lines += lines_that_java_misreads(file)
            elif self._has_no_dump:
                for way, place in ways_saved(file):
                    if way in signs.stopped_by:
                        note_refused(reading, RefusedLine(place, way.value))

    @property
    def _has_no_dump(self) -> bool:
        return self.found.unwrapped.form is not Form.DUMP

    def _read_with_applications(self, reading: Reading) -> None:
        """Let the system's reader read the files, and add what the applications' libraries and code show."""
        system_uses = SystemUses()
        if self.applications is not None:
            system_uses = self.applications.cluster_uses(self.found, self.unjudged_items.survey.clusters)
        reading.inventory.libraries = system_uses.uses
        readers()[self.found.system].read(reading)
        add_library_clients(reading)
        if not self.builds:
            reading.inventory.unjudged_items += (
                unjudged_item
                for unjudged_items in system_uses.unjudged_items.values()
                for unjudged_item in unjudged_items
            )
            if any(system_uses.unjudged_items.values()) or system_uses.uses:
                reading.conditions.append("Only `lab try` can judge the application.")

    def _open_gaps(self, reading: Reading) -> list[Gap]:
        """Return what is missing from a dump of the cluster, such as its topics or its version, unless other files or
        the options supply it."""
        told = {
            Lack.TOPICS: self.found.unwrapped.topics,
            Lack.VERSION: reading.has_version or reading.deployment.version,
            Lack.NODES: reading.replicas or reading.deployment.count(),
        }
        return [gap for gap in self.found.unwrapped.gaps if not told.get(gap.lack)]

    @cached_property
    def _mounting_compose_files(self) -> list[TextFile]:
        """The compose files above the source that mount the cluster's native files."""
        if self.found.unwrapped.form is not Form.NATIVE or is_stream(self.listing.source):
            return []
        return [*mounting_files(self.listing.source, [file.path for file in self.found.unwrapped.servers])]

    def _deployment(self) -> Deployment:
        """Return what is known about how the cluster is deployed. Manifests and compose files tell that themselves. For
        native files, the archives, Dockerfiles and scripts around them tell the version and the start scripts."""
        cluster = self.found
        deployment = replace(cluster.unwrapped.deployment, name=cluster.unwrapped.name)
        if cluster.unwrapped.form is not Form.NATIVE:
            if deployment.version:
                return deployment
            defining_files = [file for file in self.listing.files if file.name in cluster.names]
            return replace(deployment, version=version_in_names(cluster, self.listing, defining_files), server="")
        scripts = [file for file in cluster.beside if SCRIPT.search(file.name)]
        scripts += self._mounting_compose_files
        version = deployment.version or version_in_names(cluster, self.listing, [*cluster.unwrapped.servers, *scripts])
        overriding = tuple(place for script in scripts for place in _overriding_lines(script, cluster))
        return replace(
            deployment, version=version, nodes=(NodeSet("", start_scripts=overriding),) if overriding else ()
        )

    def _raise_mistakes(self, mistakes: Sequence[str], advice: str = "", causes: Sequence[MisreadLine] = ()) -> None:
        """Raise UnappliedFiles if there are mistakes, with their possible ``causes`` first. For a compose file that the
        lab would build, the advice is to run its containers instead."""
        if not mistakes:
            return
        if self.found.unwrapped.form is Form.COMPOSE and self.builds and self.listing.source.is_dir():
            compose_file = shell_argument(self.listing.source / self.found.names[0])
            advice = f"`lab assess {compose_file}` runs the containers themselves."
        advice = f"{patch_advice(causes, self.listing.source)} {advice}".strip()
        raise UnappliedFiles(mistakes, printable(advice), misread_texts(causes))

    def _names_read(self, reading: Reading) -> list[str]:
        """Return the sorted names of the user's files that went into a reading, without those that the lab has
        generated. An included file may lie outside of the source."""
        generated = {file.name for file in reading.files if file.origin is not None}
        scripts = {file.place().name for file in self.found.scripted if file.name in generated}
        return sorted({*self.found.unwrapped.sources, *scripts, *(reading.used - generated)} - {""})


def _unread_files_sentences(unread: Mapping[str, str]) -> list[str]:
    """Return the sentence that lists the files that were not read, as a list; empty if all were."""
    named = [f"{name} ({why})" for name, why in islice(unread.items(), UNREAD_MAX)]
    more = f", and {len(unread) - len(named)} more" if len(unread) > len(named) else ""
    return [f"Files that were not read: {', '.join(named)}{more}."] if unread else []


def _note_start_scripts(reading: Reading) -> None:
    """Add to a reading the condition that start scripts may change the servers' settings, if there are any."""
    if scripts := [str(place) for nodes in reading.deployment.nodes for place in nodes.start_scripts]:
        reading.conditions.append(
            f"The settings of the servers are assumed, since a start script may change them "
            f"({places_text(scripts, 2)}). A dump of the running cluster shows the real ones."
        )


def _needed_node_counts(reading: Reading) -> Iterator[int]:
    """Yield, for each of the user's settings that asks for a number of replicas, that number plus one node that may
    fail. A cluster is not scaled down below these counts."""
    pattern = readers()[reading.tables["cluster"]["system"]].signs.copies
    for value in reading.settings.assignments:
        if value.is_given and re.fullmatch(pattern, value.key.lower()) and re.fullmatch(r"\d{1,4}", value.text):
            yield int(value.text) + 1


def _overriding_lines(script: TextFile, cluster: FoundCluster) -> Iterator[Place]:
    """Yield the lines of a script that give one of the cluster's servers options, or edit its file."""
    patterns = [readers()[cluster.system].signs.options]
    names = {re.escape(file.path.name.lower()) for file in cluster.unwrapped.servers}
    patterns += [rf"(?:\bsed\b|\benvsubst\b|>>).*{name}" for name in sorted(names)]
    changes = re.compile("|".join(patterns))
    for number, line in enumerate(plain_text(script).split("\n"), 1):
        if changes.search(line):
            yield script.place(number)
