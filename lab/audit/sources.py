"""Audits what `lab audit` is given, cluster by cluster. The files are read as `lab assess` reads them."""

from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from checkers.text.passwords import masked_command
from lab.audit.audit import audit_of, audit_of_refused
from lab.audit.result import Audit, Audits
from lab.audit.screen.entries import is_plain_cache
from lab.discovery.reading import SourceCluster, cluster_of_unwrapped, clusters_of, configuration_of
from lab.errors import PlanError
from lab.plans.plan_from_tables import plan_from_tables
from lab.settings.assignments import assignments_in
from lab.settings.formats.containers import NOWHERE
from lab.settings.formats.text_files import Place
from lab.systems.config_parsing.configuration import Configuration, Named
from lab.systems.config_parsing.inventory import Inventory
from lab.systems.config_parsing.unwrapping import Unwrapped
from lab.systems.registry import product_of, readers


@dataclass(frozen=True, slots=True)
class Choices:
    """The options that say how a source is read."""

    system: str | None = None
    version: str | None = None
    settings: Sequence[str] = ()
    topic: str | None = None
    cluster: str | None = None
    replicas: int | None = None
    zones: str | None = None
    mode: str | None = None

    def arguments(self) -> list[str]:
        """Return them for a command line, without the topic."""
        single = {name: value for name, value in asdict(self).items() if value and name not in ("settings", "topic")}
        pairs = [*single.items(), *(("set", setting) for setting in self.settings)]
        return [word for name, value in pairs for word in (f"--{name}", str(value))]

    def named(self, source: Path | None) -> Named:
        """Return a source with these options, apart from the zones."""
        options = {name: value for name, value in asdict(self).items() if name != "zones"}
        return Named(source, **options)


def audits_of(source: Path | None, choices: Choices) -> Audits:
    """Return the audit of each cluster of a source. Raises PlanError if nothing can be said about any of them."""
    clusters = clusters_of(choices.named(source), choices.zones)
    audits = []
    for cluster in sorted(clusters, key=_rank_on_screen):  # the first of equally bad ones is shown
        picking = replace(choices, system=cluster.choice.system, cluster=cluster.choice.cluster)
        picking = picking if cluster.decides else replace(picking, version=None)
        arguments = [*([str(source)] if source else []), *picking.arguments()]
        audit = _audit_of_cluster(cluster, source, picking, arguments, is_alone=len(clusters) == 1)
        is_refused_alone = audit.configuration is None and audit.nodes is None
        command = "" if is_refused_alone else masked_command(["lab", "audit", *arguments])
        audits.append(
            replace(audit, title=cluster.title, command=command, decides=cluster.decides, paths=cluster.paths)
        )
    return Audits(tuple(sorted(audits, key=is_plain_cache)))


def _rank_on_screen(cluster: SourceCluster) -> tuple[bool, bool, int]:
    """Of those that decide, a cache comes last, and the cluster with the most applications first."""
    reader = readers().get(cluster.system)
    libraries = cluster.inventory.libraries if cluster.inventory else ()
    return not cluster.decides, reader is not None and reader.signs.may_be_cache, -len(libraries)


def audits_of_unwrapped(system: str, unwrapped: Unwrapped, source: Path | None, choices: Choices) -> Audits:
    """Return the audit of a cluster whose files were made of a saved topology or of its running nodes. Raises
    PlanError."""
    cluster = cluster_of_unwrapped(system, unwrapped, replace(choices.named(source), system=system), choices.zones)
    if cluster.configuration is not None:  # no patch can edit its files
        cluster = replace(cluster, configuration=replace(cluster.configuration, named=Named()))
    return Audits((replace(_audit_of_cluster(cluster, source, choices), title=cluster.title),))


def _audit_of_cluster(
    cluster: SourceCluster,
    source: Path | None,
    choices: Choices,
    arguments: Sequence[str] = (),
    *,
    is_alone: bool = True,
) -> Audit:
    """Return the audit of one cluster; ``arguments`` are those of `audit_of`.

    If its settings are refused, that is a finding beside those of its single nodes. Raises PlanError instead if that
    would be all that is said, since the cluster ``is_alone`` and its nodes are unknown.
    """
    error, inventory = cluster.error, cluster.inventory or Inventory()
    if cluster.configuration is not None:
        try:
            return _with_defaults(audit_of(cluster.configuration, arguments=arguments), cluster.configuration, choices)
        except PlanError as refusal:
            error = refusal
    assert error is not None
    if is_alone and inventory.nodes is None:
        raise error
    return audit_of_refused(cluster.system, inventory, Place(cluster.title, source or NOWHERE.path), error)


def as_files(configuration: Configuration) -> Configuration:
    """Return a compose file whose containers run as its text describes it, and any other configuration as it is. Raises
    PlanError if only a start tells its brokers."""
    plan, _ = plan_from_tables(configuration.tables)
    if product_of(plan).survey is None:
        return configuration
    settings = [f"{one.key}={one.text}" for one in assignments_in(configuration.tables)]
    return configuration_of(Path(plan.cluster.system), settings=settings, with_server=False)


def _with_defaults(audit: Audit, configuration: Configuration, choices: Choices) -> Audit:
    """Return the audit with sentences about the defaults of the lab that it rests on."""
    if configuration.form is None:  # a plan or options
        return replace(audit, conditions=[*configuration.assumed, *audit.conditions])
    if audit.version and not (choices.version or configuration.deployment.version):
        assumed = f"Version {audit.version} is assumed; --version names another."
        return replace(audit, conditions=[assumed, *audit.conditions])
    return audit
