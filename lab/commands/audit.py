"""`lab audit`: finds the single points of failure of a cluster, from its configuration files or from a running one."""

import contextlib
import json
import os
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
import msgspec

from checkers.safe_files import replace_file
from lab.commands.console import RUNS, end, enter_namespace
from lab.errors import ExitCode, PlanError, SetupError

if TYPE_CHECKING:
    from lab.audit.proof import Row
    from lab.systems.rocketmq.deployment.cluster import Cluster


@click.command("audit")
@click.argument("source", required=False, type=click.Path(path_type=Path))
@click.option("-n", "--namesrvAddr", "name_servers", metavar="ADDR[;ADDR…]", help="Read a running cluster instead.")
@click.option("--version", metavar="VERSION", help="The release that it runs (5.x by default).")
@click.option("--save", type=click.Path(path_type=Path), metavar="FILE", help="Write the topology, to complete it.")
@click.option("--prove", is_flag=True, help="Rebuild it in the lab, and let each failure domain fail once.")
@click.option("--quick", is_flag=True, help="With --prove: of equivalent failure domains only one.")
@click.option("--only", multiple=True, metavar="WORD", help="With --prove: only domains whose name has WORD.")
@click.option("--monitor", metavar="COMMAND", help="With --prove: your monitoring, in place of `lab monitor`.")
@click.option("--system", help="With --prove: rocketmq builds it with the release of --version.")
@click.option(
    "--to", type=click.Path(path_type=Path), default="audit", show_default=True, help="With --prove: folder of results."
)
@click.option("--jobs", type=click.IntRange(1), default=1, metavar="N", help="With --prove: number of parallel runs.")
@click.option("--scheduler", metavar="ADDRESS", help="With --prove: run on the machines of a Dask cluster.")
@click.option("--fresh", is_flag=True, help="With --prove: run again what an earlier call has finished.")
@click.option("--json", "as_json", is_flag=True, help="The result as JSON on stdout.")
def audit(
    source: Path | None,
    name_servers: str | None,
    version: str | None,
    save: Path | None,
    prove: bool,
    quick: bool,
    only: tuple[str, ...],
    monitor: str | None,
    system: str | None,
    to: Path,
    as_json: bool,
    **execution: Any,
) -> None:
    """Find the single points of failure of your own cluster.

    SOURCE is a folder with the files of its brokers, or a topology that --save wrote. A running cluster is only read.
    """
    from lab.audit.findings import findings
    from lab.audit.rendering import render_html, render_markdown_page, render_terminal
    from lab.systems.rocketmq.deployment.cluster import write_cluster

    if (source is None) == (name_servers is None):
        raise PlanError("name a folder with brokers' files, a topology, or a running cluster: -n HOST:PORT")
    if system and not version:
        raise PlanError("--system rocketmq needs --version: the release that it is built with")
    if prove:
        enter_namespace()
    cluster = _cluster(source, name_servers, version)
    if save is not None:
        with _report_write_errors(save):
            save.write_text(write_cluster(cluster), encoding="utf-8")
    problems = findings(cluster)
    rows: Sequence[Row] = ()
    notes: list[str] = []
    if prove:
        proof_options = {"system": system or "", "release": version or "", **({"monitor": monitor} if monitor else {})}
        rows, notes = _prove(cluster, only, to, proof_options, execution, quick=quick)
        for name, content in (
            ("report.md", render_markdown_page(cluster, problems, rows, notes)),
            ("report.html", render_html(cluster, problems, rows, notes, to)),
            ("topology.toml", write_cluster(cluster)),
        ):
            with _report_write_errors(to / name):
                replace_file(to / name, content.encode())
        notes.append(f"page: {to / 'report.html'}")
    code = ExitCode.INVALID if problems or any(row.lost for row in rows) else ExitCode.VALID
    if code is ExitCode.VALID and any(row.problem or row.verdict == "unknown" for row in rows):
        code = ExitCode.UNKNOWN
    if as_json:
        value: dict[str, Any] = {
            "findings": [problem.to_json() for problem in problems],
            "proof": [row.to_json() for row in rows],
        }
        skipped = [f"{remark.where}: {remark.what}" for remark in cluster.unread if not remark.advice]
        end(code, json.dumps({**value, "notes": [*skipped, *notes]}, ensure_ascii=False))
    end(code, render_terminal(cluster, problems, rows, notes))


def _cluster(source: Path | None, name_servers: str | None, version: str | None) -> "Cluster":
    from lab.systems.rocketmq.deployment.cluster import is_topology, read_cluster, release_numbers
    from lab.systems.rocketmq.deployment.configuration_files import read_configurations

    if name_servers is not None:
        from lab.audit.running_cluster import running_cluster
        from nodes.client.config import ClientConfigError, parse_name_servers

        try:
            cluster = running_cluster(parse_name_servers(name_servers))
        except ClientConfigError as error:
            raise PlanError(str(error)) from None
    else:
        assert source is not None
        if not source.exists():
            raise PlanError(f"{source} does not exist")
        if is_topology(source):
            cluster = read_cluster(source)
        else:
            release = release_numbers(version or "")
            try:
                cluster = read_configurations(source, release)
            except PlanError as error:
                raise PlanError(
                    f"{error}\n`lab audit` reads the files of RocketMQ; for those of another system: "
                    f"lab assess {shlex.quote(str(source))}"
                ) from None
    if version is None:
        return cluster
    version_name = f"V{version.replace('.', '_')}"
    brokers = tuple(msgspec.structs.replace(broker, version=version_name) for broker in cluster.broker)
    return msgspec.structs.replace(cluster, broker=brokers)


def _prove(
    cluster: "Cluster",
    only: tuple[str, ...],
    to: Path,
    options: dict[str, str],
    execution_options: dict[str, Any],
    *,
    quick: bool,
) -> "tuple[list[Row], list[str]]":
    from lab.audit.failure_domains import all_failure_domains, one_of_each_kind
    from lab.audit.proof import prove
    from lab.batch.suite import Execution
    from lab.show import show_for
    from lab.systems.rocketmq.deployment.lab_clusters import lab_clusters

    execution = Execution(**execution_options)
    execution.refuse_shared_cores()
    clusters, notes = lab_clusters(cluster, options["system"])
    domains = [*all_failure_domains(cluster, clusters)]
    domains = [*one_of_each_kind(domains)] if quick else domains
    if only:
        all_domains = domains
        domains = [domain for domain in domains if any(word in domain.title for word in only)]
        if not domains:
            raise PlanError(
                f"--only: no such failure domain; there are {'; '.join(domain.title for domain in all_domains)}"
            )
    if not options["system"]:
        notes.append(
            "the proof ran on brokerlab's own nodes, which keep more promises than Apache's; "
            "--system rocketmq with --version runs Apache's"
        )
    power = os.geteuid() == 0 and Path("/dev/loop-control").exists()
    if not power:
        notes.append("without root and loop devices no power can be cut: hosts and data centres are killed instead")

    rows = prove(domains, to / "plans", Path(RUNS), execution, show_for(), power=power, **options)
    return sorted(rows, key=lambda row: row.rank), notes


@contextlib.contextmanager
def _report_write_errors(path: Path) -> Iterator[None]:
    """Create the parent folder of `path` for the file that the block writes. An OSError becomes a SetupError."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        yield
    except OSError as error:
        raise SetupError(f"cannot write {path}: {error.strerror}") from None
