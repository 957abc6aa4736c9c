"""For `lab audit --baseline`: makes the old and the new audit assume the same for what no file states.

An example is the number of nodes. Otherwise an unrelated change could move the guess.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from lab.advice.audit.audit import audit_cluster
from lab.advice.audit.baseline.rules import not_compared_finding
from lab.advice.audit.result import Audit
from lab.advice.config_parsing.inventory import Guess
from lab.advice.discovery.reading import read_clusters
from lab.advice.findings.finding import Finding
from lab.errors import PlanError
from lab.systems.interface.versions import version_numbers

USUAL_COORDINATORS: Final = 3
_TO_STATE: Final = {
    Guess.NODES: "restore the files that tell it, or pass --replicas N",
    Guess.COORDINATORS: "restore the file of each, or pass --accept not-compared",
}


def align_guesses(new: Audit, old: Audit, zones: str | None) -> tuple[Audit, Audit]:
    """Return the audits of a cluster's new and old version, repeated if necessary so that both assume the same numbers
    of nodes and the same release where no file states these.

    The lab guesses them from the settings. A changed setting could thus change a guess, which would look like a change
    of the cluster. Raises PlanError if the files do not work with the common guesses.
    """
    now = new.guesses
    before = old.guesses
    differing = {
        guess for guess in now.keys() & before.keys() if now[guess] != before[guess] and new.system == old.system
    }
    shared = {}
    if Guess.NODES in differing:  # more replicas need more nodes
        shared[Guess.NODES] = max(now[Guess.NODES], before[Guess.NODES], key=int)
    if Guess.COORDINATORS in differing:  # a higher quorum brings no further Sentinel
        shared[Guess.COORDINATORS] = str(max(int(before[Guess.COORDINATORS]), USUAL_COORDINATORS))
    if Guess.VERSION in differing:  # the older one still has the mode or the setting for which it was chosen
        shared[Guess.VERSION] = min(now[Guess.VERSION], before[Guess.VERSION], key=version_numbers)
    return _audit_again(new, shared, zones), _audit_again(old, shared, zones)


def newly_guessed_findings(new: Audit, old: Audit) -> Iterator[Finding]:
    """Yield a finding for each number of nodes that the ``old`` files state and the ``new`` ones do not. The lab must
    guess that number now, so it cannot tell whether the cluster has shrunk."""
    if new.system != old.system or not old.configuration:
        return
    for guess, change in _TO_STATE.items():
        is_comparable = guess is Guess.NODES or _cluster_modes(new) == _cluster_modes(old)
        if is_comparable and guess in new.guesses and guess not in old.guesses:
            problem = f"the files no longer tell the {guess}, and {new.guesses[guess]} is only a guess"
            yield not_compared_finding(problem, new.title, change=change)


def _cluster_modes(audit: Audit) -> set[str]:
    """Return the modes, such as master-slave, in which the topics of an audit were judged."""
    return {group.judged.subject.values.context.mode for group in audit.groups}


def _audit_again(audit: Audit, guesses: Mapping[Guess, str], zones: str | None) -> Audit:
    """Read and audit a cluster again with these guesses, unless its audit already has them. Raises PlanError."""
    if audit.configuration is None or guesses.items() <= audit.guesses.items():
        return audit
    cluster, *_ = read_clusters(replace(audit.configuration.named, guesses=guesses), zones)
    if cluster.configuration is None:
        raise cluster.error or PlanError(f"{audit.title} cannot be read again")
    return replace(audit_cluster(cluster.configuration), title=audit.title, paths=audit.paths)
