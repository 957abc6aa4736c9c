"""The table [judge] of a test plan: further conditions for a run to pass, and the verdict that it expects."""

from typing import Annotated, Final

from msgspec import Struct

from lab.plan.key_doc import key_doc

VERDICTS: Final = ("valid", "unknown", "invalid")
LOST: Final = "lost"
"""As the value of judge.expect, this stands for any loss of acknowledged messages or writes."""


class Judge(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Additional conditions of the verdict."""

    add: Annotated[
        tuple[str, ...],
        key_doc("further checks that must hold (`lab docs checks`), or FILE.py", ["acknowledgement-levels-hold"]),
    ] = ()
    remove: Annotated[
        tuple[str, ...],
        key_doc("checks to leave out; without a required one the verdict is unknown at most", ["progress-with-quorum"]),
    ] = ()
    gates: Annotated[
        dict[str, float],
        key_doc("what must have happened at least, so that the run proves anything", {"send_ok": 1000}),
    ] = {}
    bounds: Annotated[
        dict[str, float],
        key_doc(
            "limits for what is otherwise only measured, such as rto_s, rpo_count, consumer_rto_s and redelivered",
            {"rto_s": 10},
        ),
    ] = {}
    expect: Annotated[
        str,
        key_doc(
            "the verdict that you expect (valid, unknown or invalid), or why the run must be invalid: a finding such "
            "as lost, a check, or a known defect",
            LOST,
        ),
    ] = ""


def expected_verdict(expect: str) -> str:
    """Return the verdict that a value of judge.expect demands."""
    if expect in VERDICTS:
        return expect
    return "invalid" if expect else "valid"


def expected_finding(expect: str) -> str:
    """Return why a run of a scenario or a drill must be invalid, if it must: a loss, unless `expect` names a reason."""
    return expect if expect and expect not in VERDICTS else LOST


def expectation_text(expect: str) -> str:
    """Return a value of judge.expect for a sentence: `valid`, or `invalid (lost)`."""
    return expect if expect in VERDICTS else f"invalid ({expect})"
