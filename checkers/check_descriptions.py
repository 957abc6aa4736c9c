"""Says what a finding means, as its check declares it. `lab show CHECK` prints that above the examples."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import asdict

from checkers.check_catalogue import CHECKERS
from checkers.check_names import name_of
from checkers.checks.declaration import Checker
from checkers.words import Words

GENERAL_WORDS: Final = Words()

DESCRIPTIONS: Final[Mapping[str, Checker]] = {name_of(checker.name): checker for checker in CHECKERS}
"""The declaration of each check by its name."""


def meanings_of(check: str, words: Words = GENERAL_WORDS) -> dict[str, str]:
    """Return the meaning of each finding of a check (its name or code) in a system's words; none for an unknown one."""
    description = DESCRIPTIONS.get(name_of(check))
    findings = {} if description is None else description.findings
    return {finding: text.format(**asdict(words)) for finding, text in findings.items()}


def meaning_of(check: str, finding: str, words: Words = GENERAL_WORDS) -> str:
    """Return what a finding of a check (its name or code) means; empty for a check or finding that is not listed."""
    return meanings_of(check, words).get(finding, "")
