"""Tells which broker an application of Celery uses, since it works with several."""

from collections.abc import Callable
from typing import Final

CELERY_CUES: Final = ("from celery", "import celery")
CELERY_PRODUCES: Final = r"\bCelery\(|\.(?:delay|apply_async|send_task)\("
CELERY_CONSUMES: Final = r"\bCelery\(|@(?:\w+\.task|shared_task)\b"
ACKS_LATE: Final = r"(?i)acks_late\W{1,6}True"
TO_ACK_LATE: Final = "task_acks_late=True"
ACKS_EARLY: Final = "task_acks_late=False"


def celery_transport(has: Callable[[str], bool]) -> str:
    """Return "amqp", "redis" or "sqs", given a search in an application and its requirements. An address in the source
    counts before an extra, which may be there only for the results."""
    for transport, scheme in (("amqp", "amqps?"), ("redis", "(?:rediss?|sentinel|valkey)"), ("sqs", "sqs")):
        if has(rf"(?i)broker(?:_url)?\b(?:(?!backend).){{0,120}}?{scheme}://"):
            return transport
    if has(r"amqps?://"):
        return "amqp"
    return next((transport for transport in ("sqs", "redis") if has(rf"celery\[[\w, ]*{transport}")), "amqp")
