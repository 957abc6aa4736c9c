"""The remarks that are known before a run. They also limit a user's test that asks for no verdict."""

from collections.abc import Iterator

from checkers.history.meta import Meta
from checkers.remarks import OWN_NODES, Figure, Remark, RemarkKind


def declared_remarks(meta: Meta) -> Iterator[Remark]:
    """Yield what was tested, where the vendor's servers promise less, and the caveats of the system and the plan."""
    if meta.system:
        yield Remark(RemarkKind.SYSTEM, f"Tested on {OWN_NODES if meta.system == 'python' else meta.system}.")
    if meta.simulated:
        yield Remark(RemarkKind.SIMULATED, "Simulated in virtual time, which measures no latency.", (Figure.LATENCY,))
    if meta.flaws:
        yield Remark(RemarkKind.PLANTED_FLAWS, planted_flaws_text(meta))
    elif (vendor := meta.claims.vendor) is not None:
        for clause in vendor.weaker_promises:
            yield Remark(RemarkKind.VENDOR_DIFFERS, f"{vendor.release} {clause}.")
    yield from (Remark(RemarkKind.CAVEAT, text) for text in meta.claims.caveats)


def planted_flaws_text(meta: Meta) -> str:
    """Return a warning if flaws were planted: such a run says nothing about a cluster without them."""
    flaws = meta.flaws
    return f"Flaws are planted ({', '.join(flaws)}): this says nothing about a cluster without them." if flaws else ""
