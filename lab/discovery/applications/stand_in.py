"""Gives the audit a cluster for applications whose source has no file of one, so that their clients can be judged."""

from dataclasses import replace
from typing import Final

from lab.discovery.applications.finder import Applications
from lab.discovery.choice import ALL, Choice, audited_clusters, dump_lines, system_title
from lab.discovery.found import Found, Survey
from lab.discovery.listing import Listing
from lab.findings.omission import Omission, Omitted, Weight, digest_of
from lab.plan_checks.options import RunOptions, parse_properties
from lab.settings.declared import Scope
from lab.settings.formats import spring
from lab.settings.formats.text_files import UNWRAPPED, Place, TextFile, unwrapped_file
from lab.systems.config_parsing.file_reading import Reading
from lab.systems.config_parsing.unwrapping import Form, Unwrapped
from lab.systems.registry import product_named, readers

_ASSUMED: Final = Place("an assumed cluster", UNWRAPPED)


def choices_with_applications(
    applications: Applications, listing: Listing, survey: Survey, wanted: Choice
) -> tuple[dict[Found, Choice], dict[Found, Choice]]:
    """Return the `audited_clusters`, and one without servers for each other system that an application uses. Raises
    NoSingleCluster."""
    systems = [system for system in readers() if wanted.system in (None, system) and wanted.cluster in (None, ALL)]
    described = {cluster.system for cluster in survey.clusters} | {unread.system for unread in survey.unread}
    is_undescribed = wanted.system in systems and wanted.system not in described
    wants_only_clients = is_undescribed and applications.of_system(str(wanted.system)).uses
    choices = {} if wants_only_clients else audited_clusters(survey, listing.source, wanted)
    audited = {cluster.system for cluster in choices}
    settings = [file for file in listing.files if spring.FILE_NAME.fullmatch(file.path.name)]
    settings = [file for file in settings if "src/test/" not in file.name and file.name not in survey.withheld]
    further = {}
    for system in systems:
        if system not in audited and (uses := applications.of_system(system).uses):
            names = [*dict.fromkeys(use.place.name for use in uses)]
            found = Found(system, "", Unwrapped(Form.NATIVE, "", ()), names, settings, is_of_applications=True)
            further[found] = Choice(system)
    return choices, further


def stand_in_files(found: Found, options: RunOptions) -> list[TextFile]:
    """Return the files of sound servers, unless a file or an option describes a server or a topic of the cluster."""
    reader, unwrapped = readers()[found.system], found.unwrapped
    if unwrapped.has_servers or unwrapped.topics or found.scripted or options.replicas or options.mode:
        return []
    if not all(map(reader.is_client, reader.recognized(found.beside))):
        return []
    declared = product_named(found.system).declared_settings()
    if any(declared.scope_of(key) is not Scope.CLIENT for key in parse_properties(options.settings)):
        return []
    return [unwrapped_file(name, _ASSUMED, [(text, _ASSUMED)]) for name, text in reader.signs.sound_servers.items()]


def note_stand_in(reading: Reading, found: Found, source: Place) -> None:
    """Say that only the clients are judged, and forget what the reader has noted about the assumed servers."""
    inventory = reading.inventory
    inventory.has_only_clients, inventory.nodes, inventory.overview, inventory.guesses = True, None, (), {}
    what = f"no file describes the cluster of {system_title(found.system)}"
    cost = "only its clients are judged, as those of a sound cluster"
    command = "; ".join(dump_lines(found.system, "lab audit"))
    omission = Omission(Omitted.TOPIC_OR_CLUSTER, source, what, Weight.MINOR, "add its files, or a dump", command)
    inventory.omissions.append(replace(omission, digest=digest_of(what), cost=cost))
