"""Tells which broker an application of Celery uses, since it works with several."""

from collections.abc import Callable
from typing import Final

from lab.systems.reading.libraries import OwnClient, Side, SourceRule
from lab.systems.reading.source_queries import PYTHON, node

CELERY_CUES: Final = ("from celery", "import celery")
CELERY_PRODUCES: Final = r"\bCelery\(|\.(?:delay|apply_async|send_task)\("
CELERY_CONSUMES: Final = r"\bCelery\(|@(?:\w+\.task|shared_task)\b"
ACKS_LATE: Final = r"(?i)acks_late\W{1,6}True"
NOT_LATE: Final = r"(?i)acks_late\W{1,6}False"
SETS_ACKS_LATE: Final = r"(?i)acks_late\W{0,2}\s*[:=]"
TO_ACK_LATE: Final = "task_acks_late=True and task_reject_on_worker_lost=True"
ACKS_EARLY: Final = "task_acks_late=False"
OWN_APP: Final = r"\bCelery\("
SHARED_SETTINGS: Final = r"config_from_|config_source|\.update\(\s*(?:\*\*|[\w.]+\))|transport_options"
EARLY_TASKS: Final = (
    OwnClient(
        r"@\w+\.task\b|@shared_task\b", r"\bbase\s*=", r"(?i)task_acks_late|celery_acks_late|task_cls|\.Task\s*="
    ),
    OwnClient(r"\bCelery\([\s\S]*?@\w+\.task\b", rf"{SHARED_SETTINGS}|\bbase\s*=|task_cls"),
)
"""The option of one task does not reach the others, nor that of one app the tasks of another."""


def lost_worker_rule(transport: str, setting: str, early: str) -> SourceRule:
    """Return the rule for late acknowledgements that Celery also sends if the task's process is killed. ``early`` is
    the value of a broker's ``setting`` for an acknowledgement before the handling."""
    late = [node(kind, r"(?i)^\S*acks_late\W{1,6}True$") for kind in ("keyword_argument", "assignment", "pair")]
    return SourceRule(
        f"celery-{transport}-lost-worker",
        Side.CONSUMER,
        setting,
        early,
        {PYTHON: {"any": late}},
        cue="acks_late|ACKS_LATE",
        fix="task_reject_on_worker_lost=True",
        unless=r"(?i)reject_on_worker_lost\W{1,6}True",
        meaning="Celery acknowledges a task whose process is killed",
    )


def celery_transport(has: Callable[[str], bool]) -> str:
    """Return "amqp", "redis" or "sqs", given a search in an application and its requirements. An address in the source
    counts before an extra, which may be there only for the results."""
    for transport, scheme in (("amqp", "amqps?"), ("redis", "(?:rediss?|sentinel|valkey)"), ("sqs", "sqs")):
        if has(rf"(?i)broker(?:_url)?\b(?:(?!backend).){{0,120}}?{scheme}://"):
            return transport
    if has(r"amqps?://"):
        return "amqp"
    return next((transport for transport in ("sqs", "redis") if has(rf"celery\[[\w, ]*{transport}")), "amqp")
