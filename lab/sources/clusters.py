"""Finds the clusters among a user's files, each with the native files that its reader gets."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from lab.plans.system_names import ENTRIES
from lab.settings.formats.text_files import TextFile
from lab.systems.registry import product_named, recognized_systems
from lab.systems.unwrapping import Form, SourceFiles, Unwrapped


@dataclass(frozen=True, slots=True)
class Found:
    """A cluster. ``beside`` are the files around it that no unwrapper has taken, such as those of clients."""

    system: str
    unwrapped: Unwrapped
    beside: Sequence[TextFile]


def clusters_in(files: Sequence[TextFile]) -> Iterator[Found]:
    """Yield the clusters that the files describe. Raises FormatError."""
    shared = SourceFiles(files)
    pieces = {name: [one for unwrap in product_named(name).unwrappers() for one in unwrap(shared)] for name in ENTRIES}
    taken = {name for own in pieces.values() for piece in own for name in piece.sources}
    beside = [file for file in files if file.name not in taken]
    native = recognized_systems(beside)
    for system, own in pieces.items():
        clusters = sorted((piece for piece in own if piece.has_servers), key=lambda one: one.form is not Form.DUMP)
        if len(clusters) == 2 and clusters[0].form is Form.DUMP and clusters[1].form is not Form.DUMP:
            clusters = [_joined(*clusters)]
        if not clusters and (own or system in native):
            clusters = [Unwrapped(Form.NATIVE, system, ())]
        for cluster in clusters:
            whole = cluster
            for topics in (piece for piece in own if not piece.has_servers):
                whole = _joined(whole, topics)
            yield Found(system, whole, beside)


def _joined(first: Unwrapped, second: Unwrapped) -> Unwrapped:
    return replace(
        first,
        sources=[*first.sources, *second.sources],
        servers=first.servers or second.servers,
        topics=first.topics or second.topics,
        deployment=first.deployment.completed_by(second.deployment),
        assumed=[*first.assumed, *second.assumed],
        conditions=[*first.conditions, *second.conditions],
        left_out=[*first.left_out, *second.left_out],
        mistakes=[*first.mistakes, *second.mistakes],
    )
