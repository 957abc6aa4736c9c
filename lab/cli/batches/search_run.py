"""Carries out `lab search` in simulation, and renders its result."""

import contextlib
import shlex
from collections import Counter
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.declarations.check_names import name_of
from checkers.results.result_warnings import SharedWarning, shared_warnings
from checkers.text.escaping import clipped, visible_line
from lab.batch.admission import simulations_at_once
from lab.batch.attempts import digest_with_files, plan_digest, short_digest
from lab.batch.portable_plans import store_portable
from lab.batch.process import run_once
from lab.batch.result_file import ResultFile
from lab.batch.seed_search import CRASHED, FAILURES, SeedSearch, SimulatedResult, render_counts
from lab.batch.simulated_runs import executor_without_files, with_listed_faults
from lab.batch.smaller_plans import render_faults, render_size
from lab.cli.options.plan_with_options import tables_of
from lab.errors import ExitCode, PlanError, deferred_write_error
from lab.plan.duration import Duration
from lab.plan.mistakes import OPTIONS, ParsedToml
from lab.plan.other_system import with_default_release
from lab.plan.plan import MAX_TIME_LIMIT, PLAN_NAME, ClusterTable, Plan
from lab.plan.planfile import stands_for_default_plan
from lab.recording.rundir import SEARCH
from lab.show import progress_display
from lab.stages.checking.checked_plan import plan_of_tables
from lab.stages.checking.options import RunOptions, apply_options, default_tables
from lab.stages.checking.reachable_gates import refuse_unreachable_gates
from lab.stages.results.expectation import worst_verdict_code
from lab.stages.results.outcome import NOT_RUN
from lab.systems.rocketmq.built_in.variations import variant
from nodes.compiled import digest

DRAWS: Final = 30
"""How often the values of a variant are drawn before the search gives up on a plan that they contradict."""
REAL_RECOVERY: Final = Duration.seconds(10)
"""Added to the load of the try in the real lab, where nodes need longer to come back after the last fault."""
LISTED: Final = 10
REASON_CHARS: Final = 300


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchOptions:
    """The options of `lab search` that do not change the plan."""

    seeds: int
    within: Duration | None = None
    first: int = 1
    jobs: int | None = None
    keep_going: bool = False
    as_written: bool = False
    shrink: bool = True
    real: bool = True
    fresh: bool = False


@dataclass(frozen=True, slots=True)
class FailedSeed:
    """A seed that was not valid, with the command that repeats its run exactly."""

    seed: int
    verdict: str
    checks: tuple[str, ...]
    reason: str
    repeat: str


@dataclass(frozen=True, slots=True)
class RealTry:
    """What the real lab made of a failure; `shows` is None if it could not tell."""

    shows: bool | None
    text: str
    report: str | None = None


@dataclass(slots=True)
class SearchResult:
    """The result of a search; `smallest` and `real` are about the first invalid seed."""

    verdicts: Counter[str] = field(default_factory=Counter)
    seeds_an_hour: int = 0
    findings: list[FailedSeed] = field(default_factory=list)
    smallest: FailedSeed | None = None
    real: RealTry | None = None
    typed_remarks: tuple[SharedWarning, ...] = ()

    @property
    def exit_code(self) -> ExitCode:
        """That of the worst seed."""
        return worst_verdict_code(NOT_RUN if verdict == CRASHED else verdict for verdict in self.verdicts)


def tables_to_search(path: Path | None, overrides: RunOptions) -> tuple[dict[str, Any], ParsedToml]:
    """Return the tables of a plan with the options laid over them. Raises PlanError.

    Without a plan they have the default cluster of `lab run`, and leave faults and times to the search.
    """
    if path is not None and stands_for_default_plan(path) and overrides.system is None:
        overrides = replace(overrides, system=str(path))
        path = None
    if path is not None:
        return tables_of(path, overrides)
    name = Path(overrides.system or ClusterTable().system).stem
    tables = {"name": name if PLAN_NAME.fullmatch(name) else "system"}
    tables |= {key: value for key, value in default_tables(overrides).items() if key in ("name", "cluster")}
    return apply_options(with_default_release(tables, overrides.system), overrides), ParsedToml(OPTIONS)


