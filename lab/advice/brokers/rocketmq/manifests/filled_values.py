"""Finds the settings of a broker that a start script fills in with values which the lab cannot work out."""

import re
from collections.abc import Sequence
from typing import Final

from lab.advice.brokers.rocketmq.deployment.broker_file import PLACEHOLDER, RELEVANT_KEYS
from lab.advice.config_parsing.container_servers import property_of
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.advice.formats.container_start import Start
from lab.plan.settings.formats.placed_texts import Placed
from lab.plan.settings.formats.text_files import Place
from nodes.config.rocketmq_keys import value_in_rocketmq

_ADDRESS_KEYS: Final = ("namesrvAddr", "brokerIP1", "brokerIP2")
_MARKER: Final = re.compile(r"[_%#]+[\w-]+[%#]*|[A-Z][A-Z_\d]+")
"""A value such as _ROUTES or NAMESRV_ADDR, which is written in order to be replaced."""


def filled_keys(start: Start, lines: Sequence[Placed], *, has_unread_script: bool) -> tuple[str, ...]:
    """Return the keys whose values cannot be meant for RocketMQ, and which a step of the start may replace."""
    edits = "\n".join(start.unfollowed_edits)
    keys = []
    for key in RELEVANT_KEYS:
        value = property_of(lines, key)
        is_placeholder = bool(PLACEHOLDER.search(value)) or "$(" in value
        is_unreadable = ":" not in value if key == "namesrvAddr" else value_in_rocketmq(key, value, trims=True) is None
        if not value or not (is_placeholder or is_unreadable):
            continue
        names = (key, *re.findall(r"[A-Za-z]\w+", value))
        is_edited = any(re.search(rf"(?<![A-Za-z]){name}(?![A-Za-z])", edits) for name in names)
        if is_edited or (has_unread_script and (is_placeholder or _MARKER.fullmatch(value))):
            keys.append(key)
    return tuple(keys)


def unknown_value(key: str, place: Place) -> UnjudgedItem:
    """Return the unjudged item for one of the `filled_keys`. Only an address decides nothing about a loss."""
    what = f"a script fills in {key}, so its value is unknown"
    relevance = Relevance.MINOR if key in _ADDRESS_KEYS else Relevance.DECIDING
    return UnjudgedItem(
        UnjudgedKind.FILE, place, what, relevance, "audit a dump of the running cluster", digest=digest_of(what)
    )
