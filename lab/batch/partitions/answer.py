"""The answer of a partition matrix: sentences that follow from the figures of its cells."""

from collections.abc import Callable, Iterator, Mapping, Sequence

from checkers.declarations.remedy import Remedy, combined
from checkers.text.formatting import joined, listed, many
from lab.batch.partitions.figures import Figures, seconds_text
from lab.batch.partitions.matrix import Matrix
from lab.batch.suite_cells import INVALID, VALID

Cells = Mapping[str, Figures]
"""Those of one column, by the names of their cuts."""


def answer(matrix: Matrix, longest_list: int | None = None) -> list[str]:
    """Return how many cuts were tried, and which of them lose messages or stop the service. With several columns, each
    has one text.

    A list of names is shortened to about `longest_list` characters. With 0, only the numbers of cuts are given.
    """
    texts = [_tried(matrix)]
    for column, cluster in matrix.clusters.items():
        cells = {cut: figures for (cut, own), figures in matrix.figures.items() if own == column}
        sentences = list(_Sentences(cells, longest_list, has_all_cuts=not cluster.untried).all(cluster.to_copy))
        texts += [f"{matrix.heading(column)}: {' '.join(sentences)}"] if len(matrix.clusters) > 1 else sentences
    return [*texts, *matrix.untested]


def shortened(names: Sequence[str], longest: int | None) -> str:
    """Return as many names as fit into about so many characters, and one at least."""
    fitting = (count for count in range(len(names), 1, -1) if longest is None or len(joined(names, count)) <= longest)
    return joined(names, next(fitting, 1))


def _tried(matrix: Matrix) -> str:
    lacking = {cut for (cut, _), figures in matrix.figures.items() if not any(run.ran for run in figures.runs)}
    untried = {name for cluster in matrix.clusters.values() for name in cluster.untried} - matrix.cuts.keys()
    others = "; --cuts roles has the others" * bool(untried)
    return f"Tried {len(matrix.cuts) - len(lacking)} of {many(len(matrix.cuts) + len(untried), 'cut')}{others}."


class _Sentences:
    """The answer for one column."""

    def __init__(self, cells: Cells, longest_list: int | None, *, has_all_cuts: bool) -> None:
        self._cells = cells
        self._longest_list = longest_list
        self._undecided = self._where(lambda cell: cell.verdict not in (VALID, INVALID))
        self._no_cut = "No cut with a verdict" if self._undecided else "No cut" if has_all_cuts else "No tried cut"

    def all(self, to_copy: Remedy) -> Iterator[str]:
        """Yield all sentences. `to_copy` is the cluster's remedy for single copies."""
        yield from self._losses()
        yield from self._outages()
        invalid = self._where(lambda cell: cell.verdict == INVALID and not cell.lost)
        yield from self._with_reasons(invalid, "are invalid", "is invalid")
        yield from self._with_reasons(self._undecided, "have no verdict", "has no verdict")
        yield from self._advice(to_copy)

    def _losses(self) -> Iterator[str]:
        if by_cut := self._where(lambda cell: cell.lost and not cell.is_lost_by_failover):
            yield f"{self._named(by_cut, 'lose', 'messages')}."
        if by_failover := self._where(lambda cell: cell.is_lost_by_failover):
            subject = self._named(by_failover, "lose", "messages if the leader then fails")
            yield f"{subject}. The leader had acknowledged them with one copy."
        if at_risk := self._where(lambda cell: cell.single_copies and not cell.lost):
            unit = next(iter(at_risk.values())).unit
            yield f"{self._named(at_risk, 'leave', f'acknowledged {unit}s on one node only')}."
        if perhaps := self._where(lambda cell: cell.may_have_lost):
            yield f"{self._named(perhaps, 'may lose', 'messages', 'may lose')}."
        is_counted = any(cell.lost is not None for name, cell in self._cells.items() if name not in self._undecided)
        if is_counted and not (by_cut or by_failover or at_risk or perhaps):
            yield f"{self._no_cut} loses messages."

    def _outages(self) -> Iterator[str]:
        stopping = self._where(lambda cell: cell.sends and cell.sends.stops)
        partly = {name: cell for name, cell in stopping.items() if cell.sends and cell.sends.is_partial}
        pausing = self._where(lambda cell: cell.pauses, but=stopping)
        longest_s = max((outage.seconds for cell in pausing.values() for outage in cell.pauses), default=0.0)
        unmeasured = self._where(lambda cell: cell.sends is None and cell.verdict in (VALID, INVALID))
        kinds = (
            ({name: cell for name, cell in stopping.items() if name not in partly}, "stop", "the service"),
            (partly, "stop", "a part of the service"),
            (self._where(lambda cell: cell.stops_service, but=stopping), "stop", "the deliveries"),
            (pausing, "pause", f"the service for up to {seconds_text(longest_s)}"),
            (
                self._where(lambda cell: any(one.follows_healing for one in cell.outages)),
                "interrupt",
                "the service after the healing",
            ),
            (unmeasured, "leave", "the service unmeasured"),
        )
        yield from (f"{self._named(cells, verb, rest)}." for cells, verb, rest in kinds if cells)
        if not any(cells for cells, _, _ in kinds) and len(self._undecided) < len(self._cells):
            yield f"{self._no_cut} stops the service."

    def _advice(self, to_copy: Remedy) -> Iterator[str]:
        """Yield the known defects behind the losses, and what prevents the losses and the single copies."""
        cells = self._cells.values()
        if defects := dict.fromkeys(one for cell in cells for run in cell.runs if run.lost for one in run.known_losses):
            yield f"Known defects: {listed(defects)}."
        remedies = [to_copy] * any(cell.single_copies for cell in cells) + [cell.remedy for cell in cells]
        if remedy := combined(remedies):
            yield f"Against a loss, use {listed(remedy.phrases()).replace('`', '')}."

    def _where(self, applies: Callable[[Figures], object], but: Cells | None = None) -> dict[str, Figures]:
        return {name: cell for name, cell in self._cells.items() if applies(cell) and name not in (but or ())}

    def _named(self, cells: Cells, verb: str, rest: str, singular: str = "") -> str:
        """Return the beginning of a sentence about what some cuts do."""
        if self._longest_list != 0:
            return f"Cuts that {f'{verb} {rest}'.strip()}: {shortened(list(cells), self._longest_list)}"
        return f"{many(len(cells), 'cut')} {verb if len(cells) > 1 else singular or f'{verb}s'} {rest}".strip()

    def _with_reasons(self, cells: Cells, verb: str, singular: str) -> Iterator[str]:
        """Yield a sentence for each reason that these cells have."""
        for reason in dict.fromkeys(cell.reason for cell in cells.values()):
            alike = {name: cell for name, cell in cells.items() if cell.reason == reason}
            yield f"{self._named(alike, verb, '', singular)} ({reason})."
