"""The fault ``line:``: packets of some hosts are delayed, lost, duplicated, reordered or slowed down.

Proven by probes over the same links, and by others over links that the fault must not touch.
"""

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
from nemesis.injectors.impairment import Impairment, ProbeResult, probe_statistics, render_deviations
from nemesis.kind import Drawn, Kind, Option
from nemesis.parsing.durations import NS_PER_S, nanoseconds_of
from nemesis.parsing.option_values import CatalogueError, render_nearest
from nemesis.parsing.request import FaultSpec, Request, names_in
from nemesis.recorded_choices import with_targets
from nemesis.targets import selected_hosts
from nemesis.waiting import await_election_target, network_measurements, roles_for
from nemesis.world import Links, Pair, RoleReport, World

DEFAULT_IMPAIRMENT: Final = Impairment(delay_s=0.1)
"""The impairment of a plan that names no options."""
DEFAULT_REORDER_DELAY_S: Final = 0.01
"""Packets can only overtake others that are held back."""
MAX_CONTROL_LINKS: Final = 6
"""How many links that the fault must not touch are probed as a control."""

MIN_RECHECKS: Final = 2
MIN_RECHECK_PERIOD_S: Final = 1.0
"""Before the healing the links are probed this often and this long, until a measurement shows that the impairment
lasted. One measurement may miss it: a busy machine delays all packets, and a few probes may show no rare loss."""

MAX_DELAY_S: Final = 10.0
SHARE_LEAST, SHARE_MOST = 0.01, 0.9  # less cannot be proven in a moment, more is a partition
RATE_LEAST, RATE_MOST = 0.1, 200.0  # Mbit/s: what probes and a program can follow

_SHARE: Final = re.compile(r"(\d{1,2}(?:\.\d{1,3})?)%?")
_RATE: Final = re.compile(r"(\d{1,4}(?:\.\d{1,3})?)(?:mbit)?")


class Direction(StrEnum):
    """Which direction of the links is impaired."""

    BOTH = "both"
    OUT = "out"  # from the target
    IN = "in"  # to the target


