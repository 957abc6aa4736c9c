"""Finds the files around a cluster in which its applications may name it."""

from lab.discovery.found import Found, Survey
from lab.discovery.layout import environment_of_folder, is_development, nearness
from lab.discovery.listing import Listing
from lab.systems.config_parsing.unwrapping import Surroundings


def surroundings_of(cluster: Found, listing: Listing, survey: Survey) -> Surroundings:
    """Return the files of a cluster's environment that neither define another cluster of its system nor are nearer
    to one. Those for development count only for such a cluster."""
    rivals = [other for other in survey.clusters if other.is_of(cluster.system) and not other.is_same(cluster)]
    foreign = {name for rival in rivals for name in rival.names} - {*cluster.names}

    def belongs(name: str) -> bool:
        folder, _, base = name.rpartition("/")
        environment = survey.environments.get(name, environment_of_folder(folder))
        if name in cluster.names:
            return True
        if name in foreign or environment not in ("", cluster.environment):
            return False
        if is_development(base) and not cluster.is_for_development:
            return False
        return not foreign or nearness(name, foreign)[0] <= nearness(name, cluster.names)[0]

    has_deployed_rival = any(not rival.is_for_development for rival in rivals)
    loaded = {file.name for file in listing.files}
    unloaded = (
        [name for name in listing.names if name not in loaded and belongs(name)] if listing.source.is_dir() else []
    )
    files = [file for file in listing.files if file.name not in survey.withheld and belongs(file.name)]
    return Surroundings(
        files, {name: listing.source / name for name in unloaded}, has_other_clusters=has_deployed_rival
    )
