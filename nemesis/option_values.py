"""Reads the values of a fault's options, and words the mistakes in them. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from nemesis import vocabulary
from nemesis.disk import DELAY_S, DiskBehaviour
from nemesis.effects import Effect
from nemesis.partition import Stand
from nemesis.restarting import Change
from nemesis.risk_window import LONGEST_MAX_S, LONGEST_S, Stopped, WindowRequest
from nemesis.roll import Pace
from nemesis.suggest import SYNONYMS, suggestion
from nemesis.targets import MOMENT_WORDS, PLURALS
from nemesis.world import CrashState, DiskFailure, Share, Tail, WrongTime

GRAVE = (*(kind.word for kind in vocabulary.KINDS if kind.grave), "all", "majority", "leader-majority", *PLURALS)
"""Words of grave faults and large targets: suggested only for a word that is nearly the same."""

_PERCENT = re.compile(r"(-?\d{1,3}(?:\.\d{1,4})?)%")
_MEGABYTES = re.compile(r"(\d{1,6})MB")
DRIFT_MOST = 50
"""Percent: beyond it a clock does not drift."""
SLEW = 0.1
"""Of each second, by which a skewed clock gains until it is as wrong as it shall be."""
_STATE = re.compile(r"1?[0-9]{1,6}")
_NEXT_SETTING = re.compile(r"\+(?=[\w.-]+=)")
_TIME = re.compile(r"(\d{1,6})(ms|s)")


class CatalogueError(ValueError):
    """A spec that means nothing; the message names the word and the nearest one that does."""

    def __init__(self, words: str, meant: str = "") -> None:
        super().__init__(words)
        self.meant = meant  # the spec with the nearest word in its place, so that the rest can be read, too


def parse_stand(text: str, key: str, value: str) -> Stand:
    """Where the hosts of a role stand in a partition."""
    try:
        return Stand(value)
    except ValueError:
        raise CatalogueError(
            f"{text}: {key}={value}{render_nearest(value, [stand.value for stand in Stand])}"
        ) from None


def parse_disk_behaviour(text: str, options: Mapping[str, str]) -> DiskBehaviour:
    """In which way a disk fails."""
    asked = options.get("how", vocabulary.DEFAULT_TROUBLE.value)
    if asked not in vocabulary.TROUBLES:
        raise CatalogueError(f"{text}: how={asked}{render_nearest(asked, vocabulary.TROUBLES)}")
    trouble = DiskFailure(asked)
    if "delay" not in options:
        return DiskBehaviour(trouble)
    if trouble is not DiskFailure.SLOW:
        raise CatalogueError(f"{text}: delay is that of a slow disk: how=slow")
    return DiskBehaviour(trouble, parse_seconds(text, "delay", options["delay"]) or DELAY_S)


def parse_tail(text: str, options: Mapping[str, str]) -> Tail | CrashState | range:
    """What a power cut leaves of unsynced data; for a crash state that is to be drawn, the possible numbers."""
    if "tail" not in options and "state" not in options:
        return Tail.GONE
    if "tail" in options and "state" in options:
        raise CatalogueError(f"{text}: tail and state both say what is left of unsynced data; leave one out")
    if (state := options.get("state")) is None:
        if options["tail"] not in vocabulary.TAILS:
            raise CatalogueError(f"{text}: tail={options['tail']}{render_nearest(options['tail'], vocabulary.TAILS)}")
        return Tail(options["tail"])
    if state in vocabulary.DRAWN_STATES:
        return vocabulary.DRAWN_STATES[state]
    if not _STATE.fullmatch(state):
        raise CatalogueError(f"{text}: state={state} is neither any, journaled nor a number below {vocabulary.STATES}")
    return CrashState(int(state))


def parse_window(text: str, options: Mapping[str, str]) -> WindowRequest | None:
    """What stops just before a fault, and for how long at most; None if nothing does."""
    if (word := options.get("window")) is None:
        if "longest" in options:
            raise CatalogueError(f"{text}: longest is the length of a window; add one, such as window=replication")
        return None
    cuts_outside = word in (Stopped.OUTSIDE_REPLICATION, vocabulary.FSYNC_AND_OUTSIDE)
    word = Stopped.FSYNC if word == vocabulary.FSYNC_AND_OUTSIDE else word
    if word not in (words := [member.value for member in Stopped]):
        raise CatalogueError(f"{text}: window={word}{render_nearest(word, words)}")
    effects = vocabulary.effects_of(text)
    if word == Stopped.FSYNC and not effects.has(Effect.LOSES_UNSYNCED):
        raise CatalogueError(f"{text}: an fsync matters only to a power cut; write window=replication, or use power")
    if effects.permanent:
        raise CatalogueError(f"{text}: the cut of this window lasts until the healing; add rejoin=yes")
    longest_s = parse_seconds(text, "longest", options["longest"]) if "longest" in options else LONGEST_S
    if not 0 < longest_s <= LONGEST_MAX_S:
        raise CatalogueError(
            f"{text}: a window lasts from 1ms to {LONGEST_MAX_S:g}s; make a longer one a fault of its own"
        )
    return WindowRequest(Stopped(word), longest_s, cuts_outside)


def parse_pace(text: str, options: Mapping[str, str]) -> Pace:
    """When a roll stops and starts its nodes."""
    choices = {"wait": vocabulary.ROLL_WAITS, "stop": ("one", "all"), "start": ("together", "ordered")}
    for key, words in choices.items():
        if options.get(key, words[0]) not in words:
            raise CatalogueError(f"{text}: {key}={options[key]}{render_nearest(options[key], words)}")
    for key, other, needed in (("start", "stop", "all"), ("wait", "stop", "one"), ("settle", "wait", "port")):
        if key in options and options.get(other, choices[other][0]) != needed:
            raise CatalogueError(f"{text}: {key} needs {other}={needed}")
    times = {key: parse_seconds(text, key, options[key]) for key in ("down", "grace", "settle") if key in options}
    return Pace(
        is_patient=options.get("wait") != "port",
        down_s=times.get("down"),
        grace_s=times.get("grace"),
        settle_s=times.get("settle", 0.0),
        starts_in_order=options.get("start") == "ordered",
    )


def parse_wrong_time(text: str, options: Mapping[str, str]) -> WrongTime:
    """In which way a clock is wrong."""
    if len(options) > 1:
        raise CatalogueError(f"{text}: a clock is wrong in one way at a time: {' or '.join(options)}")
    key, option_text = next(iter(options.items()), ("step", "60s"))
    if key == "drift":
        match = _PERCENT.fullmatch(option_text)
        if match is None or not 0 < abs(float(match[1])) <= DRIFT_MOST:
            raise CatalogueError(
                f"{text}: drift={option_text} is not a share such as 10% or -0.5%, {DRIFT_MOST}% at most"
            )
        return WrongTime(rate=float(match[1]) / 100)
    seconds = parse_seconds(text, key, option_text.removeprefix("-")) * (-1 if option_text.startswith("-") else 1)
    if not seconds:
        raise CatalogueError(f"{text}: with {key}={option_text} the clock is right")
    return (
        WrongTime(step_s=seconds)
        if key == "step"
        else WrongTime(rate=SLEW * (1, -1)[seconds < 0], limit_s=abs(seconds))
    )


def parse_share(text: str, options: Mapping[str, str]) -> Share:
    """What is left to a node that starves."""
    cpu, memory = options.get("cpu", "" if options else "10%"), options.get("memory", "")
    share, size = _PERCENT.fullmatch(cpu), _MEGABYTES.fullmatch(memory)
    if cpu and (share is None or not 1 <= float(share[1]) <= 100):
        raise CatalogueError(f"{text}: cpu={cpu} is not a share of a CPU from 1% to 100%")
    if memory and (size is None or int(size[1]) == 0):
        raise CatalogueError(f"{text}: memory={memory} is not a size such as 256MB")
    return Share(None if share is None else float(share[1]) / 100, None if size is None else int(size[1]) << 20)


def parse_change(text: str, options: Mapping[str, str]) -> Change:
    """The version and the settings with which a roll starts its nodes."""
    version = options.get("version", "")
    if "version" in options and not (version.strip() and version.isprintable()):
        raise CatalogueError(f"{text}: name a version, as in version=9.1.0")
    settings = {}
    for setting in _NEXT_SETTING.split(options["set"]) if "set" in options else ():
        key, equals, value = setting.partition("=")
        if not equals or not key.strip() or not setting.isprintable():
            raise CatalogueError(f"{text}: write set=KEY=VALUE, and + between several settings")
        settings[key.strip()] = value.strip()
    return Change(version.strip(), settings)


def parse_seconds(text: str, key: str, option_text: str) -> float:
    """A time such as 200ms, in seconds."""
    match = _TIME.fullmatch(option_text)
    if match is None:
        raise CatalogueError(f"{text}: {key}={option_text} is not a time such as 200ms or 1s")
    return int(match[1]) * (0.001 if match[2] == "ms" else 1.0)


def parse_after(text: str, asked: str, when: Mapping[str, str]) -> float:
    """The option ``after`` in seconds: so long after its moment the fault strikes."""
    option_text = when.get("after")
    if option_text is None:
        return 0.0
    parts = asked.replace("isolate-", "/").replace(":", "/").split("+")
    if "when" not in when and not any(part.rpartition("/")[2] in MOMENT_WORDS for part in parts):
        raise CatalogueError(f"{text}: after counts from a moment: add when=, or hit {' or '.join(MOMENT_WORDS)}")
    return parse_seconds(text, "after", option_text)


def parse_yes_no(text: str, key: str, value: str) -> bool:
    """An option that is a switch."""
    if value not in ("yes", "no"):
        raise CatalogueError(f"{text}: {key} is yes or no")
    return value == "yes"


def unknown_word(text: str, what: str, word: str, known: Sequence[str], where: str = "") -> CatalogueError:
    """The error for a word that is none of the known ones, with the spec that was probably meant."""
    meant = suggestion(word, known, grave=GRAVE)
    mended = re.sub(rf"(?<![\w-]){re.escape(word)}(?![\w-])", meant, text, count=1) if meant and word else ""
    return CatalogueError(f"{text}: unknown {what} {word}{where}{render_nearest(word, known)}", mended)


def render_nearest(word: str, known: Sequence[str]) -> str:
    """The word that was meant, as the end of a message; or all of them if none is near."""
    if meant := suggestion(word, known, grave=GRAVE):
        other = vocabulary.BY_WORD.get(meant) if word.lower() in SYNONYMS else None
        return f"; did you mean {meant}?{f' {other.sentence}' if other else ''}"
    return f"; known: {', '.join(dict.fromkeys(known))}" if known else "; it takes none"
