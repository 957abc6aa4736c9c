"""For `lab run partitions`: chooses the network partitions to test on a cluster, and builds a test plan for each."""

import math
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from checkers.declarations.claims import Claims
from checkers.declarations.remedy import Remedy
from lab.batch.admission import Demand
from lab.errors import PlanError
from lab.plan.fault_tables import STEADY
from lab.plan.plan import Plan
from lab.plan.schedules.cuts import NamedCut, longest_cut_s, role_cuts, three_broker_cut, three_broker_cuts
from lab.plan.topology import topology_of
from lab.stages.checking.fault_targets import example_cut, why_unreachable
from nemesis.catalogue import CatalogueError, parse
from nemesis.world import Pair

ROLES: Final = "roles"
ALL: Final = "all"
WARM_UP: Final = "5s"
LONGEST_WARM_UP: Final = "90s"
SHORTEST_LOAD: Final = "10s"
"""The load goes on beyond it until the cluster has recovered from the cut."""
_SIGN_WORDS: Final = {"<>": "-x-", ">": "-to-", "<": "-from-"}
_LONGEST_SLUG: Final = 40


@dataclass(frozen=True, slots=True)
class Case:
    """One cell: a `cut` in the cluster of a `column`, with the plan of its first run."""

    cut: NamedCut
    column: str
    plan: Plan
    expect: str | None = None
    """The verdict that it must reach, if one is known."""
    fingerprint: str = ""
    demand: Demand = field(default_factory=Demand)

    @property
    def key(self) -> tuple[str, str]:
        """The names of its row and its column."""
        return self.cut.name, self.column


@dataclass(frozen=True, slots=True)
class Cluster:
    """What the result says about the cluster of one column, and how its cells go on."""

    untried: Sequence[str] = ()
    """The names of the cuts between its roles that were not chosen."""
    settings: Sequence[str] = ()
    """Those on which durability and failover depend, each with its origin."""
    described: Mapping[str, Any] = field(default_factory=dict)
    """Fields for the `CellResult` of each of its cells."""
    shortened_timers: Sequence[str] = ()
    to_copy: Remedy = field(default_factory=Remedy)
    """With it, a leader acknowledges nothing that only it has."""
    with_failover: Callable[[NamedCut, str], Plan] | None = None
    """Returns the plan that loses the leader of a group during a cut, or raises PlanError. None unless a follower that
    has fallen behind may take over."""


def chosen_cuts(words: Sequence[str], cluster: Plan, claims: Claims) -> tuple[list[NamedCut], list[str]]:
    """Return the cuts that the words of ``cuts`` mean in a cluster, and a sentence for each that is left out because an
    earlier one cuts the same links. Raises PlanError."""
    topology = topology_of(cluster)
    of_roles = role_cuts(topology, has_leader=claims.successor != "leaderless")
    first_by_links: dict[frozenset[Pair] | str, NamedCut] = {}
    notes = []
    meant = (cut for word in words for name in _split(word, of_roles) for cut in _cuts_meant(name, of_roles, cluster))
    for cut in dict.fromkeys(meant):
        links = example_cut(cut.fault, cluster, topology) if cut in of_roles or cut.signs else None
        if (first := first_by_links.setdefault(links or cut.shape, cut)) is not cut:
            notes.append(f"{cut.name} cuts the same links as {first.name}, which runs once.")
    return list(first_by_links.values()), notes


def untried_cuts(chosen: Sequence[NamedCut], cluster: Plan, claims: Claims) -> list[str]:
    """Return the names of the cuts between a cluster's roles whose links none of the `chosen` ones cuts."""
    topology = topology_of(cluster)
    tried = {example_cut(cut.fault, cluster, topology) for cut in chosen}
    of_roles, _ = chosen_cuts([ROLES], cluster, claims)
    return [cut.name for cut in of_roles if example_cut(cut.fault, cluster, topology) not in tried]


