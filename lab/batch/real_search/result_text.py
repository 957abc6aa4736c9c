"""Puts the result of `lab search` on real servers into sentences, and renders it for the terminal."""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from checkers.facts.faults.crashes import Missing
from checkers.facts.faults.restarts import FAILED_START
from checkers.text.escaping import clipped, visible_line
from checkers.text.formatting import joined, many
from lab.batch.real_search.coverage_text import coverage_rows
from lab.batch.real_search.examined_run import WHOLE_TOPIC, Category, FaultEvent
from lab.batch.real_search.file_coverage import FileCoverage
from lab.batch.real_search.result import Doubt, FailureGroup, RealSearchResult, Subject, Tried
from lab.hosts.privileges.sudo_user import lab_command
from lab.plan.schedules.tolerated_faults import Envelope, Reach
from lab.stages.results.known_defects import category_noun_of

SHOWN_SEEDS: Final = 8
SHOWN_COMBINATIONS: Final = 8
SHOWN_REASONS: Final = 4
POSIX_STATE: Final = ", in a crash state that only POSIX allows"


def render_span(seconds: float) -> str:
    """Render a length of time as `42 s` or `3 min 5 s`."""
    minutes, rest = divmod(round(seconds), 60)
    return " ".join(filter(None, (f"{minutes} min" if minutes else "", f"{rest} s" if rest or not minutes else "")))


def render_subject(subject: Subject) -> str:
    """Render the system with its size and the settings that the plan changes."""
    settings = (f"{key}={value}" for key, value in subject.settings.items())
    return f"{subject.system} ({', '.join((many(subject.nodes, 'node'), *settings))})"


def render_headline(result: RealSearchResult) -> str:
    """Render the result in one sentence."""
    stalls = [many(len(result.stalls), "stall")] if result.stalls else []
    found = " and ".join([many(len(result.findings), "finding"), *stalls]) if result.findings else "no finding"
    if stalls and not result.findings:
        found = f"{stalls[0]} and no other finding"
    runs = f"{many(result.tried.runs, 'run')} of {render_subject(result.subject)}"
    return f"{found} in {runs}, {render_span(result.elapsed_s)}{render_spared(result.subject)}"


def render_spared(subject: Subject) -> str:
    """Render what the faults spare as the end of a sentence; empty if they spare neither the leader nor the power."""
    return f"; {subject.spared}" if subject.spared else ""


def spared_by(envelope: Envelope) -> str:
    """Return a clause that says whether the faults of an envelope spare the leader, and the power."""
    reach = envelope.reach
    hit_leader = {kind for kind, nodes in reach.items() if nodes in (Reach.ANY, Reach.ONE)}
    leader = "" if "kill" in hit_leader else "no leader is killed" if hit_leader else "no fault hits a leader"
    power = {
        None: "no power is cut",
        Reach.FOLLOWER: "only one follower loses power",
        Reach.ONE: "only one node loses power",
        Reach.ANY: "",
    }[reach.get("power")]
    return ", and ".join(filter(None, (leader, power)))


def render_caveats(result: RealSearchResult) -> Iterator[str]:
    """Yield the sentences that limit what the headline says."""
    yield from result.subject.no_failover
    if result.ending:
        yield result.ending
    sends_messages = result.subject.sends_messages
    if not result.findings and not result.has_enough_verdicts:
        question = "lost messages" if sends_messages else "linearizability"
        yield f"Too few runs reached a verdict, so this search says nothing about {question}."
    elif not result.findings and (seeds := [f"seed {seed}" for seed in result.tried.suspect_seeds]):
        yield f"The search does not pass: {joined(seeds, 5)} ended as unknown with signs of a loss or of no recovery."
    elif not result.findings:
        harm = "lose messages" if sends_messages else "violate the model"
        yield f"These runs are a sample: other seeds, faults or settings may still {harm}."


CRASH_DAMAGES: Final = {
    FAILED_START: "a node does not start again",
    Missing.TOPIC.value: "a node loses its topic",
    Missing.GROUP.value: "a consumer group vanishes",
}


