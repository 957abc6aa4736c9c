"""Generates the manual's tables of the checks of a run's history, and of what each can report."""

from collections.abc import Iterator

from checkers.check_catalogue import DESCRIPTIONS, meaning_of
from checkers.checks.claim_checks import CHECKED_CLAIMS, CheckedClaim
from checkers.declarations.check_names import code_of, name_of
from tools.reference.table import Table, code


def tables() -> Iterator[Table]:
    """Yield the table of all checks, that of the claims, and one with the findings of each."""
    checks = [
        (
            f"[{name}](#{name})" if description.findings else name,
            "" if code_of(name) == name else code_of(name),
            description.question,
            description.runs,
        )
        for name, description in DESCRIPTIONS.items()
    ]
    yield Table("All checks", ("check", "alias", "question", "when it runs"), checks)
    claims = [(", ".join(map(code, one.members)), one.promise, _findings_text(one)) for one in CHECKED_CLAIMS]
    yield Table("Claims and their checks", ("claim", "promise", "findings if it is broken"), claims)
    for name, description in DESCRIPTIONS.items():
        if description.findings:
            findings = [(code(finding), meaning_of(name, finding)) for finding in description.findings]
            yield Table(name, ("finding", "meaning"), findings)


def _findings_text(claim: CheckedClaim) -> str:
    return "; ".join(f"{name_of(check)} {', '.join(map(code, names))}" for check, names in claim.findings.items())
