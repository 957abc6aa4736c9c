"""The fault ``line:``: packets of some hosts are delayed, lost, duplicated, reordered or slowed down.

Proven by probes over the same links, and by others over links that the fault must not touch.
"""

from __future__ import annotations

import asyncio
import itertools
import random
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from enum import StrEnum
from typing import Final, NamedTuple

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import Done, FaultError, Proof, UnsupportedError, Verified
from nemesis.impairment import Impairment, ProbeResult, probe_statistics, render_deviations
from nemesis.kind import Drawn, Kind, Option
from nemesis.option_values import CatalogueError, render_nearest
from nemesis.request import FaultSpec, Request, names_in
from nemesis.targets import selected_hosts
from nemesis.waiting import RepeatUntilTimeout, await_election_target, roles_for
from nemesis.world import Links, Pair, RoleReport, World

DELAY: Final = Impairment(delay_s=0.1)
"""The impairment of a plan that names no options."""
REORDER_DELAY_S: Final = 0.01
"""Packets can only overtake others that are held back."""
BESIDE: Final = 6
"""How many links that the fault must not touch are probed as a control."""

LAST_LOOKS: Final = 2
LAST_S: Final = 1.0
"""Before the healing the links are probed this often and this long, until a measurement shows that the impairment
lasted. One measurement may miss it: a busy machine delays all packets, and a few probes may show no rare loss."""

DELAY_MOST_S: Final = 10.0
SHARE_LEAST, SHARE_MOST = 0.01, 0.9  # less cannot be proven in a moment, more is a partition
RATE_LEAST, RATE_MOST = 0.1, 200.0  # Mbit/s: what probes and a program can follow

_TIME: Final = re.compile(r"(\d{1,6}(?:\.\d{1,3})?)(ms|s)")
_SHARE: Final = re.compile(r"(\d{1,2}(?:\.\d{1,3})?)%?")
_RATE: Final = re.compile(r"(\d{1,4}(?:\.\d{1,3})?)(?:mbit)?")


class Direction(StrEnum):
    """Which direction of the links is impaired."""

    BOTH = "both"
    OUT = "out"  # from the target
    IN = "in"  # to the target


def parse_impairment(options: Mapping[str, str]) -> Impairment:
    """Return the impairment for options such as ``delay=40ms,loss=5%``, or the default delay without any.

    Raises ValueError for a wrong value.
    """
    shares = {name: _parse_share(name, options[name]) for name in ("loss", "duplicate", "reorder") if name in options}
    times = {f"{name}_s": _parse_time(name, options[name]) for name in ("delay", "jitter") if name in options}
    impairment = Impairment(**times, **shares, rate_bps=_parse_rate(options["rate"]) if "rate" in options else 0.0)
    if impairment == Impairment():
        return DELAY
    if impairment.reorder and not impairment.delay_s:
        impairment = replace(impairment, delay_s=REORDER_DELAY_S)
    if impairment.jitter_s > impairment.delay_s:
        raise ValueError("jitter spreads around the delay, and is no more than that")
    return impairment


