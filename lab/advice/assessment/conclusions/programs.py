"""For `lab assess`: pairs the results of the user's own programs with those of the lab's clients, per failure."""

from dataclasses import dataclass

from lab.advice.assessment.conclusions.downtime import Stop, Wait, service_stop
from lab.advice.assessment.event_result import Result, Row
from lab.advice.assessment.program_result import CONSUMER_START, ProgramResult, ProgramRow, Programs
from lab.advice.assessment.result import Candidate


@dataclass(frozen=True, slots=True)
class ProgramTable:
    """The events that the programs took part in, each with the row of the lab's clients and with theirs. It is empty
    for an assessment without programs."""

    pairs: tuple[tuple[Row, ProgramRow], ...]
    common: Programs

    def rows_with_result(self, *results: ProgramResult) -> list[Row]:
        """Return the events in which the user's programs had one of these results."""
        return [row for row, programs in self.pairs if programs.result in results]

    @property
    def undecided_rows(self) -> list[Row]:
        """The events in which the programs are undecided, or could not be tried."""
        return self.rows_with_result(ProgramResult.UNDECIDED, ProgramResult.NOT_TRIED)

    @property
    def stuck(self) -> list[Row]:
        """The events after which a program never went on, with or without a loss."""
        return [row for row, programs in self.pairs if programs.stuck]

    @property
    def stuck_programs(self) -> list[str]:
        """The names of the user's programs that never went on after some event."""
        return list(dict.fromkeys(name for _, programs in self.pairs for name in programs.stuck))

    @property
    def rows_failed_by_programs(self) -> list[Row]:
        """The events in which the user's programs lost messages or stopped, while the run with the lab's clients shows
        that the cluster is not the cause."""
        return [row for row, programs in self.pairs if _is_failure_by_programs(row, programs)]

    @property
    def unexplained_loss_rows(self) -> list[Row]:
        """The events in which only the user's programs lost messages, but the cluster may still be the cause."""
        losing = ((row, programs) for row, programs in self.pairs if programs.lost and not row.measured.lost)
        return [row for row, programs in losing if not _is_loss_by_programs(row, programs)]

    @property
    def longest_wait(self) -> Wait | None:
        """The longest wait of a user's program that went on by itself, without the time for which the lab kept it down.
        None if no such program waited."""
        resumed = [
            (row, programs) for row, programs in self.pairs if not (programs.stuck or programs.waited_for_healing)
        ]
        waits = [(programs.producer_down_s or 0.0, row) for row, programs in resumed]
        waits += [((programs.consumers_down_s or 0.0) - programs.consumer_away_s, row) for row, programs in resumed]
        longest_s, longest_row = max(waits, key=lambda pair: pair[0], default=(0.0, None))
        if longest_row is None or not longest_s:
            return None
        omits_fault = any(programs.longest_down_s > longest_s for _, programs in self.pairs)
        return Wait(longest_s, longest_row, omits_fault)

    @property
    def loses(self) -> bool:
        """Whether the programs have lost or skipped messages, even if that is accepted."""
        return bool(self.rows_with_result(ProgramResult.LOSS) or self.common.skipped_at_start)

    @property
    def fails_gate_by_loss(self) -> bool:
        """Whether the user's programs have lost or skipped messages that --accept does not excuse."""
        return self.common.gate != "valid" or any(row.lost and not row.is_accepted for _, row in self.pairs)

    @property
    def fails_gate_by_standstill(self) -> bool:
        """Whether a user's program never went on after an event that --accept does not excuse."""
        return any(row.stuck and not row.is_accepted for _, row in self.pairs)

    @property
    def accepted_failures(self) -> set[str]:
        """The names in --accept that excuse a result of the user's programs which would otherwise change the exit
        code."""
        names = {row.event for row, programs in self.pairs if programs.gate != programs.result.gate}
        if self.common.skipped_at_start and self.common.is_start_accepted:
            names.add(CONSUMER_START)
        return names

    @property
    def has_passed(self) -> bool:
        """Whether the user's programs lost nothing in any event, as the cluster promises. It is true without
        programs."""
        return not self.loses and all(programs.result is ProgramResult.NO_LOSS for _, programs in self.pairs)


def _is_loss_by_programs(row: Row, programs: ProgramRow) -> bool:
    """Return whether the user's programs, and not the cluster, have lost messages in an event.

    `row` is the same event with the lab's clients, which must have lost nothing. Since that may be luck, the cluster's
    settings must also guarantee it, or the messages that the programs missed must still be stored.
    """
    return (
        bool(programs.lost) and not row.measured.lost and (row.result is Result.PROMISED or programs.never_handled > 0)
    )


def _is_failure_by_programs(row: Row, programs: ProgramRow) -> bool:
    """Return whether the user's programs have lost messages or stopped in an event, while the cluster served the lab's
    clients in the same event (`row`)."""
    has_recovered = not (row.measured.never_recovered or row.judgement.breakdown or service_stop(row) is Stop.ENDLESS)
    has_stalled_alone = programs.result is ProgramResult.STALL and service_stop(row) is None
    return _is_loss_by_programs(row, programs) or (has_recovered and (bool(programs.stuck) or has_stalled_alone))


def program_table(candidate: Candidate) -> ProgramTable:
    """Return the results of the user's own programs on a cluster, each paired with that of the lab's clients."""
    pairs = tuple((row, row.programs) for row in candidate.rows if row.programs is not None)
    return ProgramTable(pairs, candidate.programs or Programs())
