"""Lists the network partitions that `lab run partitions` tries, and how long each may have to last. Pure.

They are either those that follow from a cluster's roles, or all that are possible between three brokers.
"""

import itertools
from dataclasses import dataclass
from typing import Final

from checkers.declarations.claims import Claims
from checkers.text.formatting import plural
from lab.plan.schedules.faults import TIMER_MARGIN_S
from lab.plan.topology import NAMESRV, PROXY, Topology
from nemesis.parsing.shape_parsing import BOTH_WAYS, LEFTWARD, RIGHTWARD, Link

SIGNS: Final = ("", RIGHTWARD, LEFTWARD, BOTH_WAYS)
"""The states of a link. The first is a whole one."""
_MIRRORED: Final = {RIGHTWARD: LEFTWARD, LEFTWARD: RIGHTWARD}
_LINKS_OF_THREE: Final = (("L", "A"), ("L", "B"), ("A", "B"))
_WORDS: Final = {"L": "leader", "A": "follower-a", "B": "follower-b"}

Signs = tuple[str, str, str]


@dataclass(frozen=True, slots=True)
class NamedCut:
    """A row of the matrix. `shape` is what a plan writes behind ``partition:``. A cut between three brokers has the
    `signs` of its links: from the leader to follower A, to follower B, and from A to B."""

    name: str
    shape: str
    text: str = ""
    is_partial: bool = True  # some host still reaches both sides, or packets pass in one direction
    signs: Signs | None = None

    @property
    def fault(self) -> str:
        """The fault as a plan writes it."""
        return f"partition:{self.shape}"


def role_cuts(topology: Topology, *, has_leader: bool = True) -> list[NamedCut]:
    """Return the cuts around the leader of the preferred group, for the roles that this cluster has. Some may cut the
    same links. In a system without leaders, the first broker takes the leader's place."""
    group = topology.preferred_groups[0]
    scope = f"{group.name}/" if len(topology.aimed_groups) > 1 else ""
    leader, follower, followers = (f"{scope}{word}" for word in ("leader", "follower", "followers"))
    if not has_leader:
        leader, follower, followers = group.master, "".join(group.slaves[:1]), ",".join(group.slaves)

    def isolation(name: str, target: str, text: str) -> NamedCut:
        shape = f"isolate-{target}" if has_leader and not scope else f"isolate:{target}"
        return NamedCut(name, shape, text, is_partial=False)

    def from_leader(name: str, others: str, noun: str) -> NamedCut:
        return NamedCut(f"leader-{name}", f"[[{leader}],[{others}]]", f"Only the leader and {noun} are separated.")

    cuts = [isolation("isolate-leader", f"{leader},clients=against", "The leader is cut off from all other hosts.")]
    if len(topology.clients) > 1:
        text = "The leader and half of the clients are cut off from all other hosts."
        cuts.append(isolation("split-clients", f"{leader},clients=split", text))
    if len(group.nodes) >= 5 and has_leader:
        text = "The leader and a minority of its group are cut off from all other hosts."
        cuts.append(isolation("isolate-minority", f"{scope}leader-minority", text))
    if group.slaves:
        cuts += [
            isolation("isolate-follower", follower, "One follower is cut off from all other hosts."),
            from_leader("follower", follower, "one follower"),
            from_leader("followers", followers, "its followers"),
            NamedCut("replication", "replication", "No broker reaches another one of its group."),
        ]
    for role in (role for role in topology.roles if role not in (topology.broker_role, PROXY)):
        noun = "name servers" if role == NAMESRV else plural(role)
        hosted = ", which run the controllers," if role == NAMESRV and topology.has_controllers else ""
        cuts.append(from_leader(plural(role), plural(role), f"the {noun}{hosted}"))
    return [
        *cuts,
        from_leader("clients", "clients,proxies" if topology.proxies else "clients", "the clients"),
        NamedCut("one-way-in", f"one-way-in:{leader}", "Nothing reaches the leader; what it sends arrives."),
        NamedCut("one-way-out", f"one-way-out:{leader}", "Nothing that the leader sends arrives."),
    ]


def three_broker_cuts(scope: str = "") -> list[NamedCut]:
    """Return the 35 cuts between a leader and two followers, of which none becomes another if the followers change
    places. `scope` names the group, as in ``broker-a/``."""
    cuts: dict[Signs, NamedCut] = {}
    for to_b, to_a, between in itertools.product(SIGNS, repeat=3):  # so that a single link of the leader leads to A
        signs = (to_a, to_b, between)
        if any(signs) and (to_b, to_a, _MIRRORED.get(between, between)) not in cuts:
            cuts[signs] = _cut_with(signs, scope)
    return list(cuts.values())


def three_broker_cut(name: str, scope: str = "") -> NamedCut | None:
    """Return the cut with a name such as ``L>A+B<>A``, whose links may come in any order; None for any other text."""
    signs = dict.fromkeys(_LINKS_OF_THREE, "")
    for part in name.split("+"):
        ends, sign = (part[:1], part[-1:]), part[1:-1]
        if ends not in signs:
            ends, sign = ends[::-1], _MIRRORED.get(sign, sign)
        if sign not in SIGNS[1:] or signs.get(ends) != "":
            return None
        signs[ends] = sign
    to_a, to_b, between = signs.values()
    return _cut_with((to_a, to_b, between), scope)


def _cut_with(signs: Signs, scope: str) -> NamedCut:
    links = [Link(a, sign, b) for (a, b), sign in zip(_LINKS_OF_THREE, signs, strict=True) if sign]
    written = (Link(scope + _WORDS[link.left], link.sign, scope + _WORDS[link.right]) for link in links)
    return NamedCut("+".join(map(str, links)), f"links:{'+'.join(map(str, written))}", signs=signs)


def longest_cut_s(claims: Claims, route_poll_s: float, *, may_expire_routes: bool) -> float:
    """Return after how long a cut has outlasted the system's timers, so that nothing more will happen during it.

    Clients of name servers may need their next poll, too. `may_expire_routes` says that the outcome can change when the
    name servers drop a silent broker.
    """
    timers_s = [claims.election_s + claims.rerouting_s, claims.recovery_s, claims.lag_s]
    timers_s += [claims.route_expiry_s] if may_expire_routes else []
    return max(timers_s) + (route_poll_s if claims.abilities.has_name_servers else 0.0) + TIMER_MARGIN_S
