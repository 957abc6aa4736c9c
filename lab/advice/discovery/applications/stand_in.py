"""Makes up a safely configured cluster for a folder that has only application code, so that its clients can be audited.

The audit then reports only on the clients.
"""

from typing import Final

from lab.advice.advisors import readers
from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.unwrapping import Form, Unwrapped
from lab.advice.discovery.applications.finder import Applications
from lab.advice.discovery.choice import ALL, Choice, audited_clusters, dump_lines, system_title
from lab.advice.discovery.found import FoundCluster, Survey
from lab.advice.discovery.listing import Listing
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.advice.formats import spring
from lab.plan.settings.declared import Scope
from lab.plan.settings.formats.text_files import UNWRAPPED, Place, TextFile, unwrapped_file
from lab.stages.checking.options import RunOptions, parse_properties
from lab.systems.registry import driver_named

_ASSUMED: Final = Place("an assumed cluster", UNWRAPPED)


def clusters_and_client_systems(
    applications: Applications, listing: Listing, survey: Survey, wanted: Choice
) -> tuple[dict[FoundCluster, Choice], dict[FoundCluster, Choice]]:
    """Return the clusters to audit as two mappings, each from a cluster to the values of --system and --cluster that
    select it. Raises NoSingleCluster.

    The first has the clusters that files describe. The second has a cluster without servers for each further broker
    product that only an application's client library shows.
    """
    systems = [system for system in readers() if wanted.system in (None, system) and wanted.cluster in (None, ALL)]
    described_systems = {cluster.system for cluster in survey.clusters} | {unread.system for unread in survey.unread}
    is_undescribed = wanted.system in systems and wanted.system not in described_systems
    wants_only_clients = is_undescribed and applications.system_uses(str(wanted.system)).uses
    described = {} if wants_only_clients else audited_clusters(survey, listing.source, wanted)
    audited_systems = {cluster.system for cluster in described}
    spring_files = [
        file
        for file in listing.files
        if spring.FILE_NAME.fullmatch(file.path.name)
        and "src/test/" not in file.name
        and file.name not in survey.withheld
    ]
    client_only = {}
    for system in systems:
        if system not in audited_systems and (uses := applications.system_uses(system).uses):
            cluster = FoundCluster(
                system=system,
                unwrapped=Unwrapped(Form.NATIVE, "", ()),
                names=[*dict.fromkeys(use.place.name for use in uses)],
                beside=spring_files,
                is_of_applications=True,
            )
            client_only[cluster] = Choice(system)
    return described, client_only


def stand_in_files(cluster: FoundCluster, options: RunOptions) -> list[TextFile]:
    """Return made-up configuration files of safely configured servers, so that clients can be judged although nothing
    describes their cluster. The list is empty if a file or an option describes a server or a topic of the cluster."""
    reader = readers()[cluster.system]
    unwrapped = cluster.unwrapped
    if unwrapped.has_servers or unwrapped.topics or cluster.scripted or options.replicas or options.mode:
        return []
    if not all(map(reader.is_client, reader.recognized(cluster.beside))):
        return []
    declared = driver_named(cluster.system).declared_settings()
    if any(declared.scope_of(key) is not Scope.CLIENT for key in parse_properties(options.settings)):
        return []
    return [unwrapped_file(name, _ASSUMED, [(text, _ASSUMED)]) for name, text in reader.signs.sound_servers.items()]


def note_stand_in(reading: Reading, cluster: FoundCluster, source: Place) -> None:
    """Record in ``reading`` that the cluster's servers were made up, so that only its clients are judged. What was
    noted about those servers is dropped, and a note tells the user that the cluster itself is not judged."""
    inventory = reading.inventory
    inventory.has_only_clients = True
    inventory.nodes = None
    inventory.overview = ()
    inventory.guesses = {}
    what = f"no file describes the cluster of {system_title(cluster.system)}"
    unjudged_item = UnjudgedItem(
        UnjudgedKind.TOPIC_OR_CLUSTER,
        source,
        what,
        Relevance.MINOR,
        next_step="add its files, or a dump",
        command="; ".join(dump_lines(cluster.system, "lab audit")),
        digest=digest_of(what),
        cost="only its clients are judged, as those of a sound cluster",
    )
    inventory.unjudged_items.append(unjudged_item)
