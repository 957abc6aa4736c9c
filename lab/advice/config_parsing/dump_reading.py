"""Shared code for parsing a dump: the saved output of the admin commands that show a running cluster's settings.

`Advisor.dump_commands` lists those commands.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Final

from lab.advice.config_parsing.candidate_files import candidates
from lab.advice.config_parsing.dump_commands import DumpCommand
from lab.advice.config_parsing.unwrapping import Form, Gap, Lack, SourceFiles, Unwrapped
from lab.advice.formats.command_output import Output, outputs_among
from lab.plan.settings.declared import Declarations
from lab.plan.settings.deployment import Deployment, Fact, NodeSet, Outage, Override, ReplicaList
from lab.plan.settings.formats.text_files import Place, TextFile, places_text, unwrapped_file
from lab.plan.settings.resolved import Resolved
from lab.systems.interface.versions import version_numbers

Values = dict[str, Fact[str]]
"""The settings of one node or topic by their names."""

NOT_EDITABLE: Final = (
    "Advice cites lines of the dump; make each change in the files that your cluster is deployed from."
)
ONLY_RELEVANT: Final = (
    "The other settings in the dump: it does not tell yours from defaults, so only those for storage, replication, "
    "failover and limits are applied."
)


class Dump:
    """Collects what the outputs tell about one cluster."""

    def __init__(self, outputs: Sequence[Output], files: Sequence[TextFile]) -> None:
        self.outputs = outputs
        self.servers: list[TextFile] = []
        self.topics: list[TextFile] = []
        self.nodes: list[NodeSet] = []
        self.versions: list[Fact[str]] = []
        self.server = ""  # as in `Deployment`
        self.stored_settings: Values = {}
        self.outages: list[Outage] = []
        self.replica_lists: list[ReplicaList] = []
        self.overrides: list[Override] = []
        self.assumed: list[str] = []
        self.left_out: list[str] = []
        self.mistakes: list[str] = []
        self.sources = {output.file.name for output in outputs}
        self.is_of_several_clusters = False
        self._beside = [file for file in candidates(files) if file.name not in self.sources]
        self._where = places_text(output.file.name for output in outputs)
        self._gaps: list[Gap] = []
        self._identities: dict[str, tuple[object, Place]] = {}

    def beside(self, is_wanted: Callable[[TextFile], object]) -> list[TextFile]:
        """Return the configuration files of a kind that lie beside the dump."""
        return [*filter(is_wanted, self._beside)]

    def add_server(self, name: str, origin: Place, values: Mapping[str, Fact[str]], separator: str) -> None:
        """Add the native file of a node, with a line for each value."""
        lines = [(key + separator + " ".join(one.value.split()), one.place) for key, one in values.items()]
        self.servers.append(unwrapped_file(f"node-{len(self.servers) + 1}/{name}", origin, lines))

    def add_topics(self, name: str, lines: Iterable[tuple[str, Place]]) -> None:
        """Add a native file of topics, unless it has no lines."""
        if placed := [*lines]:
            first = placed[0][1]
            self.topics.append(
                unwrapped_file(f"topics-{len(self.topics) + 1}/{name}", Place(first.name, first.path), placed)
            )

    def lacks(self, what: Lack, command: DumpCommand, *, stops: bool = False) -> None:
        """Note that an output is missing."""
        self._gaps.append(Gap(what, command, self._where, stops))

    def lacks_servers(
        self, command: DumpCommand, is_theirs: Callable[[TextFile], object] = bool, *, stops: bool = False
    ) -> None:
        """Note that the settings of servers are missing, unless files or manifests have a file that ``is_theirs``."""
        self._gaps.append(Gap(Lack.SERVERS, command, self._where, stops, is_theirs))

    def refuse(self, where: Place, words: str, command: DumpCommand) -> None:
        """Note an output that cannot be used, with the command whose output can."""
        self.mistakes.append(f"{where}: {words}; the lab reads the whole output of `{command.command}`")

    def identify(self, noun: str, value: object, place: Place) -> None:
        """Note something that all outputs of one cluster share, such as its name."""
        first, first_place = self._identities.setdefault(noun, (value, place))
        if first != value and not self.is_of_several_clusters:
            self.is_of_several_clusters = True
            self.mistakes.append(
                f"{place}: this is another cluster than in {first_place}, as the {noun} shows; "
                "put the dump of each into a folder of its own"
            )

    def unwrapped(self, name: str) -> Unwrapped:
        """Return the result. Of nodes in the middle of an upgrade, the oldest version counts."""
        version = min(self.versions, key=lambda one: version_numbers(one.value), default=None)
        versions = sorted({one.value for one in self.versions}, key=version_numbers)
        mixed = f"Your nodes run {' and '.join(versions)}. The lab's nodes have one version, which --version chooses."
        outages = {(outage.topic, outage.problem): outage for outage in reversed(self.outages)}  # several nodes tell it
        return Unwrapped(
            Form.DUMP,
            name,
            sorted(self.sources),
            servers=self.servers,
            topics=self.topics,
            deployment=Deployment(
                version,
                self.server,
                tuple(self.nodes),
                tuple(self.stored_settings.items()),
                outages=tuple(outages.values()),
                replica_lists=tuple(self.replica_lists),
                overrides=tuple(dict.fromkeys(self.overrides)),
            ),
            assumed=[NOT_EDITABLE, *self.assumed] if self.servers else self.assumed,
            conditions=[mixed] if versions[1:] else [],
            left_out=self.left_out,
            mistakes=[*dict.fromkeys(self.mistakes)],
            gaps=self._gaps,
        )


def unwrap_dumps(
    source: SourceFiles, is_own: Callable[[Output], object], read: Callable[[Dump], None]
) -> list[Unwrapped]:
    """Return the cluster that ``read`` finds in the outputs of a system; of several clusters, that of each folder."""
    outputs = [*filter(is_own, source.parsed(outputs_among))]
    if not outputs:
        return []
    read(whole := Dump(outputs, source.files))
    folders = dict.fromkeys(_folder(output.file) for output in outputs)
    if not whole.is_of_several_clusters or len(folders) == 1:
        return [whole.unwrapped("dump")]
    clusters = []
    for folder in folders:
        files = [file for file in source.files if _folder(file) == folder]
        read(dump := Dump([output for output in outputs if _folder(output.file) == folder], files))
        clusters.append(dump.unwrapped(folder))
    return clusters


def without_minor_defaults(values: Values, declared: Declarations) -> Values:
    """Return the values without those that decide nothing and are the vendor's default. They are not the owner's
    choice, so the lab may deviate from them as it does with files."""
    defaults = Resolved(declared)

    def is_minor_default(name: str, text: str) -> bool:
        default = None if declared[name].deciding else defaults.default(name)
        return default is not None and declared[name].is_same(text, default.text)

    return {name: one for name, one in values.items() if not is_minor_default(name, one.value)}


def text_of(values: Values, name: str) -> str:
    """Return a value; empty if there is none."""
    return values[name].value if name in values else ""


def _folder(file: TextFile) -> str:
    return str(Path(file.name).parent)