class DegradedLink:
    """Impairs the links between the targets and all other hosts, or the hosts that ``to`` names."""

    kind = "line"
    permanent = False

    def __init__(
        self,
        asked: str,
        impairment: Impairment,
        *,
        word: str,
        to: str = "",
        way: Direction = Direction.BOTH,
        after_s: float = 0.0,
    ) -> None:
        self.asked = asked
        self._impairment = impairment
        self._target_selector = word
        self._peer_selector = to
        self._direction = way
        self._after_s = after_s  # seconds after the moment of an election that the word waits for
        self._fault_id = ""
        self._pairs: tuple[Pair, ...] = ()
        self._was_injection_proven = False
        self._deviations_at_healing: list[str] = []  # from the impairment, measured just before it

    async def inject(self, world: World, fault_id: str) -> Done:
        """Choose the targets' links, apply the delay, loss etc. to them, and record that among the active faults.

        Raises FaultError if there is no other host, and LeverError if the network refuses.
        """
        link_control = _link_control(world)
        roles = await roles_for("+".join(filter(None, (self._target_selector, self._peer_selector))), world)
        self._target_selector, election_evidence = await await_election_target(
            self._target_selector, world, self._after_s
        )
        targets, self._pairs = self.links_among(list(world.network.hosts()), roles, world.rng)
        async with world.ledger.network_lock:
            self._fault_id = fault_id
            impairment_by_link = dict.fromkeys(self._pairs, self._impairment)
            world.ledger.worsen(fault_id, impairment_by_link)
            begun_ns = world.now_ns()
            try:
                description = await link_control.worsen(fault_id, impairment_by_link)
            except Exception:
                world.ledger.mend(fault_id)
                raise
            done_ns = world.now_ns()
        evidence = {**election_evidence, "asked": str(self._impairment), "pairs": len(self._pairs)}
        return Done(targets, description, done_ns, evidence, t_begun_ns=begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Probes over the degraded links show the impairment, and those over other links do not."""
        proof = await prove_links(world, self._pairs, self._impairment, self._fault_id)
        self._was_injection_proven = bool(proof.verified.value)
        return proof

    async def heal(self, world: World) -> Done:
        """End the impairment, after a last measurement whether it was still in force."""
        if self._was_injection_proven:
            await self._check_still_degraded(world)
        async with world.ledger.network_lock:
            what = await _link_control(world).mend(self._fault_id)
            world.ledger.mend(self._fault_id)
            done_ns = world.now_ns()
        return Done((), what, done_ns)

    async def _check_still_degraded(self, world: World) -> None:
        """Probe the links before the healing, until a measurement shows that they are still impaired.

        If none does, the last deviations stay in `_deviations_at_healing`, and fail the proof of the healing.
        """
        now = asyncio.get_running_loop().time
        deadline = now() + min(LAST_S, world.patience.line_s)
        valid_measurements = 0
        while valid_measurements < LAST_LOOKS or now() < deadline:
            generation = world.ledger.generation
            # Traffic, a busy machine and the cuts of other faults make a link worse. Only a better one shows a lapse.
            deviations, _ = await _probe_once(world, self._pairs, self._impairment, self._fault_id, at_least=True)
            self._deviations_at_healing = deviations
            if not deviations:
                return
            if generation == world.ledger.generation:  # no other fault began or ended meanwhile
                valid_measurements += 1

    async def prove_healed(self, world: World) -> Proof:
        """Return the proof that this fault's delay, loss etc. is gone now, and had lasted until the healing.

        If other faults cut all its links, they are probed only when those faults are healed.
        """
        proof = await prove_links(world, self._pairs, self._impairment, self._fault_id, may_defer=True)
        if not self._deviations_at_healing:
            return proof
        evidence = {**proof.evidence, "reason": "it had not lasted", "lapsed": self._deviations_at_healing}
        return Proof.of(False, **evidence)

    def links_among(
        self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random
    ) -> tuple[tuple[str, ...], tuple[Pair, ...]]:
        """Return the targets and the impaired links among hosts with these roles. Raises FaultError without any."""
        target_hosts = selected_hosts(self._target_selector, hosts, roles, rng)
        peer_hosts = selected_hosts(self._peer_selector, hosts, roles, rng) if self._peer_selector else hosts
        outgoing = [(target, peer) for target, peer in itertools.product(target_hosts, peer_hosts) if target != peer]
        links: list[Pair] = []
        if self._direction is not Direction.IN:
            links += outgoing
        if self._direction is not Direction.OUT:
            links += [(peer, target) for target, peer in outgoing]
        if not links:
            raise FaultError(
                f"{self.asked}: there is no other host at the end of a link of {' and '.join(target_hosts)}"
            )
        return tuple(target_hosts), tuple(dict.fromkeys(links))


async def prove_deferred_links(world: World, proof: Proof) -> Proof:
    """Return the `proof` of a partition's healing, extended by the link measurements that the partition had prevented.

    If a fault such as a delay is healed while all its links are cut, they can only be probed now. The returned proof
    fails if such a link is still impaired.
    """
    while proof.verified is Verified.TRUE:
        deferred_by_fault = world.ledger.unmeasured_lines
        cut_links = world.ledger.intended()
        measurable_faults = [
            fault_id for fault_id, (pairs, _) in deferred_by_fault.items() if not cut_links.issuperset(pairs)
        ]
        if not measurable_faults:
            break
        fault_id = measurable_faults[0]
        pairs, impairment = deferred_by_fault.pop(fault_id)
        links_proof = await prove_links(world, pairs, impairment, fault_id, may_defer=True)
        proof = Proof(links_proof.verified, {**proof.evidence, f"links of {fault_id}": links_proof.evidence})
    return proof


async def prove_links(
    world: World, pairs: tuple[Pair, ...], impairment: Impairment, fault_id: str, *, may_defer: bool = False
) -> Proof:
    """Return the proof that the links in `pairs` have the delay, loss etc. that all active faults together intend.

    They are probed until they do, or until a timeout. With ``may_defer``, links that other faults cut completely are
    left to `prove_deferred_links`.
    """
    begin_ns = world.now_ns()
    measurement = await _await_intended_links(world, pairs, impairment, fault_id, may_defer=may_defer)
    if measurement is None:
        return Proof.of(False, reason="other faults changed the links during every measurement")
    took_ms = round((world.now_ns() - begin_ns) / 1e6, 1)
    deviations, evidence = measurement
    return Proof.of(not deviations, **evidence, proof_ms=took_ms, mismatches=deviations)


async def _await_intended_links(
    world: World, pairs: tuple[Pair, ...], impairment: Impairment, fault_id: str, *, may_defer: bool
) -> tuple[list[str], dict[str, object]] | None:
    """Probe links until their delay, loss etc. is as intended, or until a timeout.

    Return the deviations and evidence of the last measurement during which no fault began or ended, if there was one.
    """
    measurement: tuple[list[str], dict[str, object]] | None = None
    async for _ in RepeatUntilTimeout(world, world.patience.line_s):
        generation_before = world.ledger.generation
        cut_links = world.ledger.intended()
        if may_defer and pairs and cut_links.issuperset(pairs):
            world.ledger.unmeasured_lines[fault_id] = (pairs, impairment)
            return [], {"deferred": "other faults cut all these links, and their healing measures them"}
        deviations, evidence = await _probe_once(world, pairs, impairment, fault_id)
        if world.ledger.generation == generation_before:
            measurement = deviations, evidence
            if not deviations:
                break
    return measurement


async def _probe_once(
    world: World, pairs: tuple[Pair, ...], impairment: Impairment, fault_id: str, *, at_least: bool = False
) -> tuple[list[str], dict[str, object]]:
    """Probe a fault's links and a few others. Return the deviations from the intended impairments, and the figures.

    With ``at_least``, a link that is worse than intended does not count as a deviation.
    """
    control_pairs = _control_pairs(world.network.hosts(), pairs)
    cut_links = world.ledger.intended()
    intended_by_link = {pair: world.ledger.line(pair) for pair in (*pairs, *control_pairs) if pair not in cut_links}
    if intended_by_link.keys().isdisjoint(pairs):
        return ([] if at_least else ["other faults cut all these links"]), {}
    results = await _link_control(world).cross(intended_by_link, impairment)

    results_by_kind = _results_by_kind(world, results, intended_by_link, pairs, impairment, fault_id)
    deviations = []
    for kind, alike_results in results_by_kind.items():
        deviations += render_deviations(kind.intended, alike_results, kind.if_change_failed, at_least=at_least)
    target_results = [result for pair, result in results.items() if pair in pairs]
    return deviations, probe_statistics(target_results)


def _results_by_kind(
    world: World,
    results: Mapping[Pair, ProbeResult],
    intended: Mapping[Pair, Impairment],
    target_pairs: Sequence[Pair],
    impairment: Impairment,
    fault_id: str,
) -> dict[_LinkKind, list[ProbeResult]]:
    """Group the probe results of links that should behave alike, so that each group is judged as one sample.

    A group's key has the intended impairment, and the one to expect if the injection or healing had gone wrong.
    """
    results_by_kind: dict[_LinkKind, list[ProbeResult]] = {}
    for pair, result in results.items():
        source, destination = pair
        without_fault = world.ledger.line(pair, without=fault_id)
        should_be_unaffected = without_fault == intended[pair]  # the fault is healed, or this is a control link
        if_change_failed = without_fault.then(impairment) if should_be_unaffected else without_fault
        kind = _LinkKind(
            intended[pair], if_change_failed, is_forward=source < destination, is_target=pair in target_pairs
        )
        results_by_kind.setdefault(kind, []).append(result)
    return results_by_kind


class _LinkKind(NamedTuple):
    """What links must have in common for their probes to be judged together."""

    intended: Impairment
    if_change_failed: Impairment
    is_forward: bool  # the lever may have missed one direction
    is_target: bool  # the probes of control links would dilute a small remaining loss


def _control_pairs(hosts: Sequence[str], pairs: Sequence[Pair]) -> list[Pair]:
    """Return a few links outside `pairs`, to show that the fault leaves them alone.

    They are evenly spaced. A random draw would make later draws depend on how often the lab had to probe.
    """
    others = [pair for pair in itertools.permutations(hosts, 2) if pair not in pairs]
    step = max(1, len(others) // BESIDE)
    return others[::step][:BESIDE]


def _link_control(world: World) -> Links:
    if world.lines is None:
        raise UnsupportedError("line: the links of this cluster cannot be impaired")
    return world.lines


def _parse_time(name: str, text: str) -> float:
    """Return 0.04 for ``40ms``. Raises ValueError, which names the option `name`."""
    seconds = 0.0
    if match := _TIME.fullmatch(text):
        number, unit = match.groups()
        seconds = float(number) * (0.001 if unit == "ms" else 1.0)
    if not 0 < seconds <= DELAY_MOST_S:
        raise ValueError(f"{name}={text} is not a time such as 40ms, {DELAY_MOST_S:g}s at most")
    return seconds


def _parse_share(name: str, text: str) -> float:
    """Return 0.3 for ``30%``. Raises ValueError, which names the option `name`."""
    match = _SHARE.fullmatch(text)
    share = float(match[1]) / 100 if match else 0.0
    if not SHARE_LEAST <= share <= SHARE_MOST:
        raise ValueError(f"{name}={text} is not a share of {SHARE_LEAST:.0%} to {SHARE_MOST:.0%}, such as 30%")
    return share


def _parse_rate(text: str) -> float:
    """Return a bandwidth such as ``10mbit`` in bits per second. Raises ValueError."""
    match = _RATE.fullmatch(text)
    mbit = float(match[1]) if match else 0.0
    if not RATE_LEAST <= mbit <= RATE_MOST:
        raise ValueError(f"rate={text} is not a bandwidth of {RATE_LEAST:g} to {RATE_MOST:g} Mbit/s, such as 10mbit")
    return mbit * 1e6


def _parse_degraded_link(request: Request) -> FaultSpec:
    """Return the fault for a text such as ``line:leader,to=follower,way=out,loss=30%``."""
    text = request.text
    target = request.target_selector
    options = request.options
    peers = options.get("to", "")
    way = options.get("way", Direction.BOTH.value)
    if way not in [known.value for known in Direction]:
        raise CatalogueError(f"{text}: way={way}{render_nearest(way, [known.value for known in Direction])}")
    try:
        impairment = parse_impairment(options)
    except ValueError as error:
        raise CatalogueError(f"{text}: {error}") from None
    return request.spec(
        lambda description: DegradedLink(
            description, impairment, word=target, to=peers, way=Direction(way), after_s=request.after_s
        ),
        names=names_in(text, f"{target}+{peers}" if peers else target),
    )


LINE: Final = Kind(
    word=DegradedLink.kind,
    says="a host's network link delays packets; options add loss, duplicates, reordering or a bandwidth limit",
    healing="restores the link",
    proven="probes over the degraded links, and over others that must be unimpaired",
    example="line:leader,delay=40ms",
    target="leader",
    options=(
        Option("delay", "delay of each packet, each way; 100ms without any option", "line:leader,delay=40ms"),
        Option("jitter", "the delay varies by this time around `delay`", "line:leader,delay=40ms,jitter=10ms"),
        Option("loss", "share of the packets that are lost", "line:leader,loss=30%"),
        Option("duplicate", "share of the packets that arrive twice", "line:leader,duplicate=5%"),
        Option(
            "reorder",
            "share of the packets that are not delayed, and so overtake others",
            "line:leader,delay=10ms,reorder=25%",
        ),
        Option("rate", "bandwidth from host to host, in Mbit/s", "line:leader,rate=10mbit"),
        Option(
            "to",
            "the hosts at the other end of the links; by default all others",
            "line:leader,to=follower,loss=30%",
        ),
        Option("way", "out: only packets from the target; in: only those to it", "line:leader,way=out,loss=30%"),
    ),
    waits=True,
    effects=Effects.of(Effect.DEGRADES_NETWORK, Need.SLOW_LINKS),
    drawn=Drawn(8, "slow links", with_restarts=True),
    parse=_parse_degraded_link,
)
