"""Reads which links a network fault has cut, and compares them with the results of its connectivity probes."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.run_phases import Phases as Phases
from checkers.facts.run_phases import phases as phases
from checkers.results.fault_row import Proof as Proof

CONNECTIVITY_MATRICES: Final = ("new_flows", "established_flows")
"""The connectivity matrices in a proof, for new and for established connections. Rows are sending hosts and columns
receiving ones; `1` means that packets pass, `0` that they are lost."""
_PACKETS_PASS: Final = "1"
_PACKETS_LOST: Final = "0"


def cut_links(effects: frozenset[Effect], value: Mapping[str, Any]) -> frozenset[tuple[str, str]] | None:
    """Return the (source, destination) hosts between which a fault drops packets, from the `value` of its event.

    The set is empty for a fault that cuts nothing. The result is None for a cut whose pairs are not known.
    """
    recorded_pairs = value.get("cut")
    if recorded_pairs is None and Effect.CUTS_NETWORK not in effects:
        return frozenset()  # not a network cut
    if isinstance(recorded_pairs, Sequence) and not isinstance(recorded_pairs, str):
        if not all(_is_pair_of_names(pair) for pair in recorded_pairs):
            return None  # a malformed list
        pairs = [(source, destination) for source, destination in recorded_pairs]
    else:  # the event lists no pairs, so take those between which probes could open no new connection
        pairs = _host_pairs_with_mark(value.get("evidence"), "new_flows", _PACKETS_LOST)
    return frozenset(pairs) or None  # a cut without any pair is unknown, not harmless


def _is_pair_of_names(value: Any) -> bool:
    """Tell whether a JSON value is a pair of host names, such as ["a", "b"]."""
    if not isinstance(value, Sequence) or len(value) != 2:
        return False
    return all(isinstance(name, str) for name in value)


def _host_pairs_with_mark(evidence: Any, name: str, mark: str) -> list[tuple[str, str]]:
    """Return each (source, destination) whose cell in the connectivity matrix `name` is `mark`.

    With the hosts ["a", "b"] and the matrix ["10", "11"], the mark "0" gives [("a", "b")]. A missing or malformed
    matrix has no pairs, and a malformed row is skipped.
    """
    if not isinstance(evidence, Mapping):
        return []
    hosts = evidence.get("hosts")
    matrix = evidence.get(name)
    if not isinstance(hosts, Sequence) or not isinstance(matrix, Sequence) or len(hosts) != len(matrix):
        return []
    pairs = []
    for source, row in zip(hosts, matrix, strict=True):
        if not isinstance(row, str) or len(row) != len(hosts):
            continue
        for destination, cell in zip(hosts, row, strict=True):
            if cell == mark:
                pairs.append((str(source), str(destination)))
    return pairs


def apply_probe_results(
    fault: RecordedFault, all_faults: Iterable[RecordedFault], probes_ended_at: int
) -> RecordedFault:
    """Return a fault with its injection or healing marked as disproven if network probes contradict it.

    The injection is disproven if packets still passed over a cut link. The healing is disproven if packets were still
    lost, unless another cut was active during the probes.
    """
    if fault.injected is Proof.TRUE and _is_any_cut_link_in_state(fault, "inject", _PACKETS_PASS):
        fault = replace(fault, injected=Proof.FALSE)
    has_other_cut = _is_other_cut_active(fault, all_faults, fault.heal_begin, probes_ended_at)
    if fault.healed is Proof.TRUE and not has_other_cut and _is_any_cut_link_in_state(fault, "heal", _PACKETS_LOST):
        fault = replace(fault, healed=Proof.FALSE)
    return fault


def _is_any_cut_link_in_state(fault: RecordedFault, action: str, link_state: str) -> bool:
    """Tell whether the network probes after an `action` ("inject" or "heal") found one of a fault's cut links in
    `link_state`, which is `_PACKETS_PASS` or `_PACKETS_LOST`."""
    links = fault.cut or frozenset()
    evidence = fault.evidence.get(action)
    return any(
        links.intersection(_host_pairs_with_mark(evidence, probe_kind, link_state))
        for probe_kind in CONNECTIVITY_MATRICES
    )


def _is_other_cut_active(fault: RecordedFault, faults: Iterable[RecordedFault], begin: int, end: int) -> bool:
    """Tell whether another fault than this one may have dropped packets at some time from `begin` to `end`."""
    other_cuts = (other for other in faults if other.id != fault.id and other.loses_packets)
    return any(cut.inject_begin <= end and cut.heal_end >= begin for cut in other_cuts)


def drop_ambiguous_cut(fault: RecordedFault, faults: Iterable[RecordedFault]) -> RecordedFault:
    """Return a network `fault` with its cut links set to unknown (None) if another network fault overlaps it.

    The links were found by probes, which cannot tell which of two faults cut a link.
    """
    overlapped = _is_other_cut_active(fault, faults, fault.inject_begin, fault.heal_end)
    return replace(fault, cut=None) if overlapped else fault
