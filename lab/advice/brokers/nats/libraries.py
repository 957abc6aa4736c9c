"""Lists the NATS client libraries with their defaults and unsafe calls, so that `lab audit` can check applications.

The defaults are taken from the libraries' sources.
"""

from typing import Final

from lab.advice.config_parsing.libraries import Library, Option, OwnClient, Side, SourceRule
from lab.advice.config_parsing.source_queries import DISCARDED, GO, Query, call, node, part
from lab.advice.formats.dependencies import Ecosystem

AWAITS_ACK: Final = "client.awaits_ack"
"""Whether producers publish through JetStream. Only the audit knows this setting."""
_CORE: Final = "Conn.Publish of Core NATS"
_CONNECTS: Final = r"\bnats\.Connect\("
_THROUGH_JETSTREAM: Final = r"(?i:\b(?:js\w*|\w*jetstream\w*)(?:\(\))?)\.Publish|\.Publish\w*\((?:ctx|context\.)"


def _option_or_field(function: str, field: str) -> dict[str, Query]:
    """Return the query for a choice that the older interface makes by a function, and the newer one in a struct."""
    return {GO: {"any": [call(rf"^nats\.{function}$"), node("keyed_element", rf"^\w+\s*:\s*\w+\.{field}$")]}}


CORE_PUBLISH: Final = SourceRule(
    "nats-core-publish",
    Side.PRODUCER,
    AWAITS_ACK,
    "false",
    {
        GO: {
            "kind": "call_expression",
            "all": [part("function", r"(?i)(^|\.)(nc|(nats)?conn(ection)?)\.Publish(Msg)?$")],
        }
    },
    cue=r"\.Publish",
    meaning=_CORE,
)
_TAKEN_BY_BLANK: Final[Query] = {"inside": {"kind": "expression_list", "inside": {"regex": r"^_\s*,"}}}
ASYNC_IGNORED: Final = SourceRule(
    "nats-async-ignored",
    Side.PRODUCER,
    AWAITS_ACK,
    "false",
    {GO: call(r"\.Publish(Msg)?Async$", {"any": [DISCARDED, _TAKEN_BY_BLANK]})},
    cue=r"Publish\w*Async",
    fix="Publish, or read Ok and Err of the future",
    unless="PublishAsyncErrHandler",
    meaning="the future of PublishAsync is discarded",
)
NO_ACKNOWLEDGEMENT: Final = SourceRule(
    "nats-ack-none",
    Side.CONSUMER,
    "client.ack_policy",
    "none",
    _option_or_field("AckNone", "AckNonePolicy"),
    cue="AckNone",
    fix="AckExplicitPolicy, and Ack after the handling",
)
NO_POLICY: Final = SourceRule(
    "nats-no-ack-policy",
    Side.CONSUMER,
    "client.ack_policy",
    "none",
    {
        GO: {
            "kind": "composite_literal",
            "all": [part("type", r"^nats\.ConsumerConfig$"), {"not": {"regex": r"\bAckPolicy\s*:"}}],
        }
    },
    cue=r"nats\.ConsumerConfig",
    fix="AckPolicy: nats.AckExplicitPolicy, and Ack after the handling",
    unless=r"\.AckPolicy\s*=(?!=)",
    meaning="nats.ConsumerConfig without AckPolicy",
)
DELIVERS_NEW: Final = SourceRule(
    "nats-deliver-new",
    Side.CONSUMER,
    "client.deliver_policy",
    "new",
    _option_or_field("DeliverNew", "DeliverNewPolicy"),
    cue="DeliverNew",
    fix="DeliverAllPolicy",
)

NATS_GO: Final = Library(
    name="nats.go",
    ecosystem=Ecosystem.GO,
    packages=r"github\.com/nats-io/nats\.go",
    cues=("nats-io/nats.go",),
    produces=r"\.Publish\w*\(",
    consumes=r"\.(?:\w*Subscribe\w*|Consume|Fetch|\w*Consumer)\(",
    options=(
        Option(
            Side.PRODUCER,
            AWAITS_ACK,
            "false",
            "JetStream's Publish, and check its error",
            signs={_THROUGH_JETSTREAM: None, r"\.JetStream(?:Context)?\b|\bjetstream\.New\(": None},
            own_clients=(OwnClient(_CONNECTS, "(?i)jetstream"),),
            meaning=_CORE,
        ),
        Option(Side.CONSUMER, "client.ack_policy", None, set_by=r"\bAckPolicy\s*[:=]\s*+(?!\w+\.Ack\w+Policy\b)\w"),
    ),
    rules=(CORE_PUBLISH, ASYNC_IGNORED, NO_ACKNOWLEDGEMENT, NO_POLICY, DELIVERS_NEW),
    source="nats.go, nats.go and js.go",
)

LIBRARIES: Final = (NATS_GO,)
