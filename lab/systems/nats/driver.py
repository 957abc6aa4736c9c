"""The `Driver` of NATS JetStream: its rules for stream names, its start-up errors and the capacity of a stream."""

from typing import Final

from checkers.declarations.loss_bounds import Capacity
from lab.plan.settings.resolved import Resolved
from lab.systems.driver import RefusalLines
from lab.systems.system_files.driver import ShippedDriver
lazy from lab.systems.nats.promise import capacity_of


class Nats(ShippedDriver):
    """A dot would make several tokens of a stream's name."""

    topic_punctuation = "%|_-:"
    routing_settings = ("subjects",)
    refusal_lines = RefusalLines(
        at_start=(
            "Remote server has a duplicate name",
            r"rid:\d+ - authentication error",
            "JetStream cluster requires configured routes",
        )
    )

    def capacity(self, values: Resolved) -> Capacity:
        return capacity_of(values)


DRIVER: Final = Nats("nats")
