"""Says what may have broken transactions of several messages, and what to change."""

from collections.abc import Mapping, Sequence

from checkers.declarations.check_names import CheckCode
from checkers.declarations.remedy import Remedy
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.results.verdict import Record, Validity
from checkers.text.formatting import many


def are_transactions_broken(facts: Facts, records: Sequence[Record]) -> bool:
    """Tell whether the check of transactions has found a violation in a run with transactors."""
    is_invalid = any(
        record.checker == CheckCode.TRANSACTIONS_HOLD and record.valid is Validity.INVALID for record in records
    )
    return is_invalid and facts.history.meta.claims.transactions != "checked-back"


def has_only_delays(facts: Facts) -> bool:
    """Tell whether no fault can have taken a stored message: each only delayed packets, or cut off clients."""
    clients = set(facts.history.meta.clients)
    return all(
        fault.has_only(Effect.DEGRADES_NETWORK)
        or (fault.has_only(Effect.CUTS_NETWORK) and fault.cut is not None and all(map(clients.intersection, fault.cut)))
        for fault in facts.faults
    )


def advice_for_transactions(facts: Facts) -> Remedy:
    """Return what the system advises against late requests; nothing if none can have arrived late, or if another
    fault or a planted flaw may have broken the transactions."""
    meta = facts.history.meta
    may_be_late = _given_up_count(facts) or _has_cut_with_linux_tcp(facts)
    return meta.claims.to_be_atomic if may_be_late and has_only_delays(facts) and not meta.flaws else Remedy()


def late_requests_text(facts: Facts, records: Sequence[Record]) -> str:
    """Return a sentence about the requests that arrived late, if transactions are broken and there may be any."""
    if facts.history.meta.flaws or not are_transactions_broken(facts, records):
        return ""
    danger = "A commit or an abort that arrives so late can end a later transaction."
    if count := _given_up_count(facts):
        return f"The requests of {many(count, 'connection')} were held until their clients had given up. {danger}"
    if _has_cut_with_linux_tcp(facts):
        return f"After a cut, Linux's TCP may deliver requests that their clients have given up. {danger}"
    return ""


def _given_up_count(facts: Facts) -> int:
    """Return how many held connections their clients have closed with a request in them."""
    healings = (fault.evidence.get("heal") for fault in facts.faults)
    return sum(int(healing.get("abandoned", 0)) for healing in healings if isinstance(healing, Mapping))


def _has_cut_with_linux_tcp(facts: Facts) -> bool:
    return facts.history.meta.tcp == "linux" and any(fault.has(Effect.CUTS_NETWORK) for fault in facts.faults)