def render_title(finding: FailureGroup) -> str:
    """Render what went wrong after which faults, as the title of a bug report."""
    what = {
        Category.LOSS: "all messages are lost with their topic or stream"
        if finding.anomaly == WHOLE_TOPIC
        else "acknowledged messages are lost",
        Category.CRASH_DAMAGE: CRASH_DAMAGES.get(finding.anomaly, finding.anomaly),
        Category.VIOLATION: f"the check {finding.check} fails ({finding.anomaly or 'violation'})",
        Category.STALL: "the cluster does not recover"
        if finding.anomaly == "never-recovered"
        else "the cluster does not serve in time",
    }[finding.category]
    ids = finding.known_losses
    known = f": known {category_noun_of(ids)} {', '.join(ids)}" if ids else ""
    if not finding.fault_kinds:
        return f"{what} without any fault{known}"
    state = POSIX_STATE if finding.only_by_posix else ""
    return f"{what} after {many(finding.faults, 'fault')} ({', '.join(finding.fault_kinds)}){state}{known}"


def render_rate(finding: FailureGroup) -> str:
    """Render how often the finding's plan failed, and from what it was shrunk."""
    shrunk = f", shrunk from {finding.faults_at_first}" if finding.faults < finding.faults_at_first else ""
    shrunk += "; fewer may be enough" if finding.faults > 1 and not finding.is_smallest else ""
    plan = f"The plan ({many(finding.faults, 'fault')}{shrunk})"
    if not finding.repeated:
        return f"{plan} was not repeated."
    rate = f"{plan} failed in {finding.failed} of {many(finding.repeated, 'run')}"
    if finding.failed:
        return f"{rate}."
    if finding.counts:
        return f"{rate}: the failure depends on timing, and the run that found it is the evidence."
    return f"{rate}, so a busy machine may have caused the stall; it does not count as a finding."


def render_expected(finding: FailureGroup) -> str:
    """Render what should have happened."""
    expected = {
        Category.LOSS: "Every acknowledged message can be read after these faults.",
        Category.CRASH_DAMAGE: "A crashed node starts again, with its topics and consumer groups.",
        Category.VIOLATION: f"The check {finding.check} holds after these faults.",
        Category.STALL: "The cluster serves whenever enough of its nodes run and reach each other.",
    }[finding.category]
    return f"{expected} Promised: {finding.promise}."


def render_names(finding: FailureGroup) -> str:
    """Render how the names of nodes in the finding's plan are meant; empty if they are meant as they stand."""
    if not finding.first_leader:
        return ""
    return (
        f"In the plan, {finding.first_leader} is the node that leads when the load begins. If another one leads, the "
        "two swap names, as they may have done in the run above."
    )


def render_origin(finding: FailureGroup) -> str:
    """Render when and with which seeds the search met the finding."""
    return f"Found after {render_span(finding.found_after_s)}, with {render_seeds(finding.seeds)}."


def render_added_settings(finding: FailureGroup) -> str:
    """Render the settings in which the finding's cluster differs from the user's; empty if there are none."""
    settings = ", ".join(f"{key}={value}" for key, value in finding.added_settings.items())
    return f"The search changed these settings: {settings}." if settings else ""


def render_accepted(finding: FailureGroup) -> str:
    """Render in which runs an accepted defect came."""
    return f"{', '.join(finding.known_losses)} in {many(len(finding.seeds), 'run')} ({render_seeds(finding.seeds)})"


def render_seeds(seeds: Sequence[int]) -> str:
    """Render `seed 3` or `seeds 3, 8`; of many seeds only the first ones."""
    more = f" and {len(seeds) - SHOWN_SEEDS} more" if len(seeds) > SHOWN_SEEDS else ""
    return f"seed{'s' * (len(seeds) != 1)} {', '.join(map(str, seeds[:SHOWN_SEEDS]))}{more}"


def render_times(fault: FaultEvent) -> str:
    """Render from when to when a fault lasted."""
    begin, end = (next(iter(times or ()), None) for times in (fault.begin, fault.end))
    return "" if begin is None else f"{begin:.1f} s" if end is None else f"{begin:.1f}–{end:.1f} s"


def render_doubt(doubt: Doubt) -> str:
    """Render one reason for runs without a verdict."""
    return f"{doubt.reason} in {many(len(doubt.seeds), 'run')} ({render_seeds(doubt.seeds)}): {doubt.example}"


