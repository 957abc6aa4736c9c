"""Finds the lines with which Valkey and Redis do not start, among those about the settings that the lab declares."""

import re
from collections.abc import Sequence
from typing import Final

from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.plain_values import has_placeholder
from lab.advice.config_parsing.refused_lines import Allowed, spelling_problem, value_problem
from lab.plan.settings.declared import Scope
from lab.systems.valkey.settings import DECLARED, OF_A_MASTER, OF_THE_SERVER, SENTINEL, usual_key

_COUNT: Final = Allowed(r"0|[1-9]\d*", "a whole number from 0 on, without a sign or a zero in front")
_SWITCH: Final = Allowed("yes|no", "yes or no")
_ALLOWED: Final = {
    "appendfsync": Allowed("always|everysec|no", "always, everysec or no"),
    "maxmemory": Allowed(r"\d+([kmg]?b|[kmg])?", "a size such as 2gb, without a blank"),
    "maxmemory-policy": Allowed(
        "noeviction|volatile-ttl|(allkeys|volatile)-(lru|lfu|lrm|random)", "a policy such as noeviction"
    ),
    "repl-diskless-load": Allowed("disabled|on-empty-db|swapdb|flush-before-load|flushdb", "a mode such as disabled"),
    "save": Allowed(r"\d+ \d+( \d+ \d+)*", 'pairs of seconds and changes, or ""'),
    "min-replicas-to-write": _COUNT,
    "min-replicas-max-lag": _COUNT,
    "replica-priority": _COUNT,
}


def overridden_problem(reading: Reading, name: str, value: str) -> str:
    """Return why a server refuses a value although a later line replaces it; empty if it does not, or may not."""
    default = reading.settings.default(name) if name in DECLARED else None
    allowed = _SWITCH if default and default.text in ("yes", "no") else _ALLOWED.get(name)
    if allowed is None or not value or has_placeholder(value) or reading.is_overruled(name):
        return ""
    return "" if re.fullmatch(allowed.pattern, value.lower()) else f"{name} takes only {allowed.words}"


def line_problem(reading: Reading, words: Sequence[str]) -> str:
    """Return why a server or a Sentinel refuses the line with these words; empty if it does not."""
    key, *rest = re.split("[=:]", words[0], maxsplit=1)
    name = DECLARED.name_of(usual_key(key))
    if name == SENTINEL:
        is_quorum = [word.lower() for word in words[1:2]] == ["quorum"]
        return "the quorum is the last word of the line `sentinel monitor`" if is_quorum else ""
    if name == "maxmemory":  # no plan declares it, but the audit reads it
        return value_problem(reading, _ALLOWED, name, " ".join(words[1:]).lower())
    if name not in DECLARED:
        return spelling_problem(name, OF_THE_SERVER)
    if DECLARED.scope_of(name) is Scope.CLIENT:
        return f"{name.removeprefix('client.')} is for the application, and no setting of a server"
    if name in OF_A_MASTER:
        return f"{name} belongs to a line of sentinel.conf that begins with `sentinel`"
    if rest:
        return f"only a blank may stand between {name} and its value"
    return value_problem(reading, _ALLOWED, name, " ".join(words[1:]).lower())
