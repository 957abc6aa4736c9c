"""The losses that are known of the tested versions, which the events of an assessment need not provoke."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from checkers.explanation.formatting import listed, many, sentence
from lab.assessment.result import Assessment, Candidate
from lab.plans.topology import property_text
from lab.systems.known_losses import KnownLoss
from lab.systems.registry import product_named
from lab.systems.versions import version_numbers

_TABLES_OF_OTHER_NODES: Final = ("slave", "namesrv", "proxy")
"""The master decides when a send is acknowledged, so a remedy that only these tables have does not count."""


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
        others = [loss for loss in of_system if loss not in fitting and not _is_absent_from(loss, versions)]
        lists.append((f"{title} {listed(versions)}".strip(), shown, _meaning(len(shown), others)))
    return lists


def unavoidable_losses(assessment: Assessment) -> list[str]:
    """Return a sentence for each known loss of the tested systems that no setting avoids. Of several candidates, it
    names those that may have the loss."""
    affected: dict[str, list[str]] = {}
    for candidate in assessment.candidates:
        for loss in losses_without_remedy(candidate):
            text = sentence(f"{loss.what.rstrip('.')} ({candidate.title} {', '.join(loss.versions)})")
            affected.setdefault(text, []).append(f"“{candidate.name}”")
    if len(assessment.candidates) == 1 or not affected:
        return list(affected)
    texts = [f"{text} It may affect {listed(names)}." for text, names in affected.items()]
    return [*texts, "Not every candidate had these tests, so the number of its known losses does not rank it."]


def losses_avoided_by_advice(candidate: Candidate) -> list[KnownLoss]:
    """Return the known losses whose remedy has one of the advised settings."""
    advised = {(_key(change.setting), change.value) for change in candidate.changes}
    return [loss for loss in _possible_losses(candidate) if advised & _settings(loss).items()]


def protective_settings(candidate: Candidate) -> list[str]:
    """Return the settings, as key=value, that the candidate has against known losses, and a new cluster may lack."""
    avoided = (loss for loss in _possible_losses(candidate) if not loss.is_default and not _lacking(candidate, loss))
    return list(dict.fromkeys(f"{key}={value}" for loss in avoided for key, value in _settings(loss).items()))


def losses_without_remedy(candidate: Candidate) -> list[KnownLoss]:
    """Return the known losses that the candidate may have with any settings."""
    return [loss for loss in _possible_losses(candidate) if not loss.avoided_by]


def upgrade_texts(candidate: Candidate) -> list[str]:
    """Return sentences about each loss that is known of the version after an upgrade, and not of the one before.
    Only a default that nothing overrides silences one, since a remedy that is set may be set on the wrong node."""
    texts = []
    for loss in _possible_losses(candidate) if candidate.upgrade_to else ():
        if _is_added_by_upgrade(loss, candidate) and not (loss.is_default and _has_remedy(candidate, loss)):
            seen = candidate.upgrade_to if loss.fits(candidate.upgrade_to) else listed(loss.versions)
            text = (
                f"Before you upgrade: a loss is known of {seen}, and not of {candidate.version}: "
                f"{loss.what.rstrip('.')}. These events do not cover it; `lab run {loss.run}` shows it."
            )
            if sound := loss.sound_version:
                text += f" Consider {sound} instead, which does not have it; `--upgrade-to {sound}` tries that upgrade."
            elif loss.avoided_by:
                text += f" It is avoided by {_remedy(loss, [candidate])}."
            texts.append(text)
    return texts


def _is_added_by_upgrade(loss: KnownLoss, candidate: Candidate) -> bool:
    """A version that avoids the loss tells which others have it; otherwise only those count in which it was seen."""
    has_loss = loss.may_fit if loss.sound_version else loss.fits
    return has_loss(candidate.upgrade_to) and not has_loss(candidate.version)


def _losses_of_system(candidate: Candidate) -> Sequence[KnownLoss]:
    return product_named(candidate.server_system or candidate.system).known_losses()


def _possible_losses(candidate: Candidate) -> list[KnownLoss]:
    versions = (candidate.version, candidate.upgrade_to)
    of_mode = (loss for loss in _losses_of_system(candidate) if loss.fits_mode(candidate.mode))
    return [loss for loss in of_mode if any(map(loss.may_fit, versions))]


def _is_absent_from(loss: KnownLoss, versions: Iterable[str]) -> bool:
    """Return whether a loss that fits none of the versions has a sound version with the same major number as each."""
    major = version_numbers(loss.sound_version)[:1]
    return bool(major) and all(version_numbers(version)[:1] == major for version in versions)


def _meaning(shown: int, others: Sequence[KnownLoss]) -> str:
    text = (
        "The lab has reproduced these losses, some only with other settings than yours. A version in which a loss was "
        "not seen may have it, too, unless a version is named that avoids it."
    )
    text = text if shown else "The lab's list has no loss of this version, which does not mean that it has none."
    if named := listed(f"“{loss.what.rstrip('.')}” ({', '.join(loss.versions)})" for loss in others):
        text += f" Yours may also have {many(len(others), 'loss')} seen in other versions: {named}."
    return text


def _remedy(loss: KnownLoss, candidates: Sequence[Candidate]) -> str:
    """Return what avoids a loss without the lab's options, and which candidates have those settings already. That is
    said only for a version in which the remedy was tried, since older ones may ignore it."""
    text = re.sub(r"`--version (.+?)`", r"version \1", loss.avoided_by.replace("--set ", ""))
    text = text.replace("`--client java`", "the Java client")
    having = listed(f"“{each.name}”" for each in candidates if loss.fits(each.version) and _has_remedy(each, loss))
    return f"{text} (as tested in {having})" if having else text


def _has_remedy(candidate: Candidate, loss: KnownLoss) -> bool:
    if not loss.fits_mode(candidate.mode):
        return False
    client = candidate.configuration.tables.get("load", {}).get("client")
    return f"`--client {client}`" in loss.avoided_by or (bool(_settings(loss)) and not _lacking(candidate, loss))


def _lacking(candidate: Candidate, loss: KnownLoss) -> list[str]:
    """Return the keys of a remedy that the candidate is not known to have. A compose file's are in no table."""
    has_defaults = loss.is_default and candidate.server_system in ("", candidate.system)
    tables = candidate.configuration.tables
    deciding = [table for name, table in tables.items() if name not in _TABLES_OF_OTHER_NODES]
    return [
        key
        for key, value in _settings(loss).items()
        if _values(tables.values(), key) - {value} or not (has_defaults or _values(deciding, key))
    ]


def _settings(loss: KnownLoss) -> dict[str, str]:
    return {_key(name): value for name, value in re.findall(r"`(?:--set )?([\w.-]+)=(.+?)`", loss.avoided_by)}


def _key(setting: str) -> str:
    return setting.removeprefix("client.").removeprefix("topic.")


def _values(tables: Iterable[object], key: str) -> set[str]:
    """Return the values that a key has in these tables of a plan, for servers, topic or clients."""
    entries = (entry for table in tables if isinstance(table, Mapping) for entry in table.items())
    return {property_text(value) for name, value in entries if f".{name}".endswith(f".{key}")}