def parse_impairment(options: Mapping[str, str]) -> Impairment:
    """Return the network impairment for options such as ``delay=40ms,loss=5%``. Raises ValueError for a wrong value."""
    # Keyword arguments of `Impairment`, such as {"loss": 0.05} and {"delay_s": 0.04}.
    shares = {name: _parse_share(name, options[name]) for name in ("loss", "duplicate", "reorder") if name in options}
    times = {f"{name}_s": _parse_time(name, options[name]) for name in ("delay", "jitter") if name in options}
    impairment = Impairment(**times, **shares, rate_bps=_parse_rate(options["rate"]) if "rate" in options else 0.0)
    if impairment == Impairment():  # no option was given
        return DEFAULT_IMPAIRMENT
    if impairment.reorder and not impairment.delay_s:  # a packet can only overtake delayed ones
        impairment = replace(impairment, delay_s=DEFAULT_REORDER_DELAY_S)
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
        """Prepare to put delay, loss etc. (`impairment`) on the network links between the targets and their peers.

        `word` selects the targets, such as "leader", and `to` the peers ("" for all hosts). `asked` is the fault's text
        for the history.
        """
        self.asked = asked
        self._impairment = impairment
        self._target_selector = word
        self._peer_selector = to
        self._direction = way
        self._delay_after_election_s = after_s  # for a target such as "elected"
        self._fault_id = ""
        self._impaired_links: tuple[Pair, ...] = ()  # the impaired (source, destination) hosts
        self._was_injection_proven = False
        self._early_end_signs: list[str] = []  # signs that the impairment had ended too early

    async def inject(self, world: World, fault_id: str) -> Done:
        """Choose the targets' links, apply the delay, loss etc. to them, and record that among the active faults.

        Raises FaultError if there is no other host, and InjectorError if the network refuses.
        """
        link_control = _link_control(world)
        targets, election_evidence = await self._choose_links(world)
        async with world.ledger.network_lock:
            self._fault_id = fault_id
            begun_ns = world.now_ns()
            description = await self._impair_links(world, link_control)
            done_ns = world.now_ns()
        evidence = {**election_evidence, "asked": str(self._impairment), "pairs": len(self._impaired_links)}
        if self._peer_selector:
            links = (*self._impaired_links, *((b, a) for a, b in self._impaired_links))
            evidence["peers"] = sorted({peer for host, peer in links if host in targets})
        return Done(targets, description, evidence=evidence, t_begun_ns=begun_ns, t_done_ns=done_ns)

    async def _choose_links(self, world: World) -> tuple[tuple[str, ...], dict[str, object]]:
        """Choose the links to impair, and store them in `_impaired_links`. Return (target hosts, election details).

        The target "elected" waits for the next election; `_target_selector` then becomes the winner's name.
        """
        both_ends = "+".join(filter(None, (self._target_selector, self._peer_selector)))  # such as "client+leader"
        # Fetching the roles may wait for a leader. Do it first, so that it cannot delay the fault after the election.
        roles = await roles_for(both_ends, world)
        self._target_selector, election_details = await await_election_target(
            self._target_selector, world, self._delay_after_election_s
        )
        targets, self._impaired_links = self.links_among(list(world.network.hosts()), roles, world.rng)
        return targets, election_details

    async def _impair_links(self, world: World, network: Links) -> str:
        """Apply the delay, loss etc. to the chosen links, and return a description of that.

        It is first added to the record of active faults (`ledger`), and removed again (`mend`) if the network refuses.
        """
        impairment_by_link = dict.fromkeys(self._impaired_links, self._impairment)
        world.ledger.worsen(self._fault_id, impairment_by_link)
        try:
            return await network.worsen(self._fault_id, impairment_by_link)
        except Exception:
            world.ledger.mend(self._fault_id)
            raise

    async def prove_injected(self, world: World) -> Proof:
        """Verify with probe packets that only the chosen links are impaired, and remember the result for `heal`."""
        proof = await prove_links(world, self._impaired_links, self._impairment, self._fault_id)
        self._was_injection_proven = bool(proof.verified.value)
        return proof

    async def heal(self, world: World) -> Done:
        """Remove this fault's delay, loss etc. from the network and from the record of active faults (`ledger`).

        The links are probed once more before that, so that `prove_healed` can fail if the impairment ended too early.
        """
        if self._was_injection_proven:
            fault = _LinkFault(self._fault_id, self._impaired_links, self._impairment)
            self._early_end_signs = await _signs_of_early_end(world, fault)
        async with world.ledger.network_lock:
            what = await _link_control(world).mend(self._fault_id)
            world.ledger.mend(self._fault_id)
            done_ns = world.now_ns()
        return Done((), what, done_ns)

    async def prove_healed(self, world: World) -> Proof:
        """Return the proof that this fault's delay, loss etc. is gone now, and had lasted until the healing.

        If other faults cut all its links, they are probed only when those faults are healed.
        """
        # This fault is no longer active, so `prove_links` expects the links to be free of its impairment.
        proof = await prove_links(world, self._impaired_links, self._impairment, self._fault_id, may_defer=True)
        if not self._early_end_signs:  # `heal` looked for them just before it removed the impairment
            return proof
        evidence = {**proof.evidence, "reason": "it had not lasted", "lapsed": self._early_end_signs}
        return Proof.of(False, **evidence)

    def check_targets(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> None:
        """See `nemesis.reach.ChoosesTargets`."""
        self.links_among(hosts, roles, rng)

    def links_among(
        self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random
    ) -> tuple[tuple[str, ...], tuple[Pair, ...]]:
        """Return the target hosts and the (source, destination) links to impair. Raises FaultError if none."""
        target_hosts = selected_hosts(self._target_selector, hosts, roles, rng)
        peer_rng = with_targets(rng, ())  # peers are not recorded
        peer_hosts = selected_hosts(self._peer_selector, hosts, roles, peer_rng) if self._peer_selector else hosts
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


class _LinkFault(NamedTuple):
    """The links of one fault, and what it does to them while it is active."""

    id: str
    links: tuple[Pair, ...]
    impairment: Impairment


class _Measurement(NamedTuple):
    """How probed links differ from their intended state, and the figures for the history."""

    deviations: list[str]
    evidence: dict[str, object]


async def _signs_of_early_end(world: World, fault: _LinkFault) -> list[str]:
    """Check that a fault's delay, loss etc. is still in force. Return [] if so, and else the deviating figures as text.

    One measurement can miss a rare loss. The check therefore fails only after both a minimum number of measurements and
    a minimum time.
    """
    loop = asyncio.get_running_loop()
    retry_until = loop.time() + min(MIN_RECHECK_PERIOD_S, world.patience.line_s)
    measurements_left = MIN_RECHECKS
    while measurements_left > 0 or loop.time() < retry_until:
        network_version = world.ledger.generation
        measurement = await _probe_once(world, fault, may_be_worse=True)  # load or other faults may add to it
        if not measurement.deviations:  # still impaired as intended
            break
        if network_version == world.ledger.generation:  # no other fault began or ended meanwhile
            measurements_left -= 1
    return measurement.deviations


async def prove_deferred_links(world: World, proof: Proof) -> Proof:
    """After a partition is healed, run the link checks that it had postponed, and merge them into its result `proof`.

    Example: a delay was removed while the partition cut the same links. Only now can probes show that the delay is
    gone. The first failed check fails the result.
    """
    while proof.verified is Verified.TRUE:
        fault = _pop_fault_with_reconnected_links(world)
        if fault is None:
            break
        # The queue shrinks: a check returns to it only if a new partition has just cut its links.
        links_proof = await prove_links(world, fault.links, fault.impairment, fault.id, may_defer=True)
        proof = Proof(links_proof.verified, {**proof.evidence, f"links of {fault.id}": links_proof.evidence})
    return proof


def _pop_fault_with_reconnected_links(world: World) -> _LinkFault | None:
    """Dequeue the first healed link fault (delay, loss etc.) that can be verified now; None if there is none.

    Faults wait in `unmeasured_lines` while partitions cut all their links, since no probe gets through.
    """
    cut_links = world.ledger.cut_links()
    for fault_id, (links, impairment) in world.ledger.unmeasured_lines.items():
        if not cut_links.issuperset(links):
            del world.ledger.unmeasured_lines[fault_id]
            return _LinkFault(fault_id, links, impairment)
    return None


async def prove_links(
    world: World, pairs: tuple[Pair, ...], impairment: Impairment, fault_id: str, *, may_defer: bool = False
) -> Proof:
    """Verify with probe packets that the links `pairs` have the combined delay, loss etc. of all active faults.

    `impairment` is what the fault `fault_id` has just added or removed; the probes must be able to detect that change.
    With `may_defer`, links that are all cut by partitions pass for now, and `prove_deferred_links` checks them later.
    """
    begin_ns = world.now_ns()
    fault = _LinkFault(fault_id, pairs, impairment)
    measurements = await network_measurements(
        world,
        measure=lambda: _probe_or_postpone(world, fault, may_defer=may_defer),
        is_as_intended=lambda measurement: not measurement.deviations,
        timeout_s=world.patience.line_s,
    )
    took_ms = round((world.now_ns() - begin_ns) / 1e6, 1)
    deviations, evidence = measurements[-1]
    return Proof.of(not deviations, **evidence, proof_ms=took_ms, mismatches=deviations)


async def _probe_or_postpone(world: World, fault: _LinkFault, *, may_defer: bool) -> _Measurement:
    """Probe a fault's links once. With `may_defer`, that is postponed if partitions cut all these links."""
    if may_defer and fault.links and world.ledger.cut_links().issuperset(fault.links):
        return _postpone_until_reconnected(world, fault)  # a placeholder without deviations
    return await _probe_once(world, fault)


def _postpone_until_reconnected(world: World, fault: _LinkFault) -> _Measurement:
    """Note that a fault's links must be probed once they are no longer cut, and return a result that says so."""
    world.ledger.unmeasured_lines[fault.id] = (fault.links, fault.impairment)
    return _Measurement(
        deviations=[], evidence={"deferred": "other faults cut all these links, and their healing measures them"}
    )


async def _probe_once(world: World, fault: _LinkFault, *, may_be_worse: bool = False) -> _Measurement:
    """Probe a fault's links and a few control links once. Return how they deviate from the intended delay, loss etc.

    With `may_be_worse`, a link may be worse than intended, or even cut by a partition.
    """
    intended_by_link = _links_to_probe(world, fault)  # without the links that are cut
    if intended_by_link.keys().isdisjoint(fault.links):  # partitions cut all the fault's links
        return _Measurement(deviations=[] if may_be_worse else ["other faults cut all these links"], evidence={})
    result_by_link = await _link_control(world).cross(intended_by_link, fault.impairment)  # sends the probes
    samples = _pool_similar_links(world, fault, result_by_link, intended_by_link)  # each pool is judged as one sample
    results_without_controls = [result for link, result in result_by_link.items() if link in fault.links]
    return _Measurement(_deviations(samples, may_be_worse=may_be_worse), probe_statistics(results_without_controls))


def _links_to_probe(world: World, fault: _LinkFault) -> dict[Pair, Impairment]:
    """Return a fault's links and a few control links, each with its intended impairment. Cut links are left out."""
    links = (*fault.links, *_control_pairs(world.network.hosts(), fault.links))
    cut_links = world.ledger.cut_links()
    return {link: world.ledger.impairment_on(link) for link in links if link not in cut_links}


def _deviations(samples: Mapping[_LinkExpectation, Sequence[ProbeResult]], *, may_be_worse: bool) -> list[str]:
    """Return a text for each measured figure (delay, loss etc.) that differs from the intended one.

    `samples` pools the probe results of links that should behave alike. `may_be_worse` accepts links that are worse
    than intended.
    """
    deviations = []
    for expectation, results in samples.items():
        # `ruled_out` is what the links would show if the injection or the healing had failed.
        deviations += render_deviations(expectation.intended, results, expectation.ruled_out, at_least=may_be_worse)
    return deviations


def _pool_similar_links(
    world: World, fault: _LinkFault, results: Mapping[Pair, ProbeResult], intended: Mapping[Pair, Impairment]
) -> dict[_LinkExpectation, list[ProbeResult]]:
    """Group the probe results of links that should behave alike, so that each group is judged as one sample.

    Such links agree in what they should show (`intended`), and in what a failed injection or healing would show.
    """
    samples: dict[_LinkExpectation, list[ProbeResult]] = {}
    for link, result in results.items():
        source, destination = link
        expectation = _LinkExpectation(
            intended=intended[link],
            ruled_out=_impairment_if_step_failed(world, fault, link, intended[link]),
            is_forward=source < destination,  # an arbitrary order, which keeps a->b apart from b->a
            is_target=link in fault.links,
        )
        samples.setdefault(expectation, []).append(result)
    return samples


def _impairment_if_step_failed(world: World, fault: _LinkFault, link: Pair, intended: Impairment) -> Impairment:
    """Return the delay, loss etc. that a link would show if injecting or healing the fault had gone wrong.

    A link is either with the fault or without it. `intended` is the correct one of the two; this returns the other.
    """
    without_fault = world.ledger.impairment_on(link, without=fault.id)
    with_fault = without_fault.then(fault.impairment)  # both combined
    return with_fault if intended == without_fault else without_fault


class _LinkExpectation(NamedTuple):
    """What links must have in common for their probes to be judged together."""

    intended: Impairment
    ruled_out: Impairment  # what the links would show if the injection or the healing had gone wrong
    is_forward: bool  # the injector may have missed one direction
    is_target: bool  # the probes of control links would dilute a small remaining loss


def _control_pairs(hosts: Sequence[str], pairs: Sequence[Pair]) -> list[Pair]:
    """Return up to `MAX_CONTROL_LINKS` links outside `pairs`, as a control group that the fault must leave unimpaired.

    They are evenly spaced. Using the seeded random generator would make later choices depend on the number of probes.
    """
    others = [pair for pair in itertools.permutations(hosts, 2) if pair not in pairs]
    step = max(1, len(others) // MAX_CONTROL_LINKS)
    return others[::step][:MAX_CONTROL_LINKS]


def _link_control(world: World) -> Links:
    """Return the interface that puts delay, loss etc. on links. Raises UnsupportedError if the cluster has none."""
    if world.lines is None:
        raise UnsupportedError("line: the links of this cluster cannot be impaired")
    return world.lines


def _parse_time(name: str, text: str) -> float:
    """Return 0.04 for ``40ms``. Raises ValueError, which names the option `name`."""
    seconds = round((nanoseconds_of(text) or 0) / NS_PER_S, 6)  # links are delayed by whole microseconds
    if not 0 < seconds <= MAX_DELAY_S:
        raise ValueError(f"{name}={text} is not a time such as 40ms, {MAX_DELAY_S:g}s at most")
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
    """Parse a fault that adds delay, loss etc. to network links, such as ``line:leader,to=follower,way=out,loss=30%``.

    The returned spec has a factory for the fault, and the `names` of the nodes and groups that the cluster must have.
    """
    text = request.text
    target = request.target_selector
    options = request.options
    peers = options.get("to", "")  # the other end of the links; "" for all hosts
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
    phrase="slow link of {}",
    phrases_with={
        "loss": "lossy link of {}",
        "duplicate": "duplicating link of {}",
        "reorder": "reordering link of {}",
    },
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