def tried_rows(tried: Tried) -> list[tuple[str, str]]:
    """Return what was tried, as labels with their text."""
    repetitions = f"; {tried.repetitions:,} more repeated and shrank what was found" if tried.repetitions else ""
    by_kind = f" ({_counted(tried.proven_by_kind)})" if tried.proven_by_kind else ""
    rate = f"{tried.proven_a_minute} a minute for each cluster, start and drain included"
    combinations = [f"{kinds} ({count})" for kinds, count in tried.runs_by_kinds.items()]
    operations = [f"{name} in {many(count, 'run')}" for name, count in tried.operations.items()]
    more = len(combinations) - SHOWN_COMBINATIONS
    last_new = f"; the last new one came in run {tried.last_new_log_line}" if tried.log_line_kinds else ""
    load_row = ("messages", f"{tried.acknowledged:,} acknowledged")
    if tried.successful_calls is not None:
        load_row = ("calls", f"{tried.successful_calls:,} successful")
    return [
        ("runs", f"{_counted(tried.verdicts) or 'none'}{repetitions}"),
        load_row,
        ("faults", f"{tried.proven_faults:,} proven{by_kind}: {rate}"),
        ("operations", ", ".join(operations) or "none"),
        *(("moments", line) for line in _coverage_lines(tried.file_operations)),
        ("skipped", f"{many(tried.skipped_faults, 'fault')} that found no target, or whose moment never came"),
        *_repair_rows(tried.repaired_seeds),
        ("in one run", ", ".join([*combinations[:SHOWN_COMBINATIONS], *[f"{more} more"] * (more > 0)]) or "no fault"),
        ("log lines", f"{many(tried.log_line_kinds, 'kind')}{last_new}"),
    ]


def _repair_rows(seeds: Sequence[int]) -> Iterator[tuple[str, str]]:
    if seeds:
        runs = f"{many(len(seeds), 'run')} ({render_seeds(seeds)})"
        yield "repairs", f"a node refused to start, and the lab ran the vendor's repair, in {runs}"


def _coverage_lines(coverage: FileCoverage) -> Iterator[str]:
    """Yield at how many kinds of file operation nodes have crashed, and the others; nothing if none was seen."""
    hit = len(coverage.crashed_at)
    unjudged = len(coverage.without_verdict)
    untried = coverage.untried
    if seen := hit + unjudged + len(untried):
        yield f"crashed at {hit} of {many(seen, 'kind')} of file operation"
    if unjudged:
        yield f"and at {unjudged} more in runs without a verdict, which do not count"
    if untried:
        yield f"not at {many(len(untried), 'kind')}, such as {untried[0]}; --json lists them"


def _counted(counts: Mapping[str, int]) -> str:
    return ", ".join(f"{count:,} {word}" for word, count in counts.items())


def render_text(result: RealSearchResult) -> str:
    """Render the result for the terminal: findings, stalls, remarks, what was tried, figures and assumptions."""
    lines = [render_headline(result), *render_caveats(result)]
    for finding in (*result.findings, *result.stalls):
        lines += [
            "",
            f"{finding.category}: {render_title(finding)}",
            *(f"  {clipped(sentence)}" for sentence in finding.why[:SHOWN_REASONS]),
            f"  {render_origin(finding)} {render_rate(finding)}",
            *([f"  {render_added_settings(finding)}"] if finding.added_settings else []),
            f"  repeat it:       {shlex.join(lab_command('run', finding.plan))}",
            f"  for the tracker: {finding.markdown}",
            *([f"  a failed run:    {finding.report}"] if finding.report else []),
        ]
    if result.typed_remarks:
        lines += ["", *(remark.render() for remark in result.typed_remarks)]
    rows = [
        *(("accepted", render_accepted(finding)) for finding in result.accepted),
        *tried_rows(result.tried),
        *(("no verdict", render_doubt(doubt)) for doubt in result.tried.doubts),
        *(("assumed", text) for text in result.subject.assumptions if text not in result.subject.inapplicable),
        ("page", result.page),
    ]
    return "\n".join(map(visible_line, [*lines, "", *_labelled([*coverage_rows(result)]), "", *_labelled(rows)]))


def _labelled(rows: Sequence[tuple[str, str]]) -> Iterator[str]:
    """Yield a line for each row. Of consecutive rows with one label, only the first shows it."""
    for number, (label, text) in enumerate(rows):
        shown = "" if number and rows[number - 1][0] == label else f"{label}:"
        yield f"{shown:12}{text}"
