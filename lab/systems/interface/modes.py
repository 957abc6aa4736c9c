"""The type for a broker's topology, such as Kafka with ZooKeeper, and how --mode or a user's files select one."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from lab.plan.synonyms import nearest
from lab.systems.interface.versions import version_numbers


@dataclass(frozen=True, slots=True)
class Mode:
    """One topology of a system. The first of its ``modes`` is the default."""

    name: str  # as --mode and the plan's cluster.mode take it
    title: str = ""  # a few words for people: "brokers with a ZooKeeper ensemble"
    roles: Mapping[str, int] = field(default_factory=dict)
    """Its roles beside the first one, each with its default number of nodes. A role that only other modes name does not
    exist in this one."""
    hosted_role: str = ""
    """A role that the brokers fill themselves, such as "controller". ``leads`` tells which broker is the active one,
    and ``controller/leader`` is then a target of faults."""
    default_version: str = ""  # for a plan without a version, if the system's default one lacks this mode
    since: str = ""  # the first version that has it
    removed_in: str = ""  # the first version that has it no longer
    is_deprecated: bool = False  # the vendor has given it up, so nobody is told to move to it
    chosen_by: Sequence[str] = ()  # the settings that select it in --set, if neither a plan nor --mode is given
    needs_of_clients: str = ""  # what an application must change after a move to it, as an imperative clause

    def version_refusal(self, version: str) -> str:
        """Return why a release lacks this mode; nothing if it has it, or if the text is empty or a path."""
        numbers = () if "/" in version else version_numbers(version)
        example = f"; name a version such as {self.default_version}" if self.default_version else ""
        if numbers and numbers < version_numbers(self.since):
            return f"mode {self.name} needs version {self.since} or later, and not {version}{example}"
        if numbers and self.removed_in and numbers >= version_numbers(self.removed_in):
            return f"mode {self.name} was removed in version {self.removed_in}, so {version} lacks it{example}"
        return ""


@dataclass(frozen=True, slots=True)
class ModeChoice:
    """Which mode of a system the lab recommends, whatever the cluster of an assessment has."""

    question: str  # a heading that names the modes
    answer: str  # two sentences: the recommendation with its cost, and what speaks against the other modes
    brief_answer: str  # for a terminal without --verbose


def mode_named(modes: Sequence[Mode], name: str) -> Mode | None:
    """Return the mode of this name, or the default one for an empty name; None if there is no such mode."""
    return next((mode for mode in modes if name in ("", mode.name)), None)


def name_in_force(modes: Sequence[Mode], name: str) -> str:
    """Return the name, or that of the default mode for an empty one."""
    return name or next((mode.name for mode in modes), "")


def mode_chosen_by(modes: Sequence[Mode], setting_keys: Collection[str]) -> str:
    """Return the name of the mode that one of these settings selects; empty if none does."""
    return next((mode.name for mode in modes if any(key in setting_keys for key in mode.chosen_by)), "")


def absent_roles(modes: Sequence[Mode], mode: Mode) -> set[str]:
    """Return the roles that only the other modes have."""
    return {role for other in modes for role in other.roles} - mode.roles.keys()


def mode_refusal(modes: Sequence[Mode], name: str, version: str, system: str) -> str:
    """Return why a system with these modes cannot run in the named one with this version; nothing if it can."""
    if (mode := mode_named(modes, name)) is not None:
        return mode.version_refusal(version)
    if modes:
        return f"cluster.mode: unknown word {name!r}{nearest(name, [mode.name for mode in modes])}"
    return f'cluster.mode = "{name}": leave it out with the system {system}, which declares no modes' if name else ""
