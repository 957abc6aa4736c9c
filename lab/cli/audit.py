"""`lab audit`: finds risks of message loss in a cluster's configuration files, also those that a change brings."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import fields, replace
from pathlib import Path
from typing import Any

import click

from checkers.safe_files import replace_file
from lab.cli.console import RUNS, end, enter_namespace
from lab.cli.options.output_options import LAB_PAGE, PATCH, PROOF_TEXT, SARIF, TOPOLOGY, OutputFile, WritingCommand
from lab.errors import ExitCode, PlanError, deferred_write_error
from lab.stages.results.cpu_tuning import tuned_for_short_command
from nodes.output_files import Output, refuse_overwriting
lazy from checkers.document.markdown import to_markdown
lazy from checkers.document.terminal import screen_width, to_terminal
lazy from lab.advice.assessment.patching import write_audit_patch
lazy from lab.advice.assessment.rendering.advice import patch_section
lazy from lab.advice.audit.accepting import mark_accepted, unused_accept_notes
lazy from lab.advice.audit.baseline import rules as baseline_rules
lazy from lab.advice.audit.baseline.report import baseline_text
lazy from lab.advice.audit.baseline.sources import compare_with_baseline
lazy from lab.advice.audit.proof.request import PAGE, ProofRequest, prove_and_report, save_topology
lazy from lab.advice.audit.report import audits_text
lazy from lab.advice.audit.result import Audit, Audits
lazy from lab.advice.audit.sarif import build_sarif_log
lazy from lab.advice.audit.sources import AuditOptions, audit_source, audit_unwrapped
lazy from lab.advice.brokers.rocketmq.deployment.cluster import DeployedCluster, is_topology, read_cluster
lazy from lab.advice.brokers.rocketmq.deployment.described import unwrapped_cluster
lazy from lab.advice.brokers.rocketmq.deployment.overview import with_unjudged
lazy from lab.advice.brokers.rocketmq.running_cluster import running_cluster
lazy from lab.advice.findings.finding import Finding
lazy from lab.batch.suite import Execution
lazy from lab.batch.table.documents import render_markdown, render_screen
lazy from lab.batch.table.result import BatchResult
lazy from lab.plan.plan import ROCKETMQ
lazy from nodes.client.config import ClientConfigError, parse_name_servers


def _proof_files(asked: Mapping[str, Any]) -> list[Output]:
    formats = {"report.md": PROOF_TEXT, "report.html": LAB_PAGE, "topology.toml": TOPOLOGY} if asked["prove"] else {}
    return [Output("--to", asked["to"] / name, file_format) for name, file_format in formats.items()]


@click.command("audit", cls=WritingCommand, implied=_proof_files)
@click.argument("source", required=False, type=click.Path(path_type=Path))
@click.option(
    "--baseline",
    type=click.Path(readable=False),
    metavar="OLD",
    help="A folder or git revision: fail only if SOURCE promises less.",
)
@click.option("--accept", multiple=True, metavar="ID[:TOPIC],…", help="These findings do not count; repeatable.")
@click.option("--system", help="The system, if the files do not tell. With --prove, rocketmq runs Apache's release.")
@click.option("--version", metavar="VERSION", help="The release that it runs, if the files do not tell.")
@click.option("--mode", metavar="MODE", help="Another topology than the files show.")
@click.option("--set", "settings", multiple=True, metavar="KEY=VALUE", help="Override a setting; repeatable.")
@click.option("--cluster", metavar="NAME", help="The cluster or environment, if the files have several.")
@click.option("--replicas", type=int, metavar="N", help="The number of nodes that hold messages; RocketMQ: per group.")
@click.option(
    "--zones", metavar="N|ZONE,…", help="The number of availability zones, or the zone of each broker: a,a,b."
)
@click.option("--topic", metavar="NAME", help="Only this topic, stream or queue.")
@click.option("--all", "shows_all", is_flag=True, help="Fold nothing: also show defaults, notes and all events.")
@click.option("--json", "as_json", is_flag=True, help="Print the result as JSON.")
@click.option("--markdown", "as_markdown", is_flag=True, help="Print the result as Markdown.")
@click.option("--sarif", type=OutputFile(SARIF), metavar="FILE", help="Also write the findings as SARIF.")
@click.option("--patch", type=OutputFile(PATCH), metavar="FILE", help="Also write the fixes as a patch.")
@click.option("-n", "--namesrvAddr", "name_servers", metavar="ADDR[;ADDR…]", help="Read a running RocketMQ cluster.")
@click.option("--save", type=OutputFile(TOPOLOGY), metavar="FILE", help="Write RocketMQ's topology.")
@click.option("--prove", is_flag=True, help="Rebuild RocketMQ in the lab, and let each failure domain fail once.")
@click.option("--quick", is_flag=True, help="With --prove: skip equivalent failure domains.")
@click.option("--only", multiple=True, metavar="WORD", help="With --prove: only domains whose name has WORD.")
@click.option("--monitor", metavar="COMMAND", help="With --prove: your monitoring, in place of `lab monitor`.")
@click.option(
    "--to", type=click.Path(path_type=Path), default="audit", show_default=True, help="With --prove: folder of results."
)
@click.option("--jobs", type=click.IntRange(1), default=1, metavar="N", help="With --prove: number of parallel runs.")
@click.option("--scheduler", metavar="ADDRESS", help="With --prove: run on the machines of a Dask cluster.")
@click.option("--fresh", is_flag=True, help="With --prove: run again what an earlier call has finished.")
def audit(source: Path | None, baseline: str | None, as_json: bool, as_markdown: bool, **asked: Any) -> None:
    """Say within seconds what can lose the messages of your cluster. No server is started.

    SOURCE is anything that `lab assess` reads, or a topology that --save wrote. All topics get findings and a forecast
    of each event.

    Exits with 1 if a single failure loses messages or stops the service, which includes each forecast loss by one
    kill, pause or cut; else with 3 if something that may decide was not judged; else with 0. Of several clusters, the
    worst decides.
    With --baseline it exits with 1 if SOURCE promises less; else with 3 if a change was not compared; else with 0.
    """
    if not asked["prove"]:
        click.get_current_context().with_resource(tuned_for_short_command())
    if as_json and as_markdown:
        raise PlanError("--json and --markdown exclude each other")
    _refuse_misuse(source, baseline, asked)
    if asked["prove"]:
        enter_namespace()
    choices = AuditOptions(**{field.name: asked[field.name] for field in fields(AuditOptions)})
    accepted = [word.strip() for words in asked["accept"] for word in words.split(",") if word.strip()]
    audits = _with_accepted(_audits(source, asked["name_servers"], choices), accepted)
    read = [path for cluster in audits.clusters for path in cluster.paths]  # those in a folder are known only now
    refuse_overwriting(audit.outputs(asked), read)
    patched = _one_cluster(audits) if asked["patch"] else None
    proof, costs = _save_and_prove(_one_cluster(audits), asked) if asked["save"] or asked["prove"] else (None, [])
    result = audits.worst
    further: dict[str, Any] = {"proof": costs, "notes": [*result.notes, *(proof.limits if proof else ())]}
    if source is not None and baseline is not None:
        comparison = compare_with_baseline(
            audits, source, baseline, choices, accepted, lambda path, chosen: _audits(path, None, chosen)
        )
        findings = [*comparison.regressions, *comparison.not_compared]
        code = comparison.exit_code
        further |= comparison.to_json()
        text = baseline_text(comparison, audits, source, as_markdown=as_markdown, shows_all=asked["shows_all"])
    else:
        findings = audits.findings
        code = _exit_code(result, costs)
        text = audits_text(audits, source, as_markdown=as_markdown, shows_all=asked["shows_all"])
    if proof is not None:
        markdown = render_markdown(replace(proof, appendix=()), Path()).rstrip()
        text += f"\n\n{markdown if as_markdown else render_screen(proof, asked['to'] / PAGE)}"
    if patched is not None:
        with deferred_write_error():
            further["patch"], instructions = _write_patch(asked["patch"], patched, accepted, as_markdown=as_markdown)
            text += f"\n\n{instructions}"
    if asked["sarif"] is not None:
        _write_sarif(asked["sarif"], findings, source, result)
    end(code, json.dumps(audits.to_json() | further, ensure_ascii=False) if as_json else text)


def _refuse_misuse(source: Path | None, baseline: str | None, asked: dict[str, Any]) -> None:
    if (source and asked["name_servers"]) or not (source or asked["name_servers"] or asked["system"]):
        raise PlanError("name a folder with brokers' files, a topology, or a running cluster: -n HOST:PORT")
    if source is not None and str(source) != "-" and not source.exists():
        raise PlanError(f"{source} does not exist")
    if asked["prove"] and asked["system"] and not asked["version"]:
        raise PlanError("--system rocketmq needs --version: the release that it is built with")
    if baseline is not None and (source is None or asked["prove"]):
        raise PlanError("--baseline compares the files of SOURCE, and runs nothing")
    if baseline is not None and str(source) == "-" and not Path(baseline).exists():
        raise PlanError("standard input is in no git revision; give --baseline a folder or a file")


def _audits(source: Path | None, name_servers: str | None, choices: AuditOptions) -> Audits:
    """Return the audits of a running cluster, of a topology that --save wrote, or of any other source."""
    if name_servers is not None:
        cluster = _running_cluster(name_servers)
    elif source is not None and is_topology(source):
        cluster = read_cluster(source)
    else:
        return audit_source(source, choices)
    return audit_unwrapped(ROCKETMQ, unwrapped_cluster(cluster, source, choices.version), source, choices)


def _with_accepted(audits: Audits, accepted: Sequence[str]) -> Audits:
    clusters = (replace(audit, findings=tuple(mark_accepted(audit.findings, accepted))) for audit in audits.clusters)
    audits = replace(audits, clusters=tuple(clusters))
    return audits.add_notes(
        unused_accept_notes(audits.findings, accepted, exempt=[rule.id for rule in baseline_rules.RULES])
    )


def _one_cluster(audits: Audits) -> Audit:
    """Return the cluster for --patch, --save and --prove: the only one whose servers a file describes, or else the
    only one. Raises PlanError if there are several."""
    clusters = [audit for audit in audits.clusters if not audit.has_only_clients] or audits.clusters
    if len(clusters) > 1:
        commands = [audit.command or audit.title for audit in clusters]
        raise PlanError(
            "\n  ".join(["--patch, --save and --prove work on one cluster; add them to one of these", *commands])
        )
    return clusters[0]


def _running_cluster(name_servers: str) -> DeployedCluster:
    try:
        return running_cluster(parse_name_servers(name_servers))
    except ClientConfigError as error:
        raise PlanError(str(error)) from None


def _exit_code(result: Audit, costs: Sequence[Mapping[str, Any]]) -> ExitCode:
    if result.exit_code is ExitCode.INVALID or any(cost["lost"] for cost in costs):
        return ExitCode.INVALID
    return ExitCode.UNKNOWN if any(cost["verdict"] in ("", "unknown") for cost in costs) else result.exit_code


def _write_patch(
    path: Path, result: Audit, accepted: Sequence[str], *, as_markdown: bool
) -> tuple[dict[str, Any], str]:
    """Return how to apply the patch, as JSON and as text."""
    patch = write_audit_patch(result, path, accepted)
    blocks = [patch_section(patch)]
    return patch.to_json(), to_markdown(blocks) if as_markdown else to_terminal(blocks, screen_width())


def _write_sarif(path: Path, findings: Sequence[Finding], source: Path | None, result: Audit) -> None:
    first_file = source / result.files[0] if source and source.is_dir() and result.files else source
    with deferred_write_error():
        log = json.dumps(build_sarif_log(findings, first_file), indent=1)
        replace_file(path, log.encode(), is_named=True, makes_folder=True)


def _save_and_prove(result: Audit, asked: dict[str, Any]) -> tuple[BatchResult | None, list[dict[str, Any]]]:
    if not isinstance(cluster := result.nodes, DeployedCluster):
        raise PlanError("--save and --prove need the files of RocketMQ's brokers; `lab assess` runs others")
    if asked["save"] is not None:
        save_topology(with_unjudged(cluster, result.unjudged_items), asked["save"])
    if not asked["prove"]:
        return None, []
    execution = Execution(jobs=asked["jobs"], scheduler=asked["scheduler"], fresh=asked["fresh"])
    given = {"system": asked["system"], "release": asked["version"], "monitor": asked["monitor"]}
    options = {name: value for name, value in given.items() if value}
    request = ProofRequest(
        folder=asked["to"],
        runs_folder=Path(RUNS),
        execution=execution,
        only=asked["only"],
        quick=asked["quick"],
        **options,
    )
    return prove_and_report(cluster, result.findings, request)
