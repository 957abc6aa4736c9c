"""Parses the fault options ``window`` and ``longest``, which block replication or fsyncs just before a fault. Pure."""

from collections.abc import Callable, Mapping

from nemesis.effects import Effect
from nemesis.fault import Fault
from nemesis.kind import Option
from nemesis.parsing.option_values import CatalogueError, parse_seconds, render_nearest
from nemesis.parsing.request import FaultSpec, Request
from nemesis.timing.risk_window import FSYNC_AND_OUTSIDE, LONGEST_MAX_S, LONGEST_S, Stopped, WindowRequest
from nemesis.vocabulary import effects_of


def window_options(fault: str, ending: str) -> tuple[Option, Option]:
    """Return the declarations of the options ``window`` and ``longest``, which stop replication for a short time just
    before a fault.

    `fault` is the fault's text for the examples, and `ending` the part of the help that is special to it.
    """
    example = f"{fault},window=replication"
    help_text = f"replication: during its last few sends, the target's packets to the other brokers are lost; {ending}"
    help_text += "; outside-replication: several targets still reach each other"
    return (
        Option("window", help_text, example),
        Option(
            "longest", "the window ends after this time at the latest; by default 500ms", f"{example},longest=200ms"
        ),
    )


def spec_after_window(
    request: Request, fault: Callable[..., Fault], shown: Mapping[str, str] | None = None, **arguments: object
) -> FaultSpec:
    """Return a `FaultSpec` that builds the class `fault` with the request's target, `arguments` and optional window.

    A window (``window=``) is a short stop of replication or fsyncs just before the fault. `shown` has the options that
    the history records; None for all.
    """
    return request.spec_on_targets(fault, shown, window=_parse_window(request.text, request.options), **arguments)


def _parse_window(text: str, options: Mapping[str, str]) -> WindowRequest | None:
    """Parse options such as ``window=replication,longest=200ms``, which stop replication or fsyncs just before a fault.

    Return None without a window. Raises CatalogueError, whose message quotes `text`, the whole fault.
    """
    value = options.get("window")
    if value is None:
        if "longest" in options:
            raise CatalogueError(f"{text}: longest is the length of a window; add one, such as window=replication")
        return None
    what_to_stop = _parse_what_to_stop(text, value)
    _check_window_fits_fault(text, what_to_stop)
    cuts_links_to_non_targets = value in (Stopped.OUTSIDE_REPLICATION, FSYNC_AND_OUTSIDE)
    return WindowRequest(what_to_stop, _longest_s(text, options), cuts_outside=cuts_links_to_non_targets)


def _parse_what_to_stop(text: str, value: str) -> Stopped:
    """Return whether a value of the option ``window`` stops fsyncs or replication. Raises CatalogueError."""
    if value == FSYNC_AND_OUTSIDE:  # "fsync+outside-replication", whose second half the caller handles
        return Stopped.FSYNC
    known_values = [member.value for member in Stopped]
    if value not in known_values:
        raise CatalogueError(f"{text}: window={value}{render_nearest(value, known_values)}")
    return Stopped(value)


def _check_window_fits_fault(text: str, what_to_stop: Stopped) -> None:
    """Raise CatalogueError if the fault `text` does not support its option ``window=``.

    That option stops fsyncs, or cuts replication links, just before the fault.
    """
    effects = effects_of(text)
    if what_to_stop is Stopped.FSYNC and not effects.has(Effect.LOSES_UNSYNCED):
        raise CatalogueError(f"{text}: an fsync matters only to a power cut; write window=replication, or use power")
    # A permanent fault (destroy without rejoin=yes) is never healed, so the links would stay cut.
    if effects.permanent:
        raise CatalogueError(f"{text}: the cut of this window lasts until the healing; add rejoin=yes")


def _longest_s(text: str, options: Mapping[str, str]) -> float:
    """Return the option ``longest`` in seconds, or its default. Raises CatalogueError if it is out of range."""
    longest_s = parse_seconds(text, "longest", options["longest"]) if "longest" in options else LONGEST_S
    if not 0 < longest_s <= LONGEST_MAX_S:
        raise CatalogueError(
            f"{text}: a window lasts from 1ms to {LONGEST_MAX_S:g}s; make a longer one a fault of its own"
        )
    return longest_s
