"""Reports the keys in a cluster's compose files and Kubernetes resources that the audit neither checks nor knows.

The readers take the keys that decide a forecast, and the other keys of the vendors' schemas are irrelevant.
"""

from collections.abc import Iterator
from typing import Final

from lab.advice.config_parsing.ledger import Effect, Unjudged
from lab.advice.config_parsing.setting_rules import shown_key
from lab.advice.config_parsing.unwrapping import SourceFiles
from lab.advice.findings.unjudged_item import digest_of
from lab.advice.formats.deployment_keys import entry_at, unknown_to_compose, unknown_to_kubernetes
from lab.plan.settings.formats.compose_projects import Projects
from lab.plan.settings.formats.entries import Entry
from lab.plan.settings.formats.kubernetes_resources import Resources

_OF_INCLUDES: Final = ("env_file", "project_directory")
"""These change the variables and the paths of an included compose file."""


def unjudged_keys(files: SourceFiles) -> Iterator[Unjudged]:
    """Yield such keys of all that the unwrappers have parsed among these files."""
    for document in files.parsed(Projects).single_documents():
        for entry in unknown_to_compose(document):
            yield _unjudged(entry, "Compose has no such key at this place, and refuses the file", Effect.UNKNOWN)
        for include in document.tables("include"):
            for key in filter(include.get, _OF_INCLUDES):
                yield _unjudged(entry_at(include, key), "it may change the included services", Effect.DECIDING)
    for resource in files.parsed(Resources).parsed():
        for entry in unknown_to_kubernetes(resource):
            yield _unjudged(entry, "the resource has no such field, so Kubernetes refuses or drops it", Effect.NONE)


def _unjudged(entry: Entry, reason: str, effect: Effect) -> Unjudged:
    place = entry.file.place(entry.line)
    return Unjudged(shown_key(entry, is_known=False), reason, effect, place, digest_of(entry.value))
