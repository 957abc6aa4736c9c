"""`lab assess`: tests a user's cluster settings against common failures on real servers, and says what to change."""

import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click
lazy import msgspec

from lab.cli.console import end, enter_namespace, out_option, parse_time
from lab.cli.options.preparation import downloads_allowed, prepared_by
from lab.cli.options.program_options import alias_option, reach_option, request_option, restart_option, seconds_of
from lab.cli.options.run_options import simulated_option
from lab.errors import ExitCode, PlanError, SetupError
from lab.hosts.kernel.netns import is_machine_root
from lab.hosts.privileges.sudo_user import lab_command
from lab.interrupts import sigterm_as_interrupt
from lab.plan.system_names import names_text
from lab.stages.results.cpu_tuning import tuned_for_short_command
lazy from checkers.text.passwords import masked_command
lazy from lab.advice.assessment.assess import carry_out_assessment
lazy from lab.advice.assessment.chosen_candidates import fetch_servers, read_candidates
lazy from lab.advice.assessment.chosen_load import apply_load_options
lazy from lab.advice.assessment.chosen_programs import parse_application
lazy from lab.advice.assessment.event_choice import refuse_impossible_events
lazy from lab.advice.assessment.rendering import render_markdown, render_text
lazy from lab.advice.assessment.rendering.live import LiveTable
lazy from lab.advice.assessment.rendering.opening import opening_lines
lazy from lab.advice.assessment.request import Request, event_names, preview_json, preview_text
lazy from lab.advice.assessment.trials.candidate_runs import Gate
lazy from lab.advice.config_parsing.configuration import Configuration
lazy from lab.advice.events.catalogue import CATALOGUE
lazy from lab.apps.background.trial import Application
lazy from lab.batch.suite import Execution


class _WithEvents(click.Command):
    """A command whose help lists the events. They are imported only then, so that other help texts stay fast."""

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Events"):
            formatter.write_dl([(entry.name, entry.help) for entry in CATALOGUE])
        super().format_epilog(ctx, formatter)


def _candidates(sources: tuple[Path, ...], asked: Mapping[str, Any], *, for_run: bool) -> list[Configuration]:
    """Return the clusters that the command names. Raises PlanError, also for an event that none of them has."""
    configurations = read_candidates(
        sources,
        asked["system"],
        asked["version"],
        asked["settings"],
        asked["topic"],
        cluster=asked["cluster"],
        replicas=asked["replicas"],
        mode=asked["mode"],
        zones=asked["zones"],
        simulated=asked["simulated"],
        for_run=for_run,
        has_programs=bool(asked["producer"] or asked["consumers"]),
    )
    only = event_names(asked["only"])
    accepted = event_names(asked["accept"])
    refuse_impossible_events(configurations, only, accepted, is_upgraded=bool(asked["upgrade_to"]))
    return apply_load_options(configurations, asked["rate"], asked["size"], asked["workload"])


def _application(asked: Mapping[str, Any]) -> Application | None:
    """Return the programs that the command names. Raises PlanError."""
    resume_s = None if asked["resume_within"] is None else seconds_of(asked["resume_within"], "--resume-within")
    options = {
        name: asked[name]
        for name in ("acknowledged", "handled", "topic", "key", "restart", "request", "reach", "aliases")
    }
    return parse_application(asked["producer"], asked["consumers"], resume_s=resume_s, **options)


def _prepare(sources: tuple[Path, ...], offline: bool, **asked: Any) -> None:
    """Print what is known without a server, and download what is missing."""
    _application(asked)  # a mistake is refused before any download
    configurations = _candidates(sources, asked, for_run=False)
    has_root = is_machine_root() or click.get_current_context().params.get("sudo") or asked["scheduler"]
    for line in opening_lines(configurations, event_names(asked["only"]), has_root=bool(has_root)):
        click.echo(line, err=True)
    if offline:
        return
    with downloads_allowed():
        try:
            fetch_servers(configurations, asked["upgrade_to"])
        except SetupError:  # a release with the same claims may take the place of the one that the files name
            fetch_servers(_candidates(sources, asked, for_run=True), asked["upgrade_to"])


