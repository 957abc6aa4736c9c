"""The table [judge] of a plan."""

from typing import Annotated

from msgspec import Struct

from lab.plans.key_doc import key_doc


class Judge(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Additional conditions of the verdict."""

    add: Annotated[
        tuple[str, ...],
        key_doc("further checks that must hold (`lab docs checks`)", ["acknowledgement-levels-hold"]),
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
            "the verdict that you expect; it is shown beside the actual one",
            "invalid",
            words=("", "valid", "unknown", "invalid"),
        ),
    ] = ""
