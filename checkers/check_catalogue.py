"""The list of all checks, collected from `checkers.checks`, and a description of each anomaly that they can report."""

import importlib
import pkgutil
from collections.abc import Iterable, Iterator, Mapping, Sequence
from types import ModuleType
from typing import Final

from msgspec.structs import asdict

import checkers.checks
from checkers.checks.declaration import Checker
from checkers.declarations.check_names import CODES_IN_ORDER, name_of
from checkers.declarations.words import Words
from checkers.results.reasons import Sentence, SentenceKind


def _declared_checkers() -> Iterator[Checker]:
    """Yield each `Checker` that is a global of a module in the package of a subject, such as `checkers.checks.order`.

    The packages below a subject are not imported, since they have the parts that only some runs need.
    """
    for subject in _members(checkers.checks, are_packages=True):
        for module in _members(subject, are_packages=False):
            yield from (member for member in vars(module).values() if isinstance(member, Checker))


def _members(package: ModuleType, *, are_packages: bool) -> Iterator[ModuleType]:
    """Import and yield either the packages or the plain modules of a package."""
    found = pkgutil.iter_modules(package.__path__, f"{package.__name__}.")
    return (importlib.import_module(member.name) for member in found if member.ispkg == are_packages)


def ordered_checkers(declared: Iterable[Checker], codes: Sequence[str]) -> tuple[Checker, ...]:
    """Return the checks in the order of their codes.

    Raises LookupError unless each code is listed once and has exactly one check, since a check that is left out
    unnoticed could make a run valid.
    """
    distinct = set(declared)  # a module may import the declaration of another one
    declared_codes = [checker.name for checker in distinct]
    for code in (*codes, *declared_codes):
        listed = codes.count(code)
        found = declared_codes.count(code)
        if (listed, found) != (1, 1):
            raise LookupError(f"the check {code} needs one line in CheckCode and one Checker, not {listed} and {found}")
    return tuple(sorted(distinct, key=lambda checker: codes.index(checker.name)))


CHECKERS: Final = ordered_checkers(_declared_checkers(), CODES_IN_ORDER)
"""All checks in the order in which they run."""


# --- Says what a finding means, as its check declares it: in full for `lab show CHECK`, and as a phrase for screens.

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


def finding_phrase(check: str, finding: str, words: Words = GENERAL_WORDS) -> str:
    """Return a finding of a check (its name or code) in a reader's words; empty if none are declared."""
    description = DESCRIPTIONS.get(name_of(check))
    return description.phrases.get(finding, "").format(**asdict(words)) if description else ""


def screen_text(sentence: Sentence, words: Words = GENERAL_WORDS) -> str:
    """Return a sentence of a verdict with phrases in place of the names of its check and its finding.

    "read-as-written: 2 × poll-skip; for example: …" becomes "2 × skip between two batches; for example: …". The
    sentences of a user's own check stay as they are.
    """
    description = DESCRIPTIONS.get(sentence.check)
    prefix = f"{sentence.check}: "
    if sentence.kind is not SentenceKind.CHECK or description is None or not sentence.text.startswith(prefix):
        return sentence.text
    reason = sentence.text.removeprefix(prefix)
    phrase = finding_phrase(sentence.check, sentence.finding, words)
    if phrase and f" × {sentence.finding}" in reason:
        return reason.replace(f" × {sentence.finding}", f" × {phrase}", 1)
    return f'Check "{description.title}": {reason}'
