"""Gives both sides of a comparison the same guess for what neither states, so that a change cannot move the guess."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from lab.audit.audit import audit_of
from lab.audit.baseline.rules import not_compared
from lab.audit.result import Audit
from lab.discovery.reading import clusters_of
from lab.errors import PlanError
from lab.findings.finding import Finding
from lab.systems.config_parsing.inventory import Guess
from lab.systems.interface.versions import version_numbers

USUAL_COORDINATORS: Final = 3
_TO_STATE: Final = {
    Guess.NODES: "restore the files that tell it, or pass --replicas N",
    Guess.COORDINATORS: "restore the file of each, or pass --accept not-compared",
}


def with_same_guesses(new: Audit, old: Audit, zones: str | None) -> tuple[Audit, Audit]:
    """Return both audits with the same guesses. Raises PlanError if the files do not work with these."""
    now, before = _guesses(new), _guesses(old)
    differing = {what for what in now.keys() & before.keys() if now[what] != before[what] and new.system == old.system}
    shared = {}
    if Guess.NODES in differing:  # more replicas need more nodes
        shared[Guess.NODES] = max(now[Guess.NODES], before[Guess.NODES], key=int)
    if Guess.COORDINATORS in differing:  # a higher quorum brings no further Sentinel
        shared[Guess.COORDINATORS] = str(max(int(before[Guess.COORDINATORS]), USUAL_COORDINATORS))
    if Guess.VERSION in differing:  # the older one still has the mode or the setting for which it was chosen
        shared[Guess.VERSION] = min(now[Guess.VERSION], before[Guess.VERSION], key=version_numbers)
    return _with_guesses(new, shared, zones), _with_guesses(old, shared, zones)


def no_longer_stated(new: Audit, old: Audit) -> Iterator[Finding]:
    """Yield a finding for each number of nodes that the baseline states, and that is only guessed now."""
    now, before = _guesses(new), _guesses(old)
    for what, change in _TO_STATE.items():
        is_comparable = what is Guess.NODES or _mode(new) == _mode(old)
        if what in now and what not in before and new.system == old.system and old.configuration and is_comparable:
            problem = f"the files no longer tell the {what}, and {now[what]} is only a guess"
            yield not_compared(problem, new.title, change=change)


def _mode(audit: Audit) -> set[str]:
    return {group.judged.subject.values.context.mode for group in audit.groups}


def _guesses(audit: Audit) -> Mapping[Guess, str]:
    return audit.configuration.inventory.guesses if audit.configuration else {}


def _with_guesses(audit: Audit, guesses: Mapping[Guess, str], zones: str | None) -> Audit:
    if audit.configuration is None or guesses.items() <= _guesses(audit).items():
        return audit
    cluster, *_ = clusters_of(replace(audit.configuration.named, guesses=guesses), zones)
    if cluster.configuration is None:
        raise cluster.error or PlanError(f"{audit.title} cannot be read again")
    return replace(audit_of(cluster.configuration), title=audit.title, paths=audit.paths)
