"""Words the errors for files in which no cluster is found: they cannot be loaded, or their broker is unknown.

It also covers files that are not recognized at all, and lists such files as unchecked for the audit.
"""

import fnmatch
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from checkers.text.escaping import printable
from lab.advice.advisors import readers
from lab.advice.discovery.choice import NoSingleCluster, dump_lines
from lab.advice.discovery.found import FoundCluster, Survey
from lab.advice.discovery.layout import is_development
from lab.advice.discovery.listing import Listing, is_compose, is_stream
from lab.advice.discovery.unjudged.unknown_brokers import UnknownBroker
from lab.advice.discovery.unread import is_manifest, named_systems, shell_argument
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.plan.mistakes import Mistake, ParsedToml, refusal

UNREAD_MAX: Final = 10  # names in the sentence about the files that were not read

_IMAGE: Final = re.compile(r"""(?m)^[^#\n]*?\b(?:image|build)["']? *:""")
_VALUES: Final = "*values*.y*ml"
_RENDERED: Final = {
    "Chart.yaml": ("its Helm chart", "helm template CHART"),
    _VALUES: ("a chart with its Helm values", "helm template RELEASE CHART -f VALUES"),
    "kustomization.y*ml": ("its kustomization", "kustomize build FOLDER"),
}
"""By the name of a file that shows no broker, its form and the command that renders it."""


def refuse_unknown_brokers(brokers: Sequence[UnknownBroker]) -> None:
    """Raise NoSingleCluster with a message that lists these ``brokers``, which the lab does not know. Do nothing if
    there are none."""
    if brokers:
        unjudged_items = [broker.unjudged_item(Relevance.DECIDING) for broker in brokers[:UNREAD_MAX]]
        lines = [f"{unjudged_item.place}: {unjudged_item.what}" for unjudged_item in unjudged_items]
        raise NoSingleCluster("\n  ".join(map(printable, [*lines, f"To test it, {unjudged_items[0].next_step}."])))


def refuse_unloaded(listing: Listing, survey: Survey, clusters: Sequence[FoundCluster]) -> None:
    """Raise PlanError if a file that may belong to one of the clusters could not be loaded. Beside deployed clusters,
    files for development do not count."""
    are_deployed = clusters and not any(cluster.is_for_development for cluster in clusters)
    lacking = [
        Mistake(f"{name}: {why}")
        for name, why in listing.unloaded.items()
        if not (are_deployed and is_development(survey.environments[name]))
    ]
    if lacking:
        raise refusal(lacking, ParsedToml("", what="files"))


def unrendered_items(listing: Listing) -> Iterator[UnjudgedItem]:
    """Yield an unjudged item for each chart or kustomization, or else for each file of values. These may deploy a
    broker without naming it."""
    found = [
        (file, pattern) for file in listing.files for pattern in _RENDERED if fnmatch.fnmatch(file.path.name, pattern)
    ]
    for file, pattern in [(file, pattern) for file, pattern in found if pattern != _VALUES] or found:
        form, command = _RENDERED[pattern]
        what = f"this folder names no broker, but {form} may deploy one"
        yield UnjudgedItem(
            UnjudgedKind.FILE,
            file.place(),
            what,
            Relevance.DECIDING,
            "render it",
            f"{command} | lab audit -",
            digest_of(file.text),
        )


def unjudged_unknown_images(listing: Listing) -> Iterator[UnjudgedItem]:
    """Yield an unjudged item for each compose file or manifest with containers, in a source that shows no known broker.
    A company's own image may run one."""
    for file in listing.files:
        if (is_compose(file) or is_manifest(file)) and (image := _IMAGE.search(file.text)):
            yield UnjudgedItem(
                UnjudgedKind.FILE,
                file.place(file.text.count("\n", 0, image.start()) + 1),
                "no image or command here is that of a broker that the lab knows",
                Relevance.DECIDING,
                "audit a dump of the running cluster (docs/audit.md); `lab assess` starts a compose file's containers",
                digest=digest_of(file.text),
            )


def lines_about_unrecognized(source: Path, system: str | None, program: str) -> Iterator[str]:
    """Yield the message for a source without any known file: that nothing was recognized, and the commands that produce
    files which the lab reads."""
    subject = "standard input" if is_stream(source) else source
    yield (
        f"{subject} {'has' if source.is_dir() else 'is'} no file that the lab recognizes: the files of a broker, "
        "manifests or a compose file that run one, a dump, or a plan (NAME.toml)"
    )
    names = [path.name for path in source.glob("*")] or [source.name]
    for pattern, (form, command) in _RENDERED.items():
        if fnmatch.filter(names, pattern):
            yield f"If {form} deploys the brokers: {command} | {program} -"
    yield f"On Kubernetes: kubectl get statefulsets,deployments,configmaps,secrets -o yaml | {program} -"
    if likely := [system] if system and system in readers() else named_systems(source, 1):
        yield "Elsewhere, dump the running cluster into an empty folder:"
        yield from (f"  {line}" for line in dump_lines(likely[0], program))
    else:
        command = f"{program} {shell_argument(source)} --system NAME"
        yield f"Elsewhere, `{command}` prints the commands that dump a running cluster."