@click.command(cls=_WithEvents)
@click.argument("sources", nargs=-1, type=click.Path(path_type=Path), metavar="[CANDIDATE]...")
@click.option("--system", help=f"Without a candidate, or if its files do not tell: {names_text()}.")
@click.option("--version", metavar="VERSION,…", help="A release or the path of your own server; or one for each.")
@click.option("--mode", metavar="MODE,…", help="Another topology than the files show; several stand side by side.")
@click.option("--upgrade-to", metavar="VERSION", help="Also try the events upgrade and rollback with this release.")
@click.option(
    "--set",
    "settings",
    multiple=True,
    metavar="KEY=VALUE",
    help="Override a setting; repeatable. CANDIDATE:KEY=VALUE does so in one candidate.",
)
@click.option("--cluster", metavar="NAME,…", help="The cluster or environment, if the files have several.")
@click.option("--replicas", type=int, metavar="N", help="The number of nodes that hold messages; RocketMQ: per group.")
@click.option(
    "--zones", metavar="N|ZONE,…", help="The number of availability zones, or the zone of each broker: a,a,b."
)
@click.option(
    "--topic", metavar="NAME", help="The topic, stream or queue; by default the weakest. That of your programs."
)
@click.option("--rate", type=click.IntRange(10, 100_000), metavar="N", help="Sends a second; by default 20 to 50.")
@click.option("--size", metavar="BYTES", help="The size of a message, such as 2048 or 2KiB; by default 300.")
@click.option("--workload", metavar="NAME", help="Another load than plain messages, such as timers or transactions.")
@click.option("--producer", metavar="COMMAND", help="Also take this program of yours through five of the events.")
@click.option("--consumer", "consumers", multiple=True, metavar="COMMAND", help="And this consumer; repeatable.")
@request_option
@reach_option
@alias_option
@click.option("--acknowledged", metavar="PATTERN", help="Matches the key of an acknowledged message in its output.")
@click.option("--handled", metavar="PATTERN", help="Matches the key of a handled message in the consumers' output.")
@click.option("--key", metavar="PATTERN", help="Matches the key in a message's body, if the message has no key.")
@restart_option
@click.option("--resume-within", metavar="TIME", help="How long a program may stall after a healing, as for `lab try`.")
@click.option("--only", multiple=True, metavar="EVENT,…", help="Only these events; repeatable.")
@click.option("--accept", multiple=True, metavar="EVENT,…", help="These rows, or findings in your code, do not count.")
@click.option("--downtime", metavar="TIME", help="The longest allowed downtime of clients, such as 30s.")
@click.option(
    "--thorough",
    is_flag=True,
    help="Give each event a new cluster and more load, search for the smallest advice, try every event with all of it, "
    "and measure its latency in runs without faults.",
)
@click.option("--no-advice", is_flag=True, help="Try only your settings, and search for no changes.")
@click.option("--no-latency", is_flag=True, help="Do not measure the latency of the advice and of each candidate.")
@simulated_option
@click.option("--dry-run", is_flag=True, help="Print what was read and assumed; start nothing.")
@click.option("--jobs", type=click.IntRange(1), metavar="N", help="Number of parallel runs; by default as many as fit.")
@click.option("--scheduler", metavar="ADDRESS", help="Run on the machines of a Dask cluster.")
@click.option("--fresh", is_flag=True, help="Start over instead of continuing an interrupted call.")
@click.option("--markdown", "as_markdown", is_flag=True, help="Print the result as Markdown.")
@click.option("--json", "as_json", is_flag=True, help="Print the result as JSON.")
@click.option("--verbose", "-v", is_flag=True, help="Also print causes, settings, assumptions and known losses.")
@out_option
@prepared_by(_prepare)
def assess(sources: tuple[Path, ...], out: Path, as_json: bool, as_markdown: bool, **asked: Any) -> None:
    """Say what can lose the messages of your cluster, and what to change.

    A CANDIDATE is a folder or file with settings, Kubernetes manifests or dumps, - for standard input, a compose file
    or a plan; several stand side by side. The events run in parallel.
    The result is a table and one page.

    Exits with 1 if a row with your settings or your programs is invalid or exceeds --downtime; else with 3 if one is
    unknown, at risk or not tried, if an untried topic has a worse forecast, or for an untested error of the audit; else
    with 0. Continues an interrupted call.
    """
    if asked["dry_run"]:
        click.get_current_context().with_resource(tuned_for_short_command())
    if as_json and as_markdown:
        raise PlanError("--json and --markdown exclude each other")
    request = Request(
        only=event_names(asked["only"]),
        gate=Gate(_seconds(asked["downtime"]), event_names(asked["accept"])),
        with_advice=not asked["no_advice"],
        with_latency=not asked["no_latency"],
        execution=Execution(asked["jobs"], asked["scheduler"], asked["fresh"]),
        out=out,
        command=masked_command(lab_command(*sys.argv[1:])),
        upgrade_to=asked["upgrade_to"],
        is_thorough=asked["thorough"],
        application=_application(asked),
    )
    configurations = _candidates(sources, asked, for_run=not asked["dry_run"])
    if asked["dry_run"] and as_json:
        end(ExitCode.VALID, msgspec.json.encode(preview_json(configurations, request)).decode())
    if asked["dry_run"]:
        end(ExitCode.VALID, preview_text(configurations, request))
    if not all(configuration.tables.get("simulated") for configuration in configurations):
        enter_namespace()
    show = LiveTable(verbose=asked["verbose"])
    try:
        with sigterm_as_interrupt():
            assessment = carry_out_assessment(configurations, request, show, show.update)
    finally:
        show.close()
    if as_json:
        end(assessment.exit_code, msgspec.json.encode(assessment.to_json()).decode())
    if as_markdown:
        end(assessment.exit_code, render_markdown(assessment))
    end(assessment.exit_code, render_text(assessment, verbose=asked["verbose"]))


def _seconds(text: str | None) -> float | None:
    try:
        return None if text is None else parse_time("--downtime", text).s
    except ValueError as error:
        raise PlanError(f"--downtime: {error}") from None
