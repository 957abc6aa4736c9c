"""Gives the reason why each of a user's remaining files was not read as part of a cluster's configuration."""

from collections.abc import Collection, Mapping
from enum import StrEnum

from lab.advice.config_parsing.candidate_files import may_be_configuration
from lab.advice.discovery.applications.source_files import LANGUAGES, OTHER_LANGUAGES
from lab.advice.discovery.found import Survey
from lab.advice.discovery.listing import Listing
from lab.advice.findings.unjudged_item import UnjudgedItem


class Why(StrEnum):
    """Why a file was not read. The values are phrases without commas, since they stand in lists."""

    UNRECOGNIZED = "not recognized as settings of this broker"
    EMPTY = "empty"
    NOT_JUDGED = "named as not judged"
    OTHER_CLUSTER = "of another cluster"
    OTHER_LANGUAGE = "code in a language that the audit does not read"
    CODE = "code that is only searched for known client libraries"
    OTHER_CONTENT = "no file of settings"


def unread_files(
    listing: Listing,
    survey: Survey,
    read: Collection[str],
    skipped: Mapping[str, str],
    unjudged_items: Collection[UnjudgedItem],
) -> dict[str, str]:
    """Return the reason for each file of a source that is not among the ``read`` ones, by its name. ``skipped`` has the
    reader's own reasons. Files in the cluster's folders come first, since those are the ones that a user may miss."""
    loaded = {file.name: file for file in listing.files}
    named = {unjudged_item.place.name for unjudged_item in unjudged_items}
    of_clusters = {
        name for cluster in survey.clusters if set(read).isdisjoint(cluster.names) for name in cluster.all_names
    }

    def why(name: str) -> Why:
        file = loaded.get(name)
        extension = name.rpartition(".")[2]
        if file is not None and not file.text.strip():
            return Why.EMPTY
        if extension in OTHER_LANGUAGES:
            return Why.OTHER_LANGUAGE
        if name in named:
            return Why.NOT_JUDGED
        if name in of_clusters:
            return Why.OTHER_CLUSTER
        if extension in LANGUAGES:
            return Why.CODE
        return Why.UNRECOGNIZED if file is not None and may_be_configuration(file) else Why.OTHER_CONTENT

    folders = {name.rpartition("/")[0] for name in read}
    names = sorted({*listing.names} - {*read}, key=lambda name: (name.rpartition("/")[0] not in folders, name))
    return {**skipped, **{name: skipped.get(name) or listing.unloaded.get(name) or why(name) for name in names}}
