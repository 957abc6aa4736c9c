"""Valkey's `Driver`: knows its start-up errors, and which settings of a test plan would load or run other code."""

from typing import Final

from lab.plan.plan import Plan
from lab.systems.driver import RefusalLines
from lab.systems.interface.program_settings import programs_in_settings
from lab.systems.system_files.driver import ShippedDriver


class Valkey(ShippedDriver):
    """A Sentinel that gets no votes logs only that the master is down."""

    keeps_messages_in_memory = True
    refusal_lines = RefusalLines(
        at_start=(r"Unable to AUTH to \w+", r"(?:Error|Unexpected) reply to \w+ from \w+: '?-(?:DENIED|NOAUTH)"),
        at_failover=(r"-failover-abort-(?!not-elected)", r"\+failover-state-wait-promotion", r"\+sdown master"),
    )

    def foreign_programs(self, plan: Plan) -> list[str]:
        return programs_in_settings(plan, "loadmodule|(notification|client-reconfig)-script")


DRIVER: Final = Valkey("valkey")
