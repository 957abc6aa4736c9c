"""The words in which plans ask for faults, and the faults they mean. Pure.

A spec is ``kind:what`` with options behind commas:

    kill:master   kill:namesrvs   destroy:broker-a/master   destroy:slave,rejoin=yes   promote:slave   pause:one
    partition:halves              partition:isolate-master,clients=split     partition:replication
    partition:one-way-in:master   partition:namesrvs                         partition:[[client-1],[leader]]

In groups that elect their leader also

    kill:leader   kill:majority   kill:leader-minority   partition:isolate-leader-minority,clients=split
    transfer:follower             add   add:broker-a     remove:follower   remove:leader,back=yes

and at the worst moment of an election, for which the fault waits

    kill:voter    kill:elected,after=200ms      partition:isolate-elected    partition:halves,when=voter
    remove:follower,by=elected                  asks the new leader before it has committed anything

Any fault can wait for a state of a node, and ``that-node`` means this node:

    power:that-node,when=catching-up            kill:leader,when=log:snapshot*done,of=broker-a-2,within=60s

``kill`` and ``power`` can also wait for a file operation, and then hit its node unless they name a target:

    kill,when=file:rename:meta.sum              power:all,when=file:sync:commitlog/#,nth=100

``blackhole:leader`` is a partition around its target under a name of its own: all packets from and to it are lost.
The options of ``line`` say how the links of a host are impaired: ``line:leader,delay=40ms,loss=5%``.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from nemesis import vocabulary
from nemesis.alter import Alter
from nemesis.block import Block
from nemesis.broker_groups import AddGroup, RemoveGroup
from nemesis.clock import Clock
from nemesis.command import CommandStep
from nemesis.command_lever import Command
from nemesis.corrupt import Corrupt
from nemesis.degraded_link import DegradedLink, Direction, parse_impairment
from nemesis.disk import Disk
from nemesis.effects import Effect, Effects, Need
from nemesis.fault import Fault
from nemesis.file_moments import FILE, FileMoment
from nemesis.finalize import Finalize
from nemesis.full_restart import FullRestart
from nemesis.hold import Hold
from nemesis.idle import Idle
from nemesis.log_pattern import IN_SPEC, LOG, LogPattern
from nemesis.log_pattern import without_pattern as without_pattern
from nemesis.membership import Add, Remove, Transfer
from nemesis.moments import AtMoment, Trigger
from nemesis.option_values import (
    GRAVE,
    parse_after,
    parse_change,
    parse_disk_behaviour,
    parse_pace,
    parse_seconds,
    parse_share,
    parse_stand,
    parse_tail,
    parse_window,
    parse_wrong_time,
    parse_yes_no,
    render_nearest,
    unknown_word,
)
from nemesis.option_values import CatalogueError as CatalogueError
from nemesis.partition import Partition, Shape, Stand
from nemesis.power import Power
from nemesis.process import Destroy, Kill, Pause, Terminate
from nemesis.promote import Promote
from nemesis.restarting import Change
from nemesis.roll import Roll
from nemesis.starve import Starve
from nemesis.suggest import suggestion, synonym
from nemesis.targets import MOMENT_WORDS, PLURALS, ROLE_WORDS, THAT_NODE, WORDS, is_data_centre
from nemesis.topic_lever import ALTER, TopicChange
from nemesis.unplug import Unplug
from nemesis.vocabulary import BY_WORD
from nemesis.vocabulary import effects_of as effects_of
from nemesis.vocabulary import kind_of as kind_of
from nemesis.world import Lag, Moment

KINDS = tuple(kind.word for kind in vocabulary.KINDS)
"""All kinds of faults."""

SHAPES = (
    "halves",
    "isolate-one",
    "isolate-master",
    "isolate-slave",
    "isolate-client",
    "ring",
    "bridge",
    "one-way-in:master",
    "one-way-out:master",
    "namesrvs",
    "replication",
)
"""The partition shapes without names in them, as specs write them behind ``partition:``."""

_PLAIN_SHAPES = {
    shape.word: shape.shape for shape in vocabulary.SHAPES if shape.takes != "TARGET" and shape.shape is not Shape.NAMED
} | {"majorities-ring": Shape.RING}
_TARGETED_SHAPES = {shape.word.removesuffix("-"): shape.shape for shape in vocabulary.SHAPES if shape.takes == "TARGET"}
_FREE_BY_DEFAULT = (Shape.RING, Shape.BRIDGE)
ELECTED_KINDS = tuple(kind.word for kind in vocabulary.KINDS if kind.elected)
"""Kinds that need groups which elect their leader."""
_WAITING_KINDS = tuple(kind.word for kind in vocabulary.KINDS if kind.waits)
"""Kinds whose target may be `voter` or `elected`, for which they wait."""
_WHEN = tuple(option.word for option in vocabulary.EVERY_KIND)
"""Options of every kind: at which moment, and how long after it."""
_NUMBERED = re.compile(r"-\d+$")  # names of nodes and hosts
_BLANKS = re.compile(r"\s*[\s=]\s*")
_ROLE_WORD = re.compile(r"leader|follower|master|slave|elected|voter")
"""Finds the targets that depend on who leads."""


@dataclass(frozen=True, slots=True)
class FaultSpec:
    """A checked request for a fault; every ``fault()`` is a fresh one, used once."""

    text: str
    kind: str
    asked: str
    names: tuple[str, ...]  # nodes, hosts and groups that it names, to check against the topology
    permanent: bool
    make: Callable[[], Fault] = field(repr=False, compare=False)
    watched: tuple[str, ...] = ()  # the nodes and groups that its option ``of`` names
    change: Change = field(default_factory=Change)  # with which it starts its targets again

    @property
    def effects(self) -> Effects:
        """What the fault does and needs."""
        return effects_of(self.text)

    def fault(self) -> Fault:
        """A fault to inject once."""
        return self.make()

    def check_names(self, nodes: Iterable[str], groups: Iterable[str]) -> None:
        """Refuse names that the topology does not have. Raises CatalogueError."""
        nodes, groups = list(nodes), list(groups)
        for name in self.watched:
            if name not in (*nodes, *groups):
                raise self._unknown_name(name, [*nodes, *groups, *WORDS], groups)
        if self.effects.has(Effect.ADDS_MEMBER, Effect.ADDS_GROUP, Effect.REMOVES_GROUP):  # these name no node
            known, words = [*groups], []
        else:
            known, words = [*nodes, *groups], [*WORDS]
        for name in self.names:
            if name not in known:
                raise self._unknown_name(name, [*known, *words], groups)

    def _unknown_name(self, name: str, known: list[str], groups: list[str]) -> CatalogueError:
        if name in known:  # a word such as proxy, where a group or a role of this cluster has to stand
            return CatalogueError(f"{self.text}: this cluster has no group or role {name}; it has {', '.join(groups)}")
        return unknown_word(self.text, "target", name, known)


def parse(
    text: str, mask: Callable[[Mapping[str, str]], Mapping[str, str]] = dict, command: Command | None = None
) -> FaultSpec:
    """Read a spec. ``mask`` returns the settings of a roll as its records may show them, and ``command`` is what a step
    of that kind runs. Raises CatalogueError."""
    kind = kind_of(text)
    rest = text.strip()[len(kind) :].removeprefix(":")
    if kind in WORDS:
        raise CatalogueError(f"{text}: {kind} says who is hit; say what happens, too, for example pause:{kind}")
    if kind not in KINDS:
        if meant := _guess_separators(text, kind, rest):
            raise CatalogueError(f"{text}: did you mean {meant}?", meant)
        raise unknown_word(text, "fault", kind, KINDS)
    asked, options = _parse_options(text, kind, rest)
    when = {key: options.pop(key) for key in _WHEN if key in options}
    after_s = parse_after(text, asked, when)
    option_text = ",".join(f"{key}={value}" for key, value in when.items())
    if "when" not in when:
        if dependent := [word for word in ("of", "within", "nth") if word in when]:
            raise CatalogueError(f"{text}: {dependent[0]} belongs to a moment; add one, such as when=elected")
        if THAT_NODE in text:
            raise CatalogueError(f"{text}: {THAT_NODE} is the node of a moment; add one, such as when=catching-up")
        return _parse_kind(_Request(text, kind, asked, options, after_s, option_text, mask, command))
    if effects_of(text).has(Effect.RESTARTS_PROCESS):
        raise CatalogueError(f"{text}: {kind} waits for a healthy cluster; let a fault during it wait for a moment")
    if kind == "add" and THAT_NODE in asked:
        raise CatalogueError(f"{text}: add takes a broker group")
    if effects_of(text).has(Need.WATCHED_FILES):
        _check_crash(text, options)
        asked = asked or THAT_NODE
    inner, trigger = _parse_kind(_Request(text, kind, asked, options)), _parse_trigger(text, when, after_s)
    described = ",".join(filter(None, (inner.asked, option_text)))
    # Faults that change a group look for its leader, and a shape without a target is around the leader.
    changes_group = kind in ELECTED_KINDS or inner.effects.has(Effect.PROMOTES)
    needs_roles = changes_group or asked in _TARGETED_SHAPES or _ROLE_WORD.search(inner.asked)

    def make(node: str) -> Fault:
        named = asked.replace(f"isolate-{THAT_NODE}", f"isolate:{node}").replace(THAT_NODE, node)
        named_options = {key: value.replace(THAT_NODE, node) for key, value in options.items()}
        return _parse_kind(_Request(text, kind, named, named_options, command=command)).fault()

    return dataclasses.replace(
        inner,
        asked=described,
        watched=_names_in(text, trigger.of) if "of" in when else (),
        make=lambda: AtMoment(inner.make(), make, trigger, described, needs_roles=bool(needs_roles)),
    )


def _check_crash(text: str, options: Mapping[str, str]) -> None:
    """Raise CatalogueError unless the fault can strike while a node is held at a file operation."""
    if (effects := effects_of(text)).has(Effect.LOSES_STORE) or not effects.has(Effect.ENDS_PROCESS):
        raise CatalogueError(f"{text}: only kill and power can wait for a file operation")
    if "window" in options:
        raise CatalogueError(f"{text}: a node that is held takes no sends; leave out window")


def _parse_trigger(text: str, when: Mapping[str, str], after_s: float) -> Trigger:
    """What the options of every kind wait for."""
    word, _, pattern = when["when"].partition(":")
    states: dict[str, Moment | Lag] = {state.value: state for state in (*Moment, *Lag)}
    if word not in (LOG, FILE) and when["when"] not in states:
        raise CatalogueError(f"{text}: when={when['when']}{render_nearest(word, list(vocabulary.MOMENTS))}")
    of = when.get("of", "")
    if any(part.strip().rpartition("/")[2] in (*MOMENT_WORDS, THAT_NODE) for part in of.split("+")):
        raise CatalogueError(f"{text}: of={of} names no nodes before the moment; write names, groups or roles")
    within_s = parse_seconds(text, "within", when["within"]) if "within" in when else None
    if within_s == 0:
        raise CatalogueError(f"{text}: within={when['within']} leaves no time for the moment")
    if "nth" in when and word != FILE:
        raise CatalogueError(f"{text}: nth counts file operations, as in when={FILE}:rename:*.json")
    try:
        if word == FILE:
            return Trigger(FileMoment.parse(pattern, when.get("nth", "1")), of, within_s, after_s)
        return Trigger(LogPattern.parse(pattern) if word == LOG else states[word], of, within_s, after_s)
    except ValueError as error:
        raise CatalogueError(f"{text}: {error}") from None


@dataclass(frozen=True, slots=True)
class _Request:
    """A spec that is split into its parts, without the moment that it may wait for."""

    text: str
    kind: str
    asked: str  # what stands behind the colon
    options: Mapping[str, str]
    after_s: float = 0.0  # how long after its election a target that waits is hit
    after_text: str = ""  # the option that says so
    mask: Callable[[Mapping[str, str]], Mapping[str, str]] = dict
    command: Command | None = None

    @property
    def word(self) -> str:
        """The target, which may be the default of the kind."""
        return self.asked or BY_WORD[self.kind].target

    def spec(
        self,
        make: Callable[[str], Fault],
        shown: Mapping[str, str] | None = None,
        names: tuple[str, ...] | None = None,
    ) -> FaultSpec:
        """Return the spec of the fault that ``make`` builds from its description for histories.

        The description has the options ``shown``, by default all. It must have each one that changes the effects or
        the needs, since those of the event are read from it. ``names`` are by default those in the target.
        """
        options = (f"{key}={value}" for key, value in (self.options if shown is None else shown).items())
        described = ",".join(filter(None, (self.word, *options, self.after_text)))
        names = _names_in(self.text, self.word) if names is None else names
        return FaultSpec(
            self.text, self.kind, described, names, effects_of(self.text).permanent, lambda: make(described)
        )

    def switch(self, key: str, default: str = "no") -> bool:
        """Return the value of an option that is yes or no."""
        return parse_yes_no(self.text, key, self.options.get(key, default))


def _parse_kind(request: _Request) -> FaultSpec:
    """Return the fault that a request means. Raises CatalogueError."""
    kind, word = request.kind, request.word
    if BY_WORD[kind].target and not BY_WORD[kind].effects_by_word:
        _names_in(request.text, word)  # a mistake in the target is reported before one in the options
        if kind not in _WAITING_KINDS and any(part.rpartition("/")[2] in MOMENT_WORDS for part in word.split("+")):
            waiting = ", ".join(_WAITING_KINDS)
            raise CatalogueError(
                f"{request.text}: {kind} cannot wait for an election; {word} is a target of {waiting} only"
            )
    return _PARSERS[kind](request)


def _on_targets(
    request: _Request, fault: Callable[..., Fault], shown: Mapping[str, str] | None = None, **arguments: object
) -> FaultSpec:
    """Return the spec of a fault whose class takes its description, its target, and these arguments."""
    return request.spec(lambda asked: fault(asked, word=request.word, after_s=request.after_s, **arguments), shown)


def _after_window(
    request: _Request, fault: Callable[..., Fault], shown: Mapping[str, str] | None = None, **arguments: object
) -> FaultSpec:
    """The same for a fault that may have a window."""
    return _on_targets(request, fault, shown, window=parse_window(request.text, request.options), **arguments)


def _parse_kill(request: _Request) -> FaultSpec:
    if (written := request.options.get("signal")) is None:
        return _after_window(request, Kill)
    signal = written.upper().removeprefix("SIG")
    if signal not in vocabulary.SIGNALS:
        raise CatalogueError(f"{request.text}: signal={written}{render_nearest(signal, vocabulary.SIGNALS)}")
    if signal == "TERM" and "window" in request.options:
        raise CatalogueError(f"{request.text}: a shutdown may outlast any window; leave out signal or window")
    return _after_window(request, Terminate if signal == "TERM" else Kill, {**request.options, "signal": signal})


def _parse_power(request: _Request) -> FaultSpec:
    return _after_window(request, Power, tail=parse_tail(request.text, request.options))


def _parse_destroy(request: _Request) -> FaultSpec:
    shown = request.options if "window" in request.options else {}
    return _after_window(request, Destroy, shown, rejoin=request.switch("rejoin"))


def _parse_disk(request: _Request) -> FaultSpec:
    how = parse_disk_behaviour(request.text, request.options)
    shown = {"how": how.trouble.value, **request.options}  # to earlier releases a disk without `how` is a lost one
    return request.spec(lambda asked: Disk(asked, how, word=request.word, after_s=request.after_s), shown)


def _parse_clock(request: _Request) -> FaultSpec:
    wrong = parse_wrong_time(request.text, request.options)
    return request.spec(lambda asked: Clock(asked, wrong, word=request.word, after_s=request.after_s))


def _parse_starve(request: _Request) -> FaultSpec:
    share = parse_share(request.text, request.options)
    return request.spec(lambda asked: Starve(asked, share, word=request.word, after_s=request.after_s))


def _parse_roll(request: _Request) -> FaultSpec:
    text, options = request.text, request.options
    change, pace = parse_change(text, options), parse_pace(text, options)
    roll = FullRestart if options.get("stop") == "all" else Roll
    if (masked := request.mask(change.settings)) != change.settings:
        change = dataclasses.replace(change, masked=masked)
        options = {**options, "set": "+".join(f"{key}={value}" for key, value in masked.items())}
    spec = request.spec(lambda asked: roll(asked, word=request.word, change=change, pace=pace), options)
    return dataclasses.replace(spec, change=change)


def _parse_idle(request: _Request) -> FaultSpec:
    if request.asked:
        raise CatalogueError(f"{request.text}: idle takes no target; pause:{request.asked} freezes a process")
    return request.spec(Idle, names=())


def _parse_alter(request: _Request) -> FaultSpec:
    known = [change.value for change in TopicChange]
    if request.word not in known:
        raise unknown_word(request.text, "change", request.word, known)
    return request.spec(lambda asked: Alter(asked, TopicChange(request.word)), names=())


def _parse_command(request: _Request) -> FaultSpec:
    word = request.word
    if any(part.rpartition("/")[2] in MOMENT_WORDS for part in word.split("+")):
        raise CatalogueError(f"{request.text}: to wait for an election, add when=elected, and name {THAT_NODE}")
    names = _names_in(request.text, word) if word else ()
    return request.spec(lambda asked: CommandStep(asked, request.command, word=word), names=names)


def _parse_add(request: _Request) -> FaultSpec:
    back, group = request.switch("back"), request.asked
    return request.spec(lambda _: Add(group, back=back), {}, (group,) if group else ())


def _parse_remove(request: _Request) -> FaultSpec:
    back, stop, by = request.switch("back"), request.switch("stop", "yes"), request.options.get("by", "")
    if by not in ("", Moment.ELECTED):
        raise CatalogueError(f"{request.text}: by={by}{render_nearest(by, [Moment.ELECTED.value])}")
    return request.spec(lambda asked: Remove(asked, word=request.word, back=back, stop=stop, by_elected=bool(by)))


def _parse_degraded_link(request: _Request) -> FaultSpec:
    text, word, options = request.text, request.word, request.options
    to, way = options.get("to", ""), options.get("way", Direction.BOTH.value)
    if way not in [known.value for known in Direction]:
        raise CatalogueError(f"{text}: way={way}{render_nearest(way, [known.value for known in Direction])}")
    try:
        impairment = parse_impairment(options)
    except ValueError as error:
        raise CatalogueError(f"{text}: {error}") from None
    return request.spec(
        lambda asked: DegradedLink(asked, impairment, word=word, to=to, way=Direction(way), after_s=request.after_s),
        names=_names_in(text, f"{word}+{to}" if to else word),
    )


def _parse_block(request: _Request) -> FaultSpec:
    port = request.options.get("port", "")
    if not (port.isascii() and port.isdecimal() and len(port) <= 5 and 0 < int(port) < 2**16):
        raise CatalogueError(f"{request.text}: name a port from 1 to 65535, as in {BY_WORD['block'].example}")
    return request.spec(lambda asked: Block(asked, int(port), word=request.word))


def _parse_hold(request: _Request) -> FaultSpec:
    word, to = request.word, request.options.get("to")
    if to is not None and any(part.rpartition("/")[2] in MOMENT_WORDS for part in to.split("+")):
        raise CatalogueError(
            f"{request.text}: hold cannot wait for an election; add when=elected, and name {THAT_NODE}"
        )
    names = _names_in(request.text, word if to is None else f"{word}+{to}")
    return request.spec(lambda asked: Hold(asked, word=word, to=to or ""), names=names)


def _parse_partition(request: _Request) -> FaultSpec:
    text, options = request.text, request.options
    shape, word, components = _parse_shape(text, request.asked)
    default = Stand.FREE if shape in _FREE_BY_DEFAULT else Stand.MEMBER
    stands = {
        key: parse_stand(text, key, options[key]) if key in options else default for key in ("clients", "namesrvs")
    }
    if shape in (Shape.NAMED, Shape.NAME_SERVERS, Shape.REPLICATION) and options:
        raise CatalogueError(f"{text}: {shape.value} partitions have no options")
    if shape in (Shape.HALVES, *_FREE_BY_DEFAULT):
        for key, stand in stands.items():
            if stand not in (Stand.MEMBER, Stand.FREE):
                raise CatalogueError(f"{text}: {key}={stand.value} needs a partition around a target")
    names = _names_in(text, "+".join(name for component in components for name in component)) if components else ()
    if shape is Shape.REPLICATION and word:
        names = (word,)
    elif word:
        names = _names_in(text, word)

    def make(described: str) -> Fault:
        return Partition(
            described,
            shape,
            word=word,
            components=components,
            clients=stands["clients"],
            name_servers=stands["namesrvs"],
            after_s=request.after_s,
        )

    return request.spec(make, names=names)


_PARSERS: Final[Mapping[str, Callable[[_Request], FaultSpec]]] = {
    "kill": _parse_kill,
    "power": _parse_power,
    "destroy": _parse_destroy,
    "disk": _parse_disk,
    "corrupt": lambda request: _on_targets(request, Corrupt),
    "clock": _parse_clock,
    "starve": _parse_starve,
    "pause": lambda request: _after_window(request, Pause),
    "partition": _parse_partition,
    "blackhole": lambda request: _on_targets(request, Partition, shape=Shape.ISOLATE, kind=request.kind),
    "line": _parse_degraded_link,
    "block": _parse_block,
    "hold": _parse_hold,
    "unplug": lambda request: _on_targets(request, Unplug),
    "roll": _parse_roll,
    "finalize": lambda request: request.spec(Finalize),
    "promote": lambda request: request.spec(Promote),
    "transfer": lambda request: request.spec(Transfer),
    "add": _parse_add,
    "remove": _parse_remove,
    "add-group": lambda request: request.spec(lambda _: AddGroup(request.word), {}, (request.word,)),
    "remove-group": lambda request: request.spec(lambda _: RemoveGroup(request.word), {}, (request.word,)),
    ALTER: _parse_alter,
    "idle": _parse_idle,
    "command": _parse_command,
}
"""For each kind, the function that reads its options and builds it."""


def _parse_shape(text: str, asked: str) -> tuple[Shape, str, tuple[tuple[str, ...], ...]]:
    if asked.startswith("["):
        return Shape.NAMED, "", _parse_components(text, asked)
    name, _, word = asked.partition(":")
    if name in _PLAIN_SHAPES:
        shape = _PLAIN_SHAPES[name]
        if word and shape is not Shape.REPLICATION:
            raise CatalogueError(f"{text}: {name} takes no target")
        return shape, word, ()
    if name in _TARGETED_SHAPES:
        return _TARGETED_SHAPES[name], word or "master", ()
    head, dash, tail = name.partition("-")
    if head == "isolate" and dash:
        if tail in WORDS or is_data_centre(tail):
            return Shape.ISOLATE, tail, ()
        if _NUMBERED.search(tail):
            words = f"{text}: a name follows a colon: did you mean isolate:{tail}?"
            raise CatalogueError(words, text.replace(f"isolate-{tail}", f"isolate:{tail}"))
        if meant := suggestion(tail, WORDS, grave=GRAVE):
            words = f"{text}: unknown target {tail}; did you mean isolate-{meant}?"
            raise CatalogueError(words, text.replace(f"isolate-{tail}", f"isolate-{meant}"))
        if tail.isalnum():  # it may be a role of the system, which `check_names` finds out
            return Shape.ISOLATE, tail, ()
    elif meant := name if name in WORDS else synonym(name, WORDS):
        raise CatalogueError(f"{text}: unknown partition {name}; did you mean isolate-{meant}?")
    known = [*SHAPES, *_PLAIN_SHAPES, *_TARGETED_SHAPES, "[[client-1],[leader]]"]
    raise unknown_word(text, "partition", name or "(none)", known)


def _guess_separators(text: str, kind: str, rest: str) -> str:
    """The spec of one with the right words in it, joined in another way: ``kill leader``, ``isolate:leader``."""
    around = synonym(rest, WORDS) or rest
    for meant in (_BLANKS.sub(":", text.strip()), f"partition:{kind}-{around}", f"partition:{text}"):
        if kind_of(meant) in KINDS:
            try:
                return parse(meant).text
            except CatalogueError:
                continue
    return ""


def _parse_components(text: str, asked: str) -> tuple[tuple[str, ...], ...]:
    """Read ``[[a,b],[c,d]]``; quotes and blanks are allowed and mean nothing."""
    compact = "".join(letter for letter in asked if letter not in " \t\"'")
    if not (compact.startswith("[[") and compact.endswith("]]")):
        raise CatalogueError(f"{text}: a split is written as [[a,b],[c,d]]")
    components = tuple(tuple(part.split(",")) for part in compact[2:-2].split("],["))
    members = [name for component in components for name in component]
    if len(components) < 2 or not all(members) or any(set(name) & set("[]") for name in members):
        raise CatalogueError(f"{text}: a split is written as [[a,b],[c,d]], two components at least")
    for last in (name.rpartition("/")[2] for name in members):
        if last in WORDS and last not in (*ROLE_WORDS, *PLURALS, THAT_NODE):
            raise CatalogueError(f"{text}: {last} is not a role; known: {', '.join((*ROLE_WORDS, *PLURALS))}")
    return components


def _parse_options(text: str, kind: str, rest: str) -> tuple[str, dict[str, str]]:
    """Split the word from its options; commas inside brackets belong to the word."""
    end = IN_SPEC.split(rest)[0].rfind("]") + 1
    word, *parts = (rest[end:]).split(",")
    options: dict[str, str] = {}
    for part in parts:
        key, equals, value = part.strip().partition("=")
        known = (*(option.word for option in BY_WORD[kind].options), *_WHEN)
        if not equals and options.get("when", "").startswith((f"{LOG}:", f"{FILE}:")):
            raise CatalogueError(f"{text}: a comma ends the pattern; write * in its place")
        if key not in known or not equals:
            raise unknown_word(text, "option", key, known, f" of {kind}")
        options[key] = value
    return (rest[:end] + word).strip(), options


def _names_in(text: str, word: str) -> tuple[str, ...]:
    """The nodes and groups that a target word names."""
    names: list[str] = []
    for part in word.split("+"):
        group, slash, last = part.strip().rpartition("/")
        if slash:
            names.append(group)
            if last == THAT_NODE:
                raise CatalogueError(f"{text}: write {THAT_NODE} alone, and name its group with of={group}")
            if last not in WORDS:
                raise unknown_word(text, "target", last, WORDS)
        elif not last:
            raise CatalogueError(f"{text}: an empty target")
        elif last not in WORDS:
            names.append(last)
    return tuple(dict.fromkeys(names))
