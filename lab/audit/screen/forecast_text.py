"""Renders the forecast of one group of topics for a terminal."""

from collections.abc import Iterator, Sequence

from checkers.text.formatting import many
from lab.audit.result import Judged
from lab.audit.screen.wrapping import WIDTH, wrapped
from lab.findings.finding import Basis
from lab.findings.forecast import SERVICE_TEXT, Failure, Forecast, Loss, Service


def all_outcome_lines(forecasts: Sequence[Forecast], width: int = WIDTH) -> Iterator[str]:
    """Yield each outcome with its events, the worst first, and the assumed values."""
    alike: dict[str, list[str]] = {}
    for forecast in sorted(forecasts, key=lambda forecast: (-forecast.loss, -forecast.service)):
        outcome = f"{forecast.loss_text}, service {SERVICE_TEXT[forecast.service]}"
        alike.setdefault(outcome, []).append(forecast.event)
    for outcome, events in alike.items():
        yield from _item(f"{outcome}: {', '.join(events)}", width)
    if conditions := dict.fromkeys(condition for forecast in forecasts for condition in forecast.conditions):
        yield from wrapped(f"This assumes {', '.join(conditions)}.", "  ", width)


def harmful_outcome_lines(judged: Judged, width: int = WIDTH, *, is_one_node: bool = False) -> Iterator[str]:
    """Yield the events that may lose messages, and the single failures that stop the service, unless that is evident
    since the cluster ``is_one_node``. The rest is counted."""
    of_clients = [forecast for forecast in judged.forecasts if _rests_on_assumed_consumer(forecast, judged)]
    harmful = [forecast for forecast in judged.forecasts if is_harmful(forecast) and forecast not in of_clients]
    alike: dict[str, list[str]] = {}
    for forecast in sorted(harmful, key=lambda forecast: (-forecast.loss, -(forecast.bound_s or 0))):
        if forecast.loss is not Loss.NONE:
            alike.setdefault(forecast.loss_text, []).append(forecast.event)
    for forecast in () if is_one_node else filter(_stops_service, harmful):
        alike.setdefault(f"service {SERVICE_TEXT[forecast.service]}", []).append(forecast.event)
    for outcome, events in alike.items():
        yield from _item(f"{outcome}: {', '.join(events)}", width)
    harmless = [forecast for forecast in judged.forecasts if not is_harmful(forecast)]
    rest = ["service stops with the node"] if is_one_node else []
    if harmless:
        degraded = sum(forecast.service is Service.DEGRADED for forecast in harmless if not is_one_node)
        events_text = many(len(harmless), "other event" if harmful else "event")
        rest.append(f"no loss in {events_text}" + (f", {degraded} with a degraded service" if degraded else ""))
    if of_clients:
        rest.append(f"{', '.join(forecast.event for forecast in of_clients)} depends on your consumers")
    yield from _item("; ".join(rest), width)


def is_harmful(forecast: Forecast) -> bool:
    """Return whether an event may lose messages, or stops the service although only one thing fails."""
    return forecast.loss is not Loss.NONE or _stops_service(forecast)


def _stops_service(forecast: Forecast) -> bool:
    return forecast.is_single_failure and forecast.service >= Service.NEEDS_OPERATOR


def _rests_on_assumed_consumer(forecast: Forecast, judged: Judged) -> bool:
    """Return whether only the lab's own consumer causes the loss of an event."""
    causes = [finding for finding in judged.findings if finding.event == forecast.event]
    is_of_consumer = Failure.CONSUMER_DOWN in forecast.failures and not forecast.findings and is_harmful(forecast)
    return is_of_consumer and {finding.basis for finding in causes} == {Basis.ASSUMED_CLIENT}


def _item(text: str, width: int) -> list[str]:
    return wrapped(text, "  - ", width, hanging=0)
