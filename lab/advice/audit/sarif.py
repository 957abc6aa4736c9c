"""Writes the results of `lab audit` as SARIF 2.1.0, which code hosts show beside the lines of a pull request."""

import hashlib
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

from lab.advice.audit.catalogue import rules_by_id
from lab.advice.findings.finding import Finding
from lab.advice.findings.rule import Rule
from lab.plan.settings.formats.text_files import places_text
from lab.version import VERSION

SCHEMA: Final = "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json"
_NO_LINKS: Final = str.maketrans({"[": "\\[", "]": "\\]", "\\": "\\\\", "{": "{{", "}": "}}"})


def build_sarif_log(findings: Sequence[Finding], fallback: Path | None) -> dict[str, Any]:
    """Return the findings of one audit as a SARIF log.

    A finding without a file gets ``fallback``, since GitHub refuses one without a location. Accepted findings are left
    out, since GitHub opens an alert even for a suppressed result.
    """
    findings = [finding for finding in findings if not finding.is_accepted]
    catalogue = rules_by_id()
    first_by_id = {finding.kind: finding for finding in reversed(findings)}
    rules = [_sarif_rule(finding, catalogue[finding.rule]) for _, finding in sorted(first_by_id.items())]
    tool = {"driver": {"name": "brokerlab", "version": VERSION, "rules": rules}}
    results = [_sarif_result(finding, fallback) for finding in findings]
    return {"$schema": SCHEMA, "version": "2.1.0", "runs": [{"tool": tool, "results": results}]}


def _sarif_rule(finding: Finding, rule: Rule[Any]) -> dict[str, Any]:
    """Return SARIF's description of the rule behind a finding."""
    return {
        "id": finding.kind,
        "shortDescription": {"text": finding.kind.replace("-", " ").capitalize()},
        "fullDescription": {"text": f"Finds: {rule.finds.replace('`', '')}."},
        "defaultConfiguration": {"level": rule.level},
        "help": {"text": f"Source: {finding.source or 'the manual of brokerlab'}."},
    }


def _sarif_result(finding: Finding, fallback: Path | None) -> dict[str, Any]:
    """Return one finding as a result of SARIF, located in its own file or else in ``fallback``. Its fingerprint has no
    line, so an alert stays the same when the line moves."""
    sentences = [finding.sentence, f"Fix: {finding.change}.", f"Place: {finding.where}."]
    if finding.topics:
        sentences.append(f"Affects {places_text(finding.topics)}.")
    if finding.command:
        sentences.append(f"To see it: {finding.command}")
    fingerprint = hashlib.sha256(repr((finding.kind, finding.problem)).encode()).hexdigest()
    result: dict[str, Any] = {
        "ruleId": finding.kind,
        "level": finding.level,
        "message": {"text": " ".join(sentences).translate(_NO_LINKS)},
        "partialFingerprints": {"finding/v1": fingerprint},
    }
    path = finding.location.file if finding.location else fallback
    line = finding.location.line if finding.location else None
    if path is not None:
        place = {"artifactLocation": {"uri": _file_uri(path)}, "region": {"startLine": line or 1}}
        result["locations"] = [{"physicalLocation": place}]
    return result


def _file_uri(path: Path) -> str:
    """Return a path as a URI relative to the root of the current repository, or without one to the current folder. A
    path outside of that gets an absolute URI."""
    path = path.resolve()
    here = Path.cwd()
    root = next((folder for folder in (here, *here.parents) if (folder / ".git").exists()), here)
    return quote(bytes(path.relative_to(root))) if path.is_relative_to(root) else path.as_uri()
