"""The losses that are known of the tested versions, which the events of an assessment need not provoke."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from lab.assessment.rendering_phrases import counted, listed, sentence
from lab.assessment.result import Assessment, Candidate
from lab.plans.topology import property_text
from lab.systems.known_losses import KnownLoss
from lab.systems.registry import product_named


def known_losses(assessment: Assessment) -> list[tuple[str, list[KnownLoss], str]]:
    """Return for each tested system its name with the versions, the losses that these have or may have, and sentences
    about what the list means. What avoids a loss is put for the reader of this assessment."""
    tested: dict[str, list[Candidate]] = {}
    for candidate in filter(_losses_of_system, assessment.candidates):
        tested.setdefault(candidate.title, []).append(candidate)
    lists = []
    for title, candidates in tested.items():
        versions = dict.fromkeys(one for each in candidates for one in (each.version, each.upgrade_to) if one)
        of_system = _losses_of_system(candidates[0])
        fitting = [loss for loss in of_system if any(map(loss.may_fit, versions))]
        shown = [replace(loss, avoided_by=_remedy(loss, candidates)) for loss in fitting]
        lists.append((f"{title} {listed(versions)}".strip(), shown, _meaning(len(shown), len(of_system))))
    return lists


def unavoidable_text(assessment: Assessment) -> str:
    """Return sentences for the first lines if a tested system has known losses that no setting avoids."""
    texts = [
        sentence(f"{loss.what.rstrip('.')} ({re.sub(r' [0-9].*', '', name)} {', '.join(loss.versions)})")
        for name, losses, _ in known_losses(assessment)
        for loss in losses
        if not loss.avoided_by
    ]
    found = counted(len(texts), "loss", "losses")
    return f"Other tests of the lab have shown {found} without a known remedy: {' '.join(texts)}" if texts else ""


def upgrade_texts(candidate: Candidate) -> list[str]:
    """Return sentences about each loss that is known of the version after an upgrade, and not of the one before."""
    texts = []
    for loss in _losses_of_system(candidate) if candidate.upgrade_to else ():
        if loss.fits(candidate.upgrade_to) and not loss.fits(candidate.version):
            text = (
                f"Before you upgrade: a loss is known of {candidate.upgrade_to}, and not of {candidate.version}: "
                f"{loss.what.rstrip('.')}. These events do not cover it; `lab run {loss.run}` shows it."
            )
            if sound := loss.sound_version:
                text += f" Consider {sound} instead, which does not have it; `--upgrade-to {sound}` tries that upgrade."
            elif loss.avoided_by:
                text += f" It is avoided by {_remedy(loss, [candidate])}."
            texts.append(text)
    return texts


def _losses_of_system(candidate: Candidate) -> Sequence[KnownLoss]:
    return product_named(candidate.server_system or candidate.system).known_losses()


def _meaning(shown: int, total: int) -> str:
    text = (
        "The lab has reproduced these losses, some only with other settings than yours. A version in which a loss was "
        "not seen may have it, too, unless a version is named that avoids it."
    )
    text = text if shown else "The lab's list has no loss of this version, which does not mean that it has none."
    if others := total - shown:
        text += f" The lab's manual also lists {counted(others, 'loss', 'losses')} of other versions."
    return text


def _remedy(loss: KnownLoss, candidates: Sequence[Candidate]) -> str:
    """Return what avoids a loss without the lab's options, and which candidates have those settings already."""
    text = re.sub(r"`--version (.+?)`", r"version \1", loss.avoided_by.replace("--set ", ""))
    text = text.replace("`--client java`", "the Java client")
    having = [f"“{each.name}”" for each in candidates if _has_remedy(each, loss)]
    return f"{text} (already so in {listed(having)})" if having else text


def _has_remedy(candidate: Candidate, loss: KnownLoss) -> bool:
    if f"`--client {candidate.configuration.tables.get('load', {}).get('client')}`" in loss.avoided_by:
        return True
    settings = re.findall(r"`(?:--set )?(?:client\.|topic\.)?([\w.-]+)=(.+?)`", loss.avoided_by)
    given = [(_values(candidate, key), value) for key, value in settings]
    has_default = loss.is_default and candidate.server_system in ("", candidate.system)  # not of a compose file
    return bool(given) and all(values == {value} if values else has_default for values, value in given)


def _values(candidate: Candidate, key: str) -> set[str]:
    """Return the values that the user gives a key, for servers, topic or clients, in files or with --set."""
    tables = [table for table in candidate.configuration.tables.values() if isinstance(table, Mapping)]
    return {property_text(value) for table in tables for name, value in table.items() if f".{name}".endswith(f".{key}")}
