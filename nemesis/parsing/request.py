"""The input and output of each fault's parser: `Request`, the fault's text in parts, and the checked `FaultSpec`."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial

from nemesis.effects import Effect, Effects
from nemesis.fault import Fault
from nemesis.injectors.custom_injectors import Command
from nemesis.injectors.planned_restarts import Change
from nemesis.parsing.option_values import CatalogueError, parse_yes_no, unknown_word
from nemesis.targets import THAT_NODE, WORDS
from nemesis.vocabulary import declared_kind, effects_of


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
        """Build a new `Fault` from this spec. Each one can be injected only once."""
        return self.make()

    def check_names(self, nodes: Iterable[str], groups: Iterable[str]) -> None:
        """Raise CatalogueError if the fault names a node or group that the cluster does not have.

        It checks the names that its trigger watches (`watched`) and those in its target (`names`). Only `valid`
        decides; `groups` and keywords such as "leader" (`WORDS`) are hints for the error message.
        """
        groups = list(groups)
        nodes_and_groups = [*nodes, *groups]
        self._check_known(self.watched, valid=nodes_and_groups, also_suggest=WORDS, groups=groups)
        targets_a_group = self.effects.has(Effect.ADDS_MEMBER, Effect.ADDS_GROUP, Effect.REMOVES_GROUP)
        if targets_a_group:  # as in add:broker-a, where a node's name is wrong
            self._check_known(self.names, valid=groups, also_suggest=(), groups=groups)
        else:
            self._check_known(self.names, valid=nodes_and_groups, also_suggest=WORDS, groups=groups)

    def _check_known(
        self, names: Iterable[str], *, valid: list[str], also_suggest: Iterable[str], groups: list[str]
    ) -> None:
        """Raise CatalogueError for the first name that is not `valid`. The other arguments only serve its message."""
        for name in names:
            if name not in valid:
                raise self._unknown_name_error(name, known=[*valid, *also_suggest], groups=groups)

    def _unknown_name_error(self, name: str, known: list[str], groups: list[str]) -> CatalogueError:
        """Return the error for a target `name` that is no node or group of this cluster.

        `known` has the candidates for "did you mean": the valid names, and keywords such as "proxy".
        """
        if name in known:  # no typo, but a keyword used as a group: "proxy/one" in a cluster without proxies
            return CatalogueError(f"{self.text}: this cluster has no group or role {name}; it has {', '.join(groups)}")
        return unknown_word(self.text, "target", name, known)


@dataclass(frozen=True, slots=True)
class Request:
    """A spec that is split into its parts, without the moment that it may wait for."""

    text: str
    kind: str
    stated_target: str  # what stands behind the colon
    options: Mapping[str, str]
    after_s: float = 0.0  # how long after its election a target that waits is hit
    after_text: str = ""  # the option that says so
    mask: Callable[[Mapping[str, str]], Mapping[str, str]] = dict
    command: Command | None = None

    @property
    def target_selector(self) -> str:
        """The fault's target, such as "leader" in ``kill:leader``; if omitted, the default for this kind of fault."""
        return self.stated_target or declared_kind(self.kind).target

    def spec(
        self,
        make: Callable[[str], Fault],
        shown: Mapping[str, str] | None = None,
        names: tuple[str, ...] | None = None,
    ) -> FaultSpec:
        """Return the `FaultSpec` for this request.

        `make` builds the fault from its description, such as "leader,signal=KILL".
        `shown` has the options for that description; by default all.
        `names` has the nodes and groups that the cluster must have; by default those in the target.
        """
        description = self._description(self.options if shown is None else shown)
        return FaultSpec(
            text=self.text,
            kind=self.kind,
            asked=description,
            names=names_in(self.text, self.target_selector) if names is None else names,
            permanent=effects_of(self.text).permanent,
            make=lambda: make(description),
        )

    def _description(self, options: Mapping[str, str]) -> str:
        """Return the fault's text for the history, such as "elected,signal=KILL,after=1s".

        The fault's effects and needs are read back from it, so `options` must have each one that changes them.
        """
        option_texts = [f"{key}={value}" for key, value in options.items()]
        return ",".join(filter(None, (self.target_selector, *option_texts, self.after_text)))

    def spec_without_nodes(self, make: Callable[[str], Fault]) -> FaultSpec:
        """Return the `FaultSpec` of a step that names no nodes, such as ``idle``. `make` builds it from its text."""
        return self.spec(make, names=())

    def spec_on_targets(
        self, fault: Callable[..., Fault], shown: Mapping[str, str] | None = None, **arguments: object
    ) -> FaultSpec:
        """Return a `FaultSpec` that builds the class `fault` with this request's target and delay, and the `arguments`.

        `shown` has the options that the history records, by default all.
        """
        build_fault = partial(fault, word=self.target_selector, after_s=self.after_s, **arguments)
        return self.spec(make=build_fault, shown=shown)

    def switch(self, key: str, default: str = "no") -> bool:
        """Return the value of an option that is yes or no."""
        return parse_yes_no(self.text, key, self.options.get(key, default))


def names_in(text: str, word: str) -> tuple[str, ...]:
    """Return the node and group names in a fault's target (`word`), without keywords such as "leader" (`WORDS`).

    "broker-a/leader+broker-b-0" gives "broker-a" and "broker-b-0". Raises CatalogueError for a malformed target, and
    quotes `text`, the whole fault.
    """
    names: list[str] = []
    for part in word.split("+"):
        group, slash, name_or_role = part.strip().rpartition("/")
        if slash:
            names.append(group)
            if name_or_role == THAT_NODE:  # the keyword for the node at which the fault's trigger occurs
                raise CatalogueError(f"{text}: write {THAT_NODE} alone, and name its group with of={group}")
            if name_or_role not in WORDS:
                raise unknown_word(text, "target", name_or_role, WORDS)
        elif not name_or_role:
            raise CatalogueError(f"{text}: an empty target")
        elif name_or_role not in WORDS:
            names.append(name_or_role)
    return tuple(dict.fromkeys(names))
