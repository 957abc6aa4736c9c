"""What the programs' column of a candidate shows."""

from dataclasses import dataclass

from lab.assessment.conclusions.downtime import Stop, Wait, stop_of
from lab.assessment.program_result import CONSUMER_START, ProgramResult, ProgramRow, Programs
from lab.assessment.result import Candidate, Result, Row


@dataclass(frozen=True, slots=True)
class ProgramTable:
    """The events that the programs took part in, each with the row of the lab's clients and with theirs. It is empty
    for an assessment without programs."""

    pairs: tuple[tuple[Row, ProgramRow], ...]
    common: Programs

    def having(self, *results: ProgramResult) -> list[Row]:
        """Return the events in which the programs had one of these results."""
        return [row for row, programs in self.pairs if programs.result in results]

    @property
    def without_result(self) -> list[Row]:
        """The events in which the programs are undecided, or could not be tried."""
        return self.having(ProgramResult.UNDECIDED, ProgramResult.NOT_TRIED)

    @property
    def stuck(self) -> list[Row]:
        """The events after which a program never went on, with or without a loss."""
        return [row for row, programs in self.pairs if programs.stuck]

    @property
    def stuck_programs(self) -> list[str]:
        """The names of those programs."""
        return list(dict.fromkeys(name for _, programs in self.pairs for name in programs.stuck))

    @property
    def with_own_failure(self) -> list[Row]:
        """The events in which the programs lost messages or stopped, and the row of the lab's clients clears the
        cluster of that."""
        return [row for row, programs in self.pairs if _is_own_failure(row, programs)]

    @property
    def with_unexplained_loss(self) -> list[Row]:
        """The events in which only the programs lost messages, but the cluster is not known to rule that out."""
        losing = ((row, programs) for row, programs in self.pairs if programs.lost and not row.lost)
        return [row for row, programs in losing if not _is_own_loss(row, programs)]

    @property
    def longest_wait(self) -> Wait | None:
        """The longest wait of a program that went on by itself, without the time for which the lab kept it down."""
        resumed = [(row, own) for row, own in self.pairs if not (own.stuck or own.waited_for_healing)]
        waits = [(own.producer_down_s or 0.0, row) for row, own in resumed]
        waits += [((own.consumers_down_s or 0.0) - own.consumer_away_s, row) for row, own in resumed]
        seconds, row = max(waits, key=lambda pair: pair[0], default=(0.0, None))
        if row is None or not seconds:
            return None
        return Wait(seconds, row, omits_fault=any(own.longest_down_s > seconds for _, own in self.pairs))

    @property
    def loses(self) -> bool:
        """Whether the programs have lost or skipped messages, even if that is accepted."""
        return bool(self.having(ProgramResult.LOSS) or self.common.skipped_at_start)

    @property
    def fails_gate_by_loss(self) -> bool:
        """Whether such a loss counts for the exit code."""
        return self.common.gate != "valid" or any(row.lost and not row.is_accepted for _, row in self.pairs)

    @property
    def fails_gate_by_standstill(self) -> bool:
        """Whether a program that never went on counts for the exit code."""
        return any(row.stuck and not row.is_accepted for _, row in self.pairs)

    @property
    def accepted_failures(self) -> set[str]:
        """The names of the events, and of the start, whose result only --accept keeps from the exit code."""
        events = {row.event for row, programs in self.pairs if programs.gate != programs.result.gate}
        return events | ({CONSUMER_START} if self.common.skipped_at_start and self.common.is_start_accepted else set())

    @property
    def has_passed(self) -> bool:
        """Whether nothing speaks against the programs."""
        return not self.loses and all(programs.result is ProgramResult.NO_LOSS for _, programs in self.pairs)


def _is_own_loss(row: Row, programs: ProgramRow) -> bool:
    """Without a promise the lab's clients may just have been lucky, unless the messages are still there."""
    return bool(programs.lost) and not row.lost and (row.result is Result.PROMISED or programs.never_handled > 0)


def _is_own_failure(row: Row, programs: ProgramRow) -> bool:
    has_recovered = not (row.never_recovered or row.breakdown or stop_of(row) is Stop.ENDLESS)
    has_stalled_alone = programs.result is ProgramResult.STALL and stop_of(row) is None
    return _is_own_loss(row, programs) or (has_recovered and (bool(programs.stuck) or has_stalled_alone))


def program_table(candidate: Candidate) -> ProgramTable:
    """Return the programs' column of a candidate."""
    pairs = tuple((row, row.programs) for row in candidate.rows if row.programs is not None)
    return ProgramTable(pairs, candidate.programs or Programs())
