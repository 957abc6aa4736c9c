"""Warnings on a result that follow from the test's setup alone, such as that no fault was injected or nobody read.

They are known before the run, so they also apply to a user's test that asks for no verdict.
"""

from collections.abc import Iterator

from checkers.facts.facts import Facts
from checkers.history.columns import DRAIN
from checkers.history.meta import Meta, Started
from checkers.results.result_warnings import ResultWarning, WarningKind, system_warnings
from checkers.results.verdict import Validity


def declared_warnings(meta: Meta) -> Iterator[ResultWarning]:
    """Yield what was tested, where the vendor's servers promise less, and the caveats of the system and the plan."""
    yield from system_warnings(meta.system, is_simulated=meta.simulated)
    if meta.flaws:
        yield ResultWarning(WarningKind.PLANTED_FLAWS, planted_flaws_text(meta))
    elif (vendor := meta.claims.vendor) is not None:
        for clause in vendor.weaker_promises:
            yield ResultWarning(WarningKind.VENDOR_DIFFERS, f"{vendor.release} {clause}.")
    yield from (ResultWarning(WarningKind.CAVEAT, text) for text in meta.claims.caveats)


def planted_flaws_text(meta: Meta) -> str:
    """Return a warning if flaws were planted: such a run says nothing about a cluster without them."""
    flaws = meta.flaws
    return f"Flaws are planted ({', '.join(flaws)}): this says nothing about a cluster without them." if flaws else ""


# --- Sentences on what a run does not show, for its explanation and its warnings. Each is empty if it does not apply.


def no_fault_text(facts: Facts, valid: Validity) -> str:
    """Return the limit of a valid verdict over a run of the lab in which nothing was broken."""
    if valid is not Validity.VALID or facts.faults or facts.history.meta.started == Started():
        return ""
    return "No fault was injected, so this run does not show what the cluster survives."


def nobody_read_text(facts: Facts, valid: Validity) -> str:
    """Return the limit of a valid verdict over a load of the lab that had only senders."""
    meta = facts.history.meta
    had_readers = meta.invisible_ns or (facts.history.reads.kind != DRAIN).any()
    may_have_readers = not (meta.traits.senders_read or meta.traits.from_programs)
    if valid is not Validity.VALID or not may_have_readers or not meta.time_limit_ns or had_readers:
        return ""
    return "Nobody read under load, so only what was there in the end is judged."
