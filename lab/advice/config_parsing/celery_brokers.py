"""Lets `lab audit` recognize Celery in an application, and tell which message broker it is set up to use."""

from collections.abc import Callable
from typing import Final

from lab.advice.config_parsing.libraries import Library, Option, OwnClient, Side, SourceRule
from lab.advice.config_parsing.source_queries import PYTHON, node
from lab.advice.formats.dependencies import Ecosystem

OWN_APP: Final = r"\bCelery\("
SHARED_SETTINGS: Final = r"config_from_|config_source|\.update\(\s*(?:\*\*|[\w.]+\))|transport_options"
_EARLY_TASKS: Final = (
    OwnClient(
        r"@\w+\.task\b|@shared_task\b", r"\bbase\s*=", r"(?i)task_acks_late|celery_acks_late|task_cls|\.Task\s*="
    ),
    OwnClient(r"\bCelery\([\s\S]*?@\w+\.task\b", rf"{SHARED_SETTINGS}|\bbase\s*=|task_cls"),
)
"""The option of one task does not reach the others, nor that of one app the tasks of another."""


def celery_library(transport: str, producer_option: Option, setting: str, early: str, source: str) -> Library:
    """Return the description by which the audit recognizes Celery with one transport in an application, and reads its
    options.

    ``producer_option`` is the transport's option for sending, and ``source`` says where its defaults stand. ``early``
    is the value of the broker's ``setting`` for an acknowledgement before the handling.
    """
    acks_late = Option(
        Side.CONSUMER,
        setting,
        early,
        "task_acks_late=True and task_reject_on_worker_lost=True",
        signs={r"(?i)acks_late\W{1,6}True": None, r"(?i)acks_late\W{1,6}False": early},
        weakest=(early,),
        set_by=r"(?i)acks_late\W{0,2}\s*[:=]",
        own_clients=_EARLY_TASKS,
        meaning="task_acks_late=False",
    )
    late = [node(kind, r"(?i)^\S*acks_late\W{1,6}True$") for kind in ("keyword_argument", "assignment", "pair")]
    lost_worker = SourceRule(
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
    return Library(
        name="celery",
        ecosystem=Ecosystem.PYPI,
        packages="celery",
        cues=("from celery", "import celery"),
        produces=r"\bCelery\(|\.(?:delay|apply_async|send_task)\(",
        consumes=r"\bCelery\(|@(?:\w+\.task|shared_task)\b",
        options=(producer_option, acks_late),
        rules=(lost_worker,),
        source=f"Celery, app/defaults.py; {source}",
        fits=lambda has: _detect_transport(has) == transport,
    )


def _detect_transport(has: Callable[[str], bool]) -> str:
    """Return which broker an application's Celery uses: "amqp", "redis" or "sqs".

    ``has`` tells whether a regular expression occurs in the application or its requirements. An address in the source
    counts before an extra of the package, which may be there only for the results.
    """
    for transport, scheme in (("amqp", "amqps?"), ("redis", "(?:rediss?|sentinel|valkey)"), ("sqs", "sqs")):
        if has(rf"(?i)broker(?:_url)?\b(?:(?!backend).){{0,120}}?{scheme}://"):
            return transport
    if has(r"amqps?://"):
        return "amqp"
    return next((transport for transport in ("sqs", "redis") if has(rf"celery\[[\w, ]*{transport}")), "amqp")
