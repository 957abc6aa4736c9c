"""The part of `Cluster` that the code which waits for a user's applications needs, as a Protocol."""

from collections.abc import Sequence
from typing import Protocol

from checkers.programs.observations import Observation
from lab.apps.program_faults.fault_play import AimedFault, FaultPlay
from lab.apps.programs.application_report import ApplicationRecording
from lab.apps.programs.messages import Messages
from lab.apps.programs.program import Program
from lab.plan.plan import Plan


class ProgramCluster(Protocol):
    """The members of `lab.apps.background.cluster.Cluster`, which describes them."""

    plan: Plan
    topics: tuple[str, ...]
    recording: ApplicationRecording

    def note(self, observation: Observation) -> None:
        """Add an observation to the history."""

    def play(self, faults: Sequence[AimedFault], producer: Program, consumers: Sequence[Program]) -> FaultPlay:
        """Begin the faults of a plan."""

    def heal(self) -> None:
        """Heal all open faults."""

    def follow(self, topic: str) -> bool:
        """Let faults go by the leaders of a topic that a program creates."""

    def messages(self, topic: str, *, key: str | None = None) -> Messages:
        """Return the messages of a topic."""

    def habits(self, *topics: str, programs: Sequence[Program] = ()) -> dict[str, list[str]]:
        """Return what the connections of programs show."""

    def store_doubts(self) -> list[str]:
        """Return a sentence for each fault of a store that may have missed the messages."""

    def end_programs(self) -> None:
        """Kill every program that still runs."""
