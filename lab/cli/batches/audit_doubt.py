"""For `lab run partitions`: says why a user's files do not pass `lab audit`, which valid runs cannot outweigh."""

from pathlib import Path
from typing import Final

from checkers.text.escaping import visible_line
from checkers.text.formatting import joined
from lab.advice.audit.sources import AuditOptions, audit_source
from lab.advice.config_parsing.configuration import Named
from lab.errors import PlanError

_FINDINGS_NAMED: Final = 3


def audit_doubt(files: Path, named: Named) -> str:
    """Return a sentence that names what keeps the audit of these files from passing; empty if nothing does.

    The runs have one topic, the lab's clients and the lab's addresses, so they refute none of that.
    """
    chosen = AuditOptions(
        system=named.system,
        version=named.version,
        settings=named.settings,
        topic=named.topic,
        cluster=named.cluster,
        replicas=named.replicas,
        mode=named.mode,
    )
    try:
        findings = audit_source(files, chosen).findings
    except PlanError as error:
        return visible_line(f"Valid runs do not pass your files, which `lab audit` cannot judge: {error}")
    names = {f"{one.kind} ({one.where})": None for one in findings if one.is_error or one.is_undecided}
    text = f"Valid runs do not rule out what `lab audit` reports: {joined([*names], _FINDINGS_NAMED)}."
    return visible_line(text) if names else ""
