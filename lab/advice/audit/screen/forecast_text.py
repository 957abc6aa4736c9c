"""Prints the losses and outages that `lab audit` predicts for one group of topics, by failure scenario."""

from collections.abc import Iterator, Sequence

from checkers.text.formatting import many
from lab.advice.audit.result import JudgedTopic
from lab.advice.audit.screen.wrapping import WIDTH, wrap_text
from lab.advice.findings.forecast import SERVICE_TEXT, Forecast, Loss, Service


def all_outcome_lines(forecasts: Sequence[Forecast], width: int = WIDTH) -> Iterator[str]:
    """Yield the terminal lines for all predicted outcomes: a list item for each outcome with the failure events that
    lead to it, the worst first, and then the assumed values."""
    events_by_outcome: dict[str, list[str]] = {}
    for forecast in sorted(forecasts, key=lambda forecast: (-forecast.loss, -forecast.service)):
        outcome = f"{forecast.loss_text}, service {SERVICE_TEXT[forecast.service]}"
        events_by_outcome.setdefault(outcome, []).append(forecast.event)
    for outcome, events in events_by_outcome.items():
        yield from _list_item(f"{outcome}: {', '.join(events)}", width)
    if conditions := dict.fromkeys(condition for forecast in forecasts for condition in forecast.conditions):
        yield from wrap_text(f"This assumes {', '.join(conditions)}.", "  ", width)


def harmful_outcome_lines(judged: JudgedTopic, width: int = WIDTH, *, is_one_node: bool = False) -> Iterator[str]:
    """Yield the short forecast: list items for the events that may lose messages or stop the service, and a last one
    that counts the rest. If the cluster ``is_one_node``, outages are evident and not listed."""
    assumed = [forecast for forecast in judged.forecasts if forecast.assumes_consumer]
    harmful = [forecast for forecast in judged.forecasts if is_harmful(forecast) and forecast not in assumed]
    for outcome, events in _events_by_harm(harmful, lists_outages=not is_one_node).items():
        yield from _list_item(f"{outcome}: {', '.join(events)}", width)
    rest = ["service stops with the node"] if is_one_node else []
    if harmless := [forecast for forecast in judged.forecasts if not is_harmful(forecast)]:
        degraded = 0 if is_one_node else sum(forecast.service is Service.DEGRADED for forecast in harmless)
        events_text = many(len(harmless), "other event" if harmful else "event")
        rest.append(f"no loss in {events_text}" + (f", {degraded} with a degraded service" if degraded else ""))
    if assumed:
        rest.append(f"{', '.join(forecast.event for forecast in assumed)} depends on your consumers")
    yield from _list_item("; ".join(rest), width)


def _events_by_harm(forecasts: Sequence[Forecast], *, lists_outages: bool) -> dict[str, list[str]]:
    """Return the names of the events by the text of their harm: the losses, the largest first, and then the outages."""
    events: dict[str, list[str]] = {}
    for forecast in sorted(forecasts, key=lambda forecast: (-forecast.loss, -(forecast.bound_s or 0))):
        if forecast.loss is not Loss.NONE:
            events.setdefault(forecast.loss_text, []).append(forecast.event)
    if lists_outages:
        for forecast in filter(_stops_service, forecasts):
            events.setdefault(f"service {SERVICE_TEXT[forecast.service]}", []).append(forecast.event)
    return events


def is_harmful(forecast: Forecast) -> bool:
    """Return whether an event may lose messages, or stops the service although only one thing fails."""
    return forecast.loss is not Loss.NONE or _stops_service(forecast)


def _stops_service(forecast: Forecast) -> bool:
    """Return whether a single failure stops the service, or interrupts it until an operator acts."""
    return forecast.is_single_failure and forecast.service >= Service.NEEDS_OPERATOR


def _list_item(text: str, width: int) -> list[str]:
    """Return a text as the wrapped lines of an item of a list."""
    return wrap_text(text, "  - ", width, hanging=0)
