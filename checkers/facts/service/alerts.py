"""Reads the alerts that the monitoring raised during a run, and finds the fault that each alert belongs to."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from checkers.facts.faults.fault_effects import CHANGES_ROLES
from checkers.facts.faults.nemesis_events import Phases
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import History

MAX_ALERT_DELAY_NS: Final = 15_000_000_000
"""An alert may begin up to this long after the healing and still report the fault, for example as a change of
leader."""
MAX_AFTEREFFECT_DELAY_NS: Final = 30_000_000_000
"""An alert may begin up to this long after the healing and still be explained by the fault: a RocketMQ release needs
20 s to start, and its lag is reported then."""


@dataclass(frozen=True, slots=True)
class Alert:
    """One alert, with times in nanoseconds since the run began. `end` is None if it was still active at the end."""

    name: str
    text: str
    begin: int
    end: int | None
    op: int


@dataclass(frozen=True, slots=True)
class Notice:
    """How the monitoring noticed a fault. `alert` is the first alert that began with it, None if there is none;
    `doubt` is a text that says why this may be wrong, empty if it is clear."""

    fault: RecordedFault
    alert: Alert | None
    doubt: str = ""

    @property
    def after_s(self) -> tuple[float, float] | None:
        """Return the (minimum, maximum) seconds from the fault to its alert; None without an alert.

        It is a range because the fault took effect at some time during its injection.
        """
        if self.alert is None:
            return None
        least_ns = max(0, self.alert.begin - self.fault.inject_end)
        most_ns = self.alert.begin - self.fault.inject_begin
        return least_ns / 1e9, most_ns / 1e9

    def to_json(self) -> dict[str, Any]:
        """Return the fault and its first alert as JSON values. `after` is the alert's delay: [least, most] seconds."""
        after = self.after_s
        return {
            "fault": self.fault.id,
            "title": self.fault.title,
            "after": None if after is None else [round(seconds, 3) for seconds in after],
            "alert": None if self.alert is None else self.alert.name,
            "text": "" if self.alert is None else self.alert.text,
            "doubt": self.doubt,
        }


def alerts(history: History) -> tuple[Alert, ...]:
    """Pair the events at which alerts fired and ended, and return the alerts in the order in which they began."""
    firing_by_id: dict[str, Alert] = {}
    ended: list[Alert] = []
    for event in history.lab("alert"):
        fields: Mapping[str, Any] = event.value if isinstance(event.value, dict) else {}
        name = str(fields.get("name", ""))
        alert_id = str(fields.get("id", name))  # several alerts may have one name
        if fields.get("state") == "firing":
            if alert_id not in firing_by_id:
                firing_by_id[alert_id] = Alert(name, str(fields.get("text", "")), event.time, None, event.index)
        elif (alert := firing_by_id.pop(alert_id, None)) is not None:
            ended.append(Alert(alert.name, alert.text, alert.begin, event.time, alert.op))
    return tuple(sorted((*ended, *firing_by_id.values()), key=lambda alert: (alert.begin, alert.op)))


def notices(
    all_alerts: Sequence[Alert], faults: Sequence[RecordedFault], span: Phases
) -> tuple[list[Notice], list[Alert]]:
    """Match the monitoring's alerts to the `faults`. Return each fault with its first alert, and separately
    the alerts during the load that no fault explains. Commands and planned changes of roles need no alert."""
    faults_needing_alert = [fault for fault in faults if not fault.has_only(*CHANGES_ROLES) and not fault.is_command]
    fault_notices = []
    for fault in faults_needing_alert:
        first_alert = _first_alert(fault, faults_needing_alert, all_alerts)
        if fault.inject_end < span.load_begin:
            why_inconclusive = "it came before the monitoring began"
        else:
            why_inconclusive = _why_inconclusive(fault, first_alert, faults_needing_alert, all_alerts)
        fault_notices.append(Notice(fault, first_alert, why_inconclusive))
    under_load = [alert for alert in all_alerts if _fired_under_load(alert, span)]
    unexplained = [alert for alert in under_load if not _is_explained_by_fault(alert, faults)]
    return fault_notices, unexplained


def _first_alert(fault: RecordedFault, faults: Sequence[RecordedFault], all_alerts: Sequence[Alert]) -> Alert | None:
    """Return the first alert that began during a fault, or soon after its healing and before the next fault."""
    later_injections = [later.inject_begin for later in faults if later.inject_begin > fault.heal_end]
    next_injection = min(later_injections, default=math.inf)
    latest_begin = fault.heal_end + MAX_ALERT_DELAY_NS
    for alert in all_alerts:
        if fault.inject_begin <= alert.begin <= latest_begin and alert.begin < next_injection:
            return alert
    return None


def _is_explained_by_fault(alert: Alert, faults: Sequence[RecordedFault]) -> bool:
    """Tell whether an alert began during some fault, or within `MAX_AFTEREFFECT_DELAY_NS` of its healing."""
    return any(fault.inject_begin <= alert.begin <= fault.heal_end + MAX_AFTEREFFECT_DELAY_NS for fault in faults)


def _fired_under_load(alert: Alert, span: Phases) -> bool:
    """Tell whether an alert began during the load, or began earlier and was still active well after the load had
    begun."""
    if alert.begin >= span.load_begin:
        return alert.begin <= span.load_end
    startup_end = span.load_begin + MAX_ALERT_DELAY_NS
    return startup_end <= span.load_end and (alert.end is None or alert.end > startup_end)


def _why_inconclusive(
    fault: RecordedFault, first: Alert | None, faults: Sequence[RecordedFault], all_alerts: Sequence[Alert]
) -> str:
    """Return why it is unclear whether the monitoring noticed a `fault`; "" if it is clear.

    Without a `first` alert, an older one may still have been firing. With one, another fault may have raised it.
    """
    if first is None:
        for alert in all_alerts:
            had_ended = alert.end is not None and alert.end <= fault.inject_begin
            if alert.begin < fault.inject_begin and not had_ended:
                return f"{alert.name} had begun before the fault and was still active"
        return ""
    for other in faults:
        if other.id != fault.id and other.covers(first.begin):
            return f"the alert may belong to {other.mention}"
    return ""
