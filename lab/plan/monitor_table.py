"""The table [monitor] of a test plan: the monitoring that watches the cluster during a run."""

from typing import Annotated

from msgspec import Struct

from lab.plan.duration import Duration
from lab.plan.key_doc import key_doc

OWN_MONITOR = "lab"
MIN_MONITOR_EVERY = Duration.seconds(0.1)


class Monitor(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The monitoring that watches the run from a host of its own. The result says which faults it noticed, and how
    soon."""

    command: Annotated[
        str,
        key_doc(
            f"{OWN_MONITOR} for `lab monitor`; or a command, run again and again: it exits with 0 while all is well",
            "./check.sh",
            without="no monitoring",
        ),
    ] = ""
    every: Annotated[
        Duration, key_doc("how often the command is run, or the cluster asked", "1s", least=MIN_MONITOR_EVERY)
    ] = Duration.seconds(5)
    alarm: Annotated[
        str, key_doc("for a command that always exits with 0: the text with which it prints an alarm", "[FAIL]")
    ] = ""
    config: Annotated[str, key_doc("the settings file of `lab monitor`", "watch.toml")] = ""
    stays: Annotated[
        bool, key_doc("the command keeps running, and reports its alerts as JSON lines or by webhook", True)
    ] = False
    webhook: Annotated[
        str, key_doc("an address of this machine at which the run also accepts alerts from outside", "127.0.0.1:9099")
    ] = ""

    @property
    def watches(self) -> bool:
        """Whether the plan has any monitoring."""
        return bool(self.command or self.webhook)