def run_search(path: Path, overrides: RunOptions, options: SearchOptions, out: Path) -> SearchResult:
    """Search the seeds of the plan in a file, or of a shipped one. Raises PlanError, SetupError."""
    tables, source = tables_of(path, overrides)
    tables.pop("seed", None)
    base = plan_of_tables(tables, source)
    written = sorted(base.written.paths)  # the search draws the other keys
    asked = short_digest(f"{plan_digest(base)} {options.as_written} {written}")
    folder = out / SEARCH / f"{base.name}-{asked}"
    show = progress_display()
    result = SearchResult()

    def accepted(drawn: dict[str, Any]) -> Plan:
        plan = plan_of_tables(drawn, source)
        refuse_unreachable_gates(plan)
        return plan

    def plan_of(seed: int) -> Plan:
        if options.as_written:
            return accepted({**tables, "seed": seed})
        for attempt in range(DRAWS - 1):
            with contextlib.suppress(PlanError):
                return accepted(variant(tables, base, seed, attempt))
        return accepted(variant(tables, base, seed, DRAWS))

    def finding(plan: Plan, trial: SimulatedResult, name: str, reason: str) -> FailedSeed:
        file = folder / f"{name}.toml"
        with deferred_write_error():
            store_portable(file, plan)
        checks = tuple(map(name_of, trial.checks))
        return FailedSeed(plan.seed or 0, trial.verdict, checks, reason, shlex.join(["lab", "run", str(file)]))

    def found(plan: Plan, trial: SimulatedResult) -> None:
        result.findings.append(finding(plan, trial, f"seed-{trial.seed}", trial.reason))
        show.line(_render_finding(result.findings[-1]))

    batch = {"nodes": digest(), "first": options.first, "plan": digest_with_files(base)}
    try:
        with (
            ResultFile(folder / "results.jsonl", batch, SimulatedResult, show, fresh=options.fresh) as results,
            executor_without_files(options.jobs or simulations_at_once()) as executor,
        ):
            if results.results:
                show.line(f"continuing an earlier search after {len(results.results):,} runs (--fresh starts over)")
            search = SeedSearch(results, executor, show)
            seeds = range(options.first, options.first + options.seeds)
            try:
                trials = search.search(seeds, plan_of, found, go_on=options.keep_going, within=options.within)
            finally:
                result.verdicts.update(trial.verdict for trial in search.tried)
                result.typed_remarks = shared_warnings((f"seed {trial.seed}", trial.remarks) for trial in search.tried)
                result.seeds_an_hour = search.seeds_an_hour
            if (failure := next((trial for trial in trials if trial.verdict == "invalid"), None)) is not None:
                plan = plan_of(failure.seed)
                if options.shrink:
                    show.line(f"shrinking seed {failure.seed}: {render_size(plan)}")
                    plan = search.shrink(plan, failure, base)
                    size = f"{render_faults(with_listed_faults(plan))}; {render_size(plan)}"
                    result.smallest = finding(plan, failure, f"seed-{failure.seed}-smallest", size)
                if options.real:
                    show.line("trying it in the real lab")
                    result.real = _try_in_real_lab(plan, failure, out)
            results.finish()
    except KeyboardInterrupt:
        show.line("interrupted; the same command continues from here")
        if not result.verdicts["invalid"]:  # a proven violation is reported all the same
            raise
    finally:
        show.close()
    return result


def _try_in_real_lab(plan: Plan, failure: SimulatedResult, out: Path) -> RealTry:
    plan = with_listed_faults(plan)  # the faults keep their times in the longer run
    longer = min(Duration(plan.time_limit.ns + REAL_RECOVERY.ns), MAX_TIME_LIMIT)
    outcome = run_once(msgspec.structs.replace(plan, simulated=False, time_limit=longer), out)
    if not outcome.ran:
        return RealTry(None, f"not tried: {outcome.reason}")
    if any(outcome.check(code).word == "invalid" for code in failure.checks):
        return RealTry(True, f"it fails there, too: {outcome.reason}", outcome.report)
    if outcome.verdict == "valid":
        return RealTry(False, "it did not show in one run, whose timing differs", outcome.report)
    return RealTry(None, f"undecided, one run was {outcome.verdict}: {' '.join(outcome.why[:2])}", outcome.report)


def _render_finding(finding: FailedSeed) -> str:
    checks = (
        f" ({'check' if len(finding.checks) == 1 else 'checks'} {', '.join(finding.checks)})" if finding.checks else ""
    )
    reason = finding.reason.rpartition("\n")[2]
    return visible_line(f"seed {finding.seed}: {finding.verdict}{checks}: {clipped(reason, REASON_CHARS)}")


def render_text(result: SearchResult) -> str:
    """Render the result for the terminal: the counts, the worst seeds, and the smallest plan."""
    count = result.verdicts.total()
    rate = f", {result.seeds_an_hour:,} an hour" if result.seeds_an_hour else ""
    lines = [f"{render_counts(result.verdicts)} of {count:,} simulated seed{'s' * (count != 1)}{rate}"]
    lines += [visible_line(warning.render()) for warning in result.typed_remarks]
    findings = sorted(result.findings, key=lambda finding: finding.verdict not in FAILURES)
    for finding in findings[:LISTED]:
        lines += ["", _render_finding(finding), f"  {finding.repeat}"]
    if len(findings) > LISTED:
        lines += ["", f"{len(findings) - LISTED:,} more have their plans in the same folder"]
    if result.smallest is not None:
        lines += ["", visible_line(f"smallest plan: {result.smallest.reason}"), f"  {result.smallest.repeat}"]
    if result.real is not None:
        lines += ["", visible_line(f"real lab: {clipped(result.real.text, REASON_CHARS)}")]
        lines += [f"  {result.real.report}"] if result.real.report else []
    return "\n".join(lines)


def render_json(result: SearchResult) -> str:
    """Render the result as one JSON object."""
    return msgspec.json.encode({"simulated": True, **msgspec.to_builtins(result)}).decode()
