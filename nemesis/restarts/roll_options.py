"""Declares the rolling restart ``roll:`` and parses its options, which choose between `Roll` and `FullRestart`."""

import dataclasses
import re
from collections.abc import Mapping
from functools import partial
from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.injectors.planned_restarts import Change
from nemesis.kind import Drawn, Kind, Option
from nemesis.parsing.option_values import CatalogueError, parse_seconds, render_nearest
from nemesis.parsing.request import FaultSpec, Request
from nemesis.restarts.full_restart import FullRestart
from nemesis.restarts.restart import EPHEMERAL_STEP
from nemesis.restarts.roll import Pace, Roll

WAIT_OPTION_VALUES: Final = ("caught-up", "port")
"""What a roll waits for before it stops the next node."""
_SETTING_SEPARATOR = re.compile(r"\+(?=[\w.-]+=)")


def _parse_change(text: str, options: Mapping[str, str]) -> Change:
    """Return the version and settings with which nodes restart, from options such as ``version=9.1.0,set=a=1+b=2``."""
    version = options.get("version", "")
    if "version" in options and not (version.strip() and version.isprintable()):
        raise CatalogueError(f"{text}: name a version, as in version=9.1.0")
    settings = {}
    for setting in _SETTING_SEPARATOR.split(options["set"]) if "set" in options else ():
        key, equals, value = setting.partition("=")
        if not equals or not key.strip() or not setting.isprintable():
            raise CatalogueError(f"{text}: write set=KEY=VALUE, and + between several settings")
        settings[key.strip()] = value.strip()
    return Change(version.strip(), settings)


def _check_pace_options(text: str, options: Mapping[str, str]) -> None:
    """Raise CatalogueError if a rolling restart's timing option has an unknown value, or lacks an option it needs."""
    # The allowed values of each option; the first is its default.
    choices = {"wait": WAIT_OPTION_VALUES, "stop": ("one", "all"), "start": ("together", "ordered")}
    choices["handover"] = ("yes", "no")
    for key, values in choices.items():
        if key in options and options[key] not in values:
            raise CatalogueError(f"{text}: {key}={options[key]}{render_nearest(options[key], values)}")
    # (option, other option, its required value): `start` is valid only with stop=all.
    requirements = (
        ("start", "stop", "all"),
        ("wait", "stop", "one"),
        ("settle", "wait", "port"),
        ("handover", "stop", "one"),
        ("handover", "wait", "caught-up"),
    )
    for key, other_key, required_value in requirements:
        default = choices[other_key][0]
        if key in options and options.get(other_key, default) != required_value:
            raise CatalogueError(f"{text}: {key} needs {other_key}={required_value}")


def _parse_pace(text: str, options: Mapping[str, str]) -> Pace:
    """Return the timing of a rolling restart, from options such as ``wait=port,down=5s``. Raises CatalogueError."""
    _check_pace_options(text, options)
    times = {key: parse_seconds(text, key, options[key]) for key in ("down", "grace", "settle") if key in options}
    return Pace(
        is_patient=options.get("wait") != "port",  # by default, wait until the replicas have caught up
        hands_over=options.get("handover") != "no",
        down_s=times.get("down"),
        grace_s=times.get("grace"),
        settle_s=times.get("settle", 0.0),
        starts_in_order=options.get("start") == "ordered",
    )


def _parse_roll(request: Request) -> FaultSpec:
    """Return the rolling restart for a text such as ``roll:brokers,version=9.1.0``; with ``stop=all`` a full one."""
    change = _parse_change(request.text, request.options)  # the new version and settings
    pace = _parse_pace(request.text, request.options)  # the waits between the nodes
    change, masked_options = _mask_secrets(change, request)  # only for display; the nodes get the real values
    fault_class = FullRestart if request.options.get("stop") == "all" else Roll
    build_fault = partial(fault_class, word=request.target_selector, change=change, pace=pace)
    spec = request.spec(build_fault, shown=masked_options)
    return dataclasses.replace(spec, change=change)  # so that a plan can be checked without building the fault


def _mask_secrets(change: Change, request: Request) -> tuple[Change, Mapping[str, str]]:
    """Hide the passwords among new settings. Return the change with a masked copy of them, and the options to show."""
    masked_settings = request.mask(change.settings)
    if masked_settings == change.settings:
        return change, request.options
    set_option = "+".join(f"{key}={value}" for key, value in masked_settings.items())
    return dataclasses.replace(change, masked=masked_settings), {**request.options, "set": set_option}


ROLL: Final = Kind(
    word=Roll.kind,
    phrase="planned restart of {}",
    says="the targets are stopped with SIGTERM, or with their vendor's signal for planned restarts, and started again, "
    "one after the other and as an operator would: other roles before brokers, leaders last and after a handover, "
    "each when all replicas have caught up. A node that does not come back stops the roll. The load goes on until the "
    "roll is over. The nodes of cluster.ephemeral return empty, and their steps are recorded with store=ephemeral",
    healing="",
    proven="each node's process is gone and then another one answers, which reports the new version and settings",
    example="roll:cluster",
    target="cluster",
    options=(
        Option(
            "version",
            "the nodes start with this version. In a compose file it is the tag or the name of an image for the "
            "brokers, or original; as in an engine, a container with another image keeps only its volumes",
            "roll:cluster,version=9.1.0",
        ),
        Option("set", "the nodes start with these settings, joined by +", "roll:brokers,set=appendfsync=always"),
        Option(
            "wait",
            "port: as in a Kubernetes rollout with a TCP probe, the nodes go from the last to the first, without a "
            "handover, each as soon as the port of the one before is open; by default caught-up",
            "roll:brokers,wait=port",
        ),
        Option("handover", "no: each node only gets SIGTERM, also a leader; by default yes", "roll,handover=no"),
        Option(
            "down",
            "how long each node stays down; by default 1s, or the time of 30 sends if that is longer",
            "roll:brokers,down=5s",
        ),
        Option("settle", "with wait=port: replicas get up to this long to catch up", "roll,wait=port,settle=5s"),
        Option("grace", "a node that has not ended after this time gets SIGKILL", "roll:cluster,grace=10s"),
        Option("stop", "all: every target is stopped before the first starts again", "roll:cluster,stop=all"),
        Option("start", "ordered: each when the port of the one before is open", "roll,stop=all,start=ordered"),
    ),
    effects=Effects.of(Effect.RESTARTS_PROCESS, Need.RUNNING_TARGET, permanent=True),
    effects_with={EPHEMERAL_STEP: Effects.of(Effect.RESTARTS_PROCESS, Effect.LOSES_STORE, Need.RUNNING_TARGET)},
    drawn=Drawn(11, "rolls", joins_every=4),
    parse=_parse_roll,
)
