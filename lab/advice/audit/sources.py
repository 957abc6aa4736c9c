"""The entry point of `lab audit`: reads the folder, file or pipe that the user names, and audits each cluster in it.

The files are read as `lab assess` reads them.
"""

from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from checkers.text.passwords import masked_command
from lab.advice.advisors import readers
from lab.advice.audit.audit import audit_cluster, audit_refused_cluster
from lab.advice.audit.result import Audit, Audits, merge_findings
from lab.advice.audit.screen.entries import is_plain_cache
from lab.advice.audit.unjudged_rules import unjudged_findings
from lab.advice.config_parsing.configuration import Configuration, Named
from lab.advice.config_parsing.inventory import Inventory
from lab.advice.config_parsing.unwrapping import Unwrapped
from lab.advice.discovery.reading import SourceCluster, read_clusters, read_configuration, read_unwrapped_cluster
from lab.advice.discovery.user_files import NothingToJudge
from lab.advice.discovery.users_cluster import UnappliedFiles
from lab.advice.events.known_defects import older_defects_sentence
from lab.errors import PlanError
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.settings.assignments import assignments_in
from lab.plan.settings.formats.containers import NOWHERE
from lab.plan.settings.formats.text_files import Place
from lab.systems.registry import driver_of


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditOptions:
    """The options of `lab audit` that say how a source is read."""

    system: str | None = None
    version: str | None = None
    settings: Sequence[str] = ()
    topic: str | None = None
    cluster: str | None = None
    replicas: int | None = None
    zones: str | None = None
    mode: str | None = None

    def arguments(self) -> list[str]:
        """Return the options as arguments of a command line, without --topic."""
        single = {name: value for name, value in asdict(self).items() if value and name not in ("settings", "topic")}
        pairs = [*single.items(), *(("set", setting) for setting in self.settings)]
        return [word for name, value in pairs for word in (f"--{name}", str(value))]

    def to_named(self, source: Path | None) -> Named:
        """Return a source together with these options, as `lab.advice.discovery` takes it. The zones are passed
        separately."""
        options = {name: value for name, value in asdict(self).items() if name != "zones"}
        return Named(source, **options)


def audit_source(source: Path | None, options: AuditOptions) -> Audits:
    """Audit each cluster of a source, and give each audit the command that repeats it alone. Raises PlanError if
    the source has no cluster, or only one with a mistake."""
    try:
        clusters = read_clusters(options.to_named(source), options.zones)
    except NothingToJudge as refusal:
        findings = merge_findings(unjudged_findings(refusal.unjudged_items))
        overview = ("no cluster in a form that the audit reads",)
        return Audits(
            (Audit(findings, overview=overview, unjudged_items=tuple(refusal.unjudged_items), title=str(source)),)
        )
    audits = []
    for cluster in sorted(clusters, key=_screen_order):  # the first of equally bad ones is shown
        cluster_options = replace(options, system=cluster.choice.system, cluster=cluster.choice.cluster)
        arguments = [*([str(source)] if source else []), *cluster_options.arguments()]
        audit = _audit_or_report_refusal(cluster, source, cluster_options, arguments, is_alone=len(clusters) == 1)
        if audit.configuration is None:
            audit = replace(audit, named=cluster_options.to_named(source))
        would_be_refused = audit.configuration is None and audit.nodes is None
        command = "" if would_be_refused else masked_command(["lab", "audit", *arguments])
        audits.append(replace(audit, title=cluster.title, command=command, paths=cluster.paths))
    return Audits(tuple(sorted(audits, key=is_plain_cache)))


def _screen_order(cluster: SourceCluster) -> tuple[bool, bool, int]:
    """Return the sort key for the clusters of a source: those whose servers a file describes come first, possible
    caches after the others, and among equals the one with the most applications."""
    reader = readers().get(cluster.system)
    libraries = cluster.inventory.libraries if cluster.inventory else ()
    has_only_clients = cluster.inventory is not None and cluster.inventory.has_only_clients
    return has_only_clients, reader is not None and reader.signs.may_be_cache, -len(libraries)


def audit_unwrapped(system: str, unwrapped: Unwrapped, source: Path | None, options: AuditOptions) -> Audits:
    """Audit a cluster that has no files of its own: ``unwrapped`` was made from a saved topology or from running nodes.
    Raises PlanError."""
    named = replace(options.to_named(source), system=system)
    cluster = read_unwrapped_cluster(system, unwrapped, named, options.zones)
    if cluster.configuration is not None:  # no patch can edit its files
        cluster = replace(cluster, configuration=replace(cluster.configuration, named=Named()))
    return Audits((replace(_audit_or_report_refusal(cluster, source, options), title=cluster.title),))


def _audit_or_report_refusal(
    cluster: SourceCluster,
    source: Path | None,
    options: AuditOptions,
    arguments: Sequence[str] = (),
    *,
    is_alone: bool = True,
) -> Audit:
    """Return the audit of one cluster. If its settings are rejected, return an audit whose findings are the reason and
    the problems of its single nodes.

    Raises PlanError instead if there would be nothing to report but a mistake: the cluster ``is_alone`` in the user's
    files, and its nodes are unknown. ``arguments`` let `lab assess` read the same cluster, for the commands in
    findings.
    """
    error = cluster.error
    inventory = cluster.inventory or Inventory()
    if cluster.configuration is not None:
        try:
            audit = audit_cluster(cluster.configuration, arguments=arguments)
            return _note_lab_defaults(audit, cluster.configuration, options)
        except PlanError as refusal:
            error = refusal
    assert error is not None
    is_beyond_lab = isinstance(error, UnappliedFiles) and error.is_beyond_lab
    if is_alone and inventory.nodes is None and not is_beyond_lab:
        raise error
    return audit_refused_cluster(cluster.system, inventory, Place(cluster.title, source or NOWHERE.path), error)


def auditable_configuration(configuration: Configuration) -> Configuration:
    """Return a configuration that can be audited without starting anything. A compose file whose containers would run
    is read again as text; any other configuration is returned as it is.

    Raises PlanError if the brokers of the compose file are known only after a start.
    """
    plan, _ = plan_from_tables(configuration.tables)
    if driver_of(plan).survey is None:
        return configuration
    settings = [f"{assignment.key}={assignment.text}" for assignment in assignments_in(configuration.tables)]
    return read_configuration(Path(plan.cluster.system), settings=settings, with_server=False)


def _note_lab_defaults(audit: Audit, configuration: Configuration, options: AuditOptions) -> Audit:
    """Return the audit with further conditions that name the lab's defaults on which it rests. If the version is one of
    them, they also name the defects of older releases."""
    is_plan = configuration.form is None and configuration.named.source is not None
    is_assumed = bool(audit.version) and not (is_plan or options.version or configuration.deployment.version)
    assumed = [*configuration.assumed] if configuration.form is None else []
    if is_assumed and configuration.form is not None:
        assumed.append(f"Version {audit.version} is assumed; --version names another.")
    if is_assumed and not configuration.inventory.has_stand_in:
        assumed.append(older_defects_sentence(plan_from_tables(configuration.tables)[0], audit.version))
    return replace(audit, conditions=[*filter(None, assumed), *audit.conditions])
