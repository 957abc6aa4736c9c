"""The losses that are known of the tested versions, which the events of an assessment need not provoke."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from lab.assessment.rendering_phrases import counted, listed
from lab.assessment.result import Assessment, Candidate
from lab.plans.topology import property_text
from lab.systems.known_losses import KnownLoss
from lab.systems.registry import product_named


def known_losses(assessment: Assessment) -> list[tuple[str, list[KnownLoss], str]]:
    """Return for each tested version its name, its known losses, and a sentence about what the list means. What avoids
    a loss is put for the reader of this assessment."""
    tested: dict[tuple[str, str], list[Candidate]] = {}
    for candidate in filter(_losses_of_system, assessment.candidates):
        for version in (candidate.version, *filter(None, [candidate.upgrade_to])):
            tested.setdefault((candidate.title, version), []).append(candidate)
    lists = []
    for (title, version), candidates in tested.items():
        of_system = _losses_of_system(candidates[0])
        fitting = [replace(loss, avoided_by=_remedy(loss, candidates)) for loss in of_system if loss.fits(version)]
        lists.append((f"{title} {version}".strip(), fitting, _meaning(version, fitting, len(of_system))))
    return lists


def unavoidable_text(assessment: Assessment) -> str:
    """Return a sentence for the first lines if a tested version has known losses that no setting avoids."""
    counts = {name: sum(not loss.avoided_by for loss in losses) for name, losses, _ in known_losses(assessment)}
    found = listed(f"{counted(count, 'loss', 'losses')} of {name}" for name, count in counts.items() if count)
    return found and f"The events are not all that can happen: the known losses below include {found} without a remedy."


def losses_of_upgrade(candidate: Candidate) -> list[KnownLoss]:
    """Return the losses that are known of the version after an upgrade, and not of the one before."""
    return [
        replace(loss, avoided_by=_remedy(loss, [candidate]))
        for loss in (_losses_of_system(candidate) if candidate.upgrade_to else ())
        if loss.fits(candidate.upgrade_to) and not loss.fits(candidate.version)
    ]


def _losses_of_system(candidate: Candidate) -> Sequence[KnownLoss]:
    return product_named(candidate.server_system or candidate.system).known_losses()


def _meaning(version: str, fitting: Sequence[KnownLoss], total: int) -> str:
    is_exact = all(version in loss.versions for loss in fitting)
    which = "this version" if is_exact else "this version or another of the same major version"
    text = f"The lab has reproduced these losses with {which}, some only with other settings than yours."
    text = text if fitting else "The lab's list has no loss of this version, which does not mean that it has none."
    if others := total - len(fitting):
        text += f" The lab's manual lists {counted(others, 'loss', 'losses')} seen in other versions"
        text += ", which this one may have, too."
    return text


def _remedy(loss: KnownLoss, candidates: Sequence[Candidate]) -> str:
    """Return what avoids a loss without the lab's options, and which candidates have those settings already."""
    text = re.sub(r"`--version (.+?)`", r"version \1", loss.avoided_by.replace("--set ", ""))
    text = text.replace("`--client java`", "the Java client")
    settings = re.findall(r"`(?:client\.|topic\.)?([\w.-]+)=(.+?)`", text)
    having = [each.name for each in candidates if all(_values(each, key) == {value} for key, value in settings)]
    return f"{text} (already set in {listed(having)})" if settings and having else text


def _values(candidate: Candidate, key: str) -> set[str]:
    """Return the values that the user gives a key, for servers, topic or clients."""
    tables = candidate.configuration.tables.values()
    return {property_text(table[key]) for table in tables if isinstance(table, Mapping) and key in table}
