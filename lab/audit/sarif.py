"""Writes findings as SARIF 2.1.0, which code hosts show beside the lines of a pull request."""

import hashlib
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

from lab.audit.catalogue import rules_by_id
from lab.findings.finding import Finding
from lab.findings.rule import Rule
from lab.settings.formats.text_files import places_text
from lab.version import VERSION

SCHEMA: Final = "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json"
_NO_LINKS: Final = str.maketrans({"[": "\\[", "]": "\\]", "\\": "\\\\", "{": "{{", "}": "}}"})


def sarif_of(findings: Sequence[Finding], fallback: Path | None) -> dict[str, Any]:
    """Return the log of one audit. Paths are relative to the root of the current repository, or else to the current
    folder, where they are below it. A finding without a file gets ``fallback``, since GitHub refuses one without a
    location. Accepted findings are left out, since GitHub opens an alert even for a suppressed result."""
    findings = [finding for finding in findings if not finding.is_accepted]
    known, first = rules_by_id(), {finding.kind: finding for finding in reversed(findings)}
    rules = [_described(finding, known[finding.rule]) for _, finding in sorted(first.items())]
    tool = {"driver": {"name": "brokerlab", "version": VERSION, "rules": rules}}
    results = [_result(finding, fallback) for finding in findings]
    return {"$schema": SCHEMA, "version": "2.1.0", "runs": [{"tool": tool, "results": results}]}


def _described(finding: Finding, rule: Rule[Any]) -> dict[str, Any]:
    return {
        "id": finding.kind,
        "shortDescription": {"text": finding.kind.replace("-", " ").capitalize()},
        "fullDescription": {"text": f"Finds: {rule.finds.replace('`', '')}."},
        "defaultConfiguration": {"level": rule.level},
        "help": {"text": f"Source: {finding.source or 'the manual of brokerlab'}."},
    }


def _result(finding: Finding, fallback: Path | None) -> dict[str, Any]:
    sentences = [finding.sentence, f"Fix: {finding.change}.", f"Place: {finding.where}."]
    sentences += [f"Affects {places_text(finding.topics)}."] if finding.topics else []
    sentences += [f"To see it: {finding.command}"] if finding.command else []
    result: dict[str, Any] = {
        "ruleId": finding.kind,
        "level": finding.level,
        "message": {"text": " ".join(sentences).translate(_NO_LINKS)},
        "partialFingerprints": {
            "finding/v1": hashlib.sha256(repr((finding.kind, finding.problem)).encode()).hexdigest()
        },
    }
    path, line = (finding.location.file, finding.location.line) if finding.location else (fallback, None)
    if path is not None:
        place = {"artifactLocation": {"uri": _uri(path)}, "region": {"startLine": line or 1}}
        result["locations"] = [{"physicalLocation": place}]
    return result


def _uri(path: Path) -> str:
    path, here = path.resolve(), Path.cwd()
    root = next((folder for folder in (here, *here.parents) if (folder / ".git").exists()), here)
    return quote(bytes(path.relative_to(root))) if path.is_relative_to(root) else path.as_uri()