def _split(word: str, of_roles: Sequence[NamedCut]) -> list[str]:
    """Return the cuts of a list. Within a shape, commas also separate hosts, sides and options."""
    known = {ROLES, ALL, *(cut.name for cut in of_roles)}
    names: list[str] = []
    for part in map(str.strip, word.split(",")):
        last = names[-1] if names else ""
        is_open = last.count("[") > last.count("]") or (last and "=" in part)
        is_cut = part in known or part.startswith("[[") or three_broker_cut(part) or not _mistake_in(part)
        if is_open or (":" in last and not is_cut):
            names[-1] += f",{part}"
        else:
            names.append(part)
    return names


def _mistake_in(shape: str) -> str:
    """Return why a text is no shape of a partition; empty if it is one."""
    try:
        parse(f"partition:{shape.removeprefix('partition:')}")
    except CatalogueError as error:
        return str(error)
    return ""


def _cuts_meant(word: str, of_roles: Sequence[NamedCut], cluster: Plan) -> Sequence[NamedCut]:
    """Return the cuts for one word: a set of cuts, the name of one, or the shape of any partition."""
    if word == ROLES:
        return of_roles
    topology = topology_of(cluster)
    group = topology.preferred_groups[0]
    scope = f"{group.name}/" if len(topology.aimed_groups) > 1 else ""
    if (of_three := three_broker_cut(word, scope)) or word == ALL:
        if len(group.nodes) != 3:
            raise PlanError(f"--cuts {word} needs a group of three brokers, not {len(group.nodes)}; add --replicas 3")
        return [of_three] if of_three else three_broker_cuts(scope)
    if named := [cut for cut in of_roles if cut.name == word]:
        return named
    if not word or (_mistake_in(word) and not re.search(r"[:\[,]", word)):
        names = ", ".join([ROLES, ALL, *(known.name for known in of_roles)])
        raise PlanError(f"--cuts: this cluster has no cut {word!r}; it has {names}, and any shape of `lab faults`")
    cut = NamedCut(word.removeprefix("partition:"), word.removeprefix("partition:"))
    if mistake := _mistake_in(word) or why_unreachable(parse(cut.fault), cluster, topology):
        raise PlanError(f"--cuts {word}: {mistake}")
    return [cut]


def without_faults(tables: Mapping[str, Any]) -> dict[str, Any]:
    """Return the tables of a plan without its faults, and without the verdict that it expects from them."""
    kept = {key: value for key, value in tables.items() if key not in ("fault", "nemesis", "text")}
    if isinstance(judge := kept.get("judge"), Mapping):
        kept["judge"] = {key: value for key, value in judge.items() if key != "expect"}
    return kept


def tables_with_cut(tables: Mapping[str, Any], cut: NamedCut, cluster: Plan, claims: Claims) -> dict[str, Any]:
    """Return the tables of a cell's plan. `tables` are those of the `cluster`, and have no faults."""
    fault = {"kind": cut.fault, "at": WARM_UP, "await_service": LONGEST_WARM_UP, "until": STEADY}
    fault["for"] = f"{math.ceil(cut_limit_s(cut, cluster, claims))}s"
    return {**tables, "name": run_name(cluster.name, cut.name), "fault": [fault]}


def cut_limit_s(cut: NamedCut, cluster: Plan, claims: Claims) -> float:
    """Return how long a cut lasts if the service does not become steady."""
    return longest_cut_s(claims, cluster.load.route_poll.s, may_expire_routes=_may_expire_routes(cut, cluster))


def _may_expire_routes(cut: NamedCut, cluster: Plan) -> bool:
    """Return whether a cut silences a broker for the name servers, while clients reach it or have another group."""
    topology = topology_of(cluster)
    lost = example_cut(cut.fault, cluster, topology) or frozenset()

    def is_cut(host: str, others: Sequence[str]) -> bool:
        return any((host, other) in lost or (other, host) in lost for other in others)

    silenced = [broker for broker in topology.brokers if is_cut(broker, topology.namesrvs)]
    return any(len(topology.groups) > 1 or not is_cut(broker, topology.clients) for broker in silenced)


def run_name(*parts: str) -> str:
    """Return the name of a cell's plan, which becomes part of its folder's name."""
    text = re.sub("<>|<|>", lambda sign: _SIGN_WORDS[sign[0]], "-".join(part[:_LONGEST_SLUG] for part in parts))
    return re.sub(r"[^a-z0-9_]+", "-", text.lower()).strip("-")[: 2 * _LONGEST_SLUG]
