"""Finds the application settings and source files near a cluster's configuration that may refer to that cluster."""

from functools import partial

from lab.advice.config_parsing.unwrapping import Surroundings
from lab.advice.discovery.found import FoundCluster, Survey
from lab.advice.discovery.layout import folder_environment, is_development, nearness
from lab.advice.discovery.listing import Listing


def find_surroundings(cluster: FoundCluster, listing: Listing, survey: Survey) -> Surroundings:
    """Return the files that may refer to a cluster, such as the settings and programs of its applications: the loaded
    files, and the paths of those that are not loaded. Files that belong to another cluster or environment are left
    out."""
    rivals = [other for other in survey.clusters if other.system == cluster.system and not other.is_same(cluster)]
    rival_names = {name for rival in rivals for name in rival.names} - {*cluster.names}
    belongs = partial(_is_around_cluster, cluster=cluster, rival_names=rival_names, survey=survey)
    files = [file for file in listing.files if file.name not in survey.withheld and belongs(file.name)]
    unloaded = {}
    if listing.source.is_dir():
        loaded = {file.name for file in listing.files}
        unloaded = {name: listing.source / name for name in listing.names if name not in loaded and belongs(name)}
    return Surroundings(files, unloaded, has_other_clusters=any(not rival.is_for_development for rival in rivals))


def _is_around_cluster(name: str, cluster: FoundCluster, rival_names: set[str], survey: Survey) -> bool:
    """Return whether the file ``name`` may refer to a cluster. It must be in the cluster's environment or a shared one,
    and must neither be among the files of the system's other clusters (``rival_names``) nor lie nearer to them. A file
    for development counts only for a cluster for development."""
    if name in cluster.names:
        return True
    folder, _, base = name.rpartition("/")
    environment = survey.environments.get(name, folder_environment(folder))
    if name in rival_names or environment not in ("", cluster.environment):
        return False
    if is_development(base) and not cluster.is_for_development:
        return False
    return not rival_names or nearness(name, rival_names)[0] <= nearness(name, cluster.names)[0]
