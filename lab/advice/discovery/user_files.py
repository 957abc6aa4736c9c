"""Finds the user's clusters in a folder, a file or standard input."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from checkers.text.escaping import printable
from lab.advice.discovery.applications.finder import Applications
from lab.advice.discovery.applications.stand_in import clusters_and_client_systems
from lab.advice.discovery.choice import ALL, Choice, NoSingleCluster, choose_cluster
from lab.advice.discovery.clusters import survey_source
from lab.advice.discovery.found import Survey
from lab.advice.discovery.listing import Listing, is_compose, load_listing
from lab.advice.discovery.native_choice import choose_native_cluster
from lab.advice.discovery.refusals import (
    lines_about_unrecognized,
    refuse_unknown_brokers,
    refuse_unloaded,
    unjudged_unknown_images,
    unrendered_items,
)
from lab.advice.discovery.unjudged import UnjudgedFiles
from lab.advice.discovery.unjudged.forms import unjudged_form
from lab.advice.discovery.unread import shell_argument
from lab.advice.discovery.users_cluster import COMPOSE_NAMES, UsersCluster, WrongSpace
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem
from lab.errors import PlanError
from lab.plan.planfile import stands_for_default_plan
from lab.plan.settings.formats.entries import FormatError
from lab.plan.settings.formats.text_files import TextFile, text_file

NO_BREAK: Final = "\N{NO-BREAK SPACE}"


class NothingToJudge(NoSingleCluster):
    """A source describes its servers only in forms that the lab does not read, such as a Helm chart."""

    def __init__(self, refusal: NoSingleCluster, unjudged_items: Sequence[UnjudgedItem]) -> None:
        """Keep the message of the ``refusal``, and an unjudged item for each of these forms."""
        super().__init__(str(refusal), unread=refusal.unread)
        self.unjudged_items = unjudged_items


def find_users_cluster(
    source: Path,
    wanted: Choice,
    *,
    builds: bool = True,
    is_assessed: bool = False,
    edited: Mapping[Path, bytes] | None = None,
    program: str = "",
) -> UsersCluster | None:
    """Return the one cluster of a source that the user means, not yet read; None if no file is about a broker.

    ``builds`` says that the lab will run it, ``is_assessed`` that it is chosen as for a run, and ``edited`` replaces
    the content of files. Raises PlanError, which is a `NoSingleCluster` if there are several clusters or one must be
    rendered first. ``program`` begins the commands in its message.
    """
    listing, survey, wrong_spaces = _load_and_survey(source, wanted, edited or {})
    program = program or ("lab assess" if builds else "lab audit")
    try:
        found_cluster = choose_cluster(survey, source, wanted, program)
    except NoSingleCluster:
        is_assessed |= builds or edited is not None  # a patch reads the cluster of an assessment again
        if not is_assessed or (found_cluster := choose_native_cluster(listing, survey, wanted, program)) is None:
            raise
    refuse_unloaded(listing, survey, [found_cluster] if found_cluster else [])
    unjudged_items = UnjudgedFiles(listing, survey, wanted.system)
    if found_cluster is None and not (builds and any(map(is_compose, listing.files))):  # its containers may still run
        refuse_unknown_brokers(unjudged_items.unknown_brokers)
    applications = Applications(listing, parses=not builds and edited is None)
    if found_cluster is None:
        return None
    return UsersCluster(
        listing=listing,
        found=found_cluster,
        builds=builds,
        wrong_spaces=wrong_spaces,
        unjudged_items=unjudged_items,
        applications=applications,
    )


def find_users_clusters(source: Path, wanted: Choice) -> list[tuple[UsersCluster, Choice]]:
    """Return all clusters of a source that an audit reads, each with the options that pick it. That includes clusters
    that only applications show. Raises PlanError."""
    listing, survey, wrong_spaces = _load_and_survey(source, wanted, {})
    applications = Applications(listing, parses=True)
    try:
        described, client_only = clusters_and_client_systems(applications, listing, survey, wanted)
    except NoSingleCluster as refusal:
        if refusal.choices or refusal.clusters or not refusal.unread:
            raise
        files = {file.name: file for file in listing.files}
        parts = ((form, [files[name] for name in dict.fromkeys((*form.names, *form.parts))]) for form in refusal.unread)
        raise NothingToJudge(refusal, [unjudged_form(*part, source, Relevance.DECIDING) for part in parts]) from None
    refuse_unloaded(listing, survey, [*described])
    unjudged_items = UnjudgedFiles(listing, survey, wanted.system)
    try:
        refuse_unknown_brokers([] if described else unjudged_items.unknown_brokers)
    except NoSingleCluster as refusal:
        raise NothingToJudge(
            refusal, [one.unjudged_item(Relevance.DECIDING) for one in unjudged_items.unknown_brokers]
        ) from None
    has_nothing = not (described or client_only or any(map(is_compose, listing.files)))
    unread = [*unrendered_items(listing)] if has_nothing else []
    if not (described or client_only) and (unread := unread or [*unjudged_unknown_images(listing)]):
        lines = lines_about_unrecognized(source, wanted.system, "lab audit")
        raise NothingToJudge(NoSingleCluster("\n  ".join(map(printable, lines))), unread)
    wider_survey = replace(survey, clusters=[*survey.clusters, *client_only])
    unjudged_without_servers = UnjudgedFiles(listing, wider_survey, wanted.system)
    clusters = []
    for found_cluster, choice in (described | client_only).items():
        cluster = UsersCluster(
            listing=listing,
            found=found_cluster,
            builds=False,
            wrong_spaces=wrong_spaces,
            unjudged_items=unjudged_items if found_cluster in described else unjudged_without_servers,
            applications=applications,
            may_have_only_clients=True,
        )
        clusters.append((cluster, choice))
    return clusters


def _load_and_survey(
    source: Path, wanted: Choice, edited: Mapping[Path, bytes]
) -> tuple[Listing, Survey, dict[str, list[WrongSpace]]]:
    """Return the loaded files of a source, the clusters found in them, and by file name the lines with a no-break space
    beside a key. ``edited`` replaces the content of files. Raises PlanError.

    In such files the no-break spaces are replaced, so that the files are still recognized and the mistake can be
    reported.
    """
    listing = load_listing(source)
    if edited:
        listing.apply_edits(edited)
    wrong_spaces = {file.name: lines for file in listing.files if (lines := _lines_with_wrong_spaces(file))}
    listing.files = [
        replace(file, text=file.text.replace(NO_BREAK, " ")) if file.name in wrong_spaces else file
        for file in listing.files
    ]
    try:
        return listing, survey_source(listing, as_one=wanted.cluster == ALL), wrong_spaces
    except FormatError as error:
        raise PlanError(printable(f"{error.where}: {error}")) from None


def is_compose_file(path: Path) -> bool:
    """Return whether a file has the ending of a compose file and services, unlike Spring's or Kubernetes' YAML."""
    file = text_file(path, path.name) if stands_for_default_plan(path) else None
    return file is not None and is_compose(file)


def find_compose_file(source: Path, system: str | None = None, program: str = "lab assess") -> Path:
    """Return the compose file to run from a folder in which no broker was recognized. Raises NoSingleCluster, with the
    commands to run next, unless the folder has exactly one compose file and that has a standard name such as
    compose.yaml."""
    compose_files = [path for path in sorted(source.glob("*compose*.y*ml")) if ".override." not in path.name]
    if len(compose_files) == 1 and compose_files[0].name in COMPOSE_NAMES:
        return compose_files[0]
    if compose_files:
        lines = [f"{source} has compose files, whose brokers only a start tells; choose one"]
        starter = "lab assess" if program == "lab audit" else program  # an audit starts nothing
        lines += [f"{starter} {shell_argument(path)}" for path in compose_files]
    else:
        lines = [*lines_about_unrecognized(source, system, program)]
    raise NoSingleCluster("\n  ".join(map(printable, lines)))


def _lines_with_wrong_spaces(file: TextFile) -> list[WrongSpace]:
    """Return the lines whose key a server may not recognize, because of a no-break space."""
    lines = file.lines if NO_BREAK in file.text else ()
    beside_key = re.compile(rf'[ \t]*(?:[\w."-]+ ?[:=]?)?{NO_BREAK}')
    return [
        WrongSpace(number, only_indents=NO_BREAK not in line.lstrip())
        for number, line in enumerate(lines, 1)
        if beside_key.match(line)
    ]
