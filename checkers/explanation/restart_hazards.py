"""Warns of settings that lose messages if a restart deploys them, when a roll has done so or the advice names them."""

import re
from collections.abc import Iterator, Mapping

from checkers.claims import Claims
from checkers.facts.facts import Facts
from checkers.facts.restarts import rolls
from checkers.reasons import Sentence, SentenceKind
from checkers.text.formatting import sentence

_ROLE = re.compile(r"^role\.[^.]+\.")


def restart_hazard_sentences(facts: Facts, advised: Mapping[str, str]) -> Iterator[Sentence]:
    """Yield one warning for each setting that loses messages if a restart deploys it: first for those that the run's
    rolling restarts deployed, then for the `advised` ones."""
    claims = facts.history.meta.claims
    rolled: dict[str, str] = {}
    for roll in rolls(facts.history):
        if roll.steps:
            rolled |= _warnings(claims, roll.settings)
    for warning in rolled.values():
        yield Sentence(SentenceKind.OTHER, sentence(warning))
    for change, warning in _warnings(claims, advised).items():
        if change not in rolled:
            yield Sentence(SentenceKind.DRAWBACK, sentence(warning))


def _warnings(claims: Claims, settings: Mapping[str, str]) -> dict[str, str]:
    """Return the warnings, by ``key=value``, for those settings that are unsafe to deploy by a restart. Case and a
    prefix ``role.NAME.`` are ignored."""
    changes = {f"{_ROLE.sub('', key)}={value}".casefold() for key, value in settings.items()}
    return {change: warning for change, warning in claims.restart_hazards.items() if change.casefold() in changes}
