"""Finds what concerns a cluster in its source, and no reader has judged."""

from collections.abc import Collection, Iterator

from lab.findings.omission import Omission, Weight
from lab.sources.found import Found, Survey
from lab.sources.layout import is_development
from lab.sources.listing import Listing
from lab.sources.omissions.forms import form_omission
from lab.systems.registry import readers


class SourceOmissions:
    """The omissions of the clusters of one source. ``system`` is what --system says."""

    def __init__(self, listing: Listing, survey: Survey, system: str | None) -> None:
        self.survey, self._listing, self._system = survey, listing, system
        self._files = {file.name: file for file in listing.files}

    def of_cluster(self, found: Found, read: Collection[str]) -> Iterator[Omission]:
        """Yield the omissions of a cluster whose reader has read these files."""
        for form in self.survey.unread:
            has_cluster = any(cluster.system == form.system for cluster in self.survey.clusters)
            if form.system == found.system or not (has_cluster or self._system):
                weight = Weight.DECIDING if form.is_certain else Weight.MINOR
                if form.system != found.system and readers()[found.system].signs.decides_alone:
                    weight = Weight.MINOR
                if is_development(self.survey.environments[form.names[0]]):
                    weight = Weight.DEVELOPMENT
                yield form_omission(form, [self._files[name] for name in form.names], self._listing.source, weight)
