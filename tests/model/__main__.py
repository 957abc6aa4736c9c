"""The command behind `make model`: compares the lab's answers with the truth for many seeds, or shows one seed."""

import gc
import time
from collections import Counter
from pathlib import Path

import click

from tests.model.commands import assessment_of, try_of
from tests.model.exemptions import ENOUGH_SOUND_RUNS, MOST_UNKNOWN, allowed_unknown, has_failed, pair_of
from tests.model.logs import logs_of
from tests.model.machine import machine_of
from tests.model.timing import timing_of
from tests.model.trial import trial_of
from tests.model.truth import KEPT

SHOWN_MESSAGES = 40
COMMANDS = {
    "assess": assessment_of,
    "try": try_of,
    "excuses": pair_of,
    "logs": logs_of,
    "timing": timing_of,
    "machine": machine_of,
    "run": trial_of,
}
EVERY = {"assess": 10, "try": 5, "excuses": 3, "logs": 4, "timing": 5, "machine": 7, "run": 1}
"""A seed has the commands by whose numbers it can be divided."""
VERDICTS = ("valid", "invalid", "unknown")


@click.command()
@click.option("--seeds", default=300, type=click.IntRange(1), help="How many seeds are run.")
@click.option("--first", default=0, type=click.IntRange(0), help="The first of them.")
@click.option("--seed", type=click.IntRange(0), help="Show the truth of this seed beside the lab's answer.")
@click.option("--out", default="runs", type=click.Path(path_type=Path), help="Where the run of --seed is kept.")
@click.option("--command", type=click.Choice(list(COMMANDS)), help="Try only this command, and with every seed.")
def main(seeds, first, seed, out, command):
    """Run the model broker, and print each statement of the lab that its record contradicts. Exits with 1 after one."""
    gc.set_threshold(100_000)  # as in the tests
    gc.freeze()
    if seed is not None:
        out.mkdir(parents=True, exist_ok=True)
        wrong = [show(name, seed, out) for name in commands_of(seed, command)]
        raise SystemExit(any(wrong))
    totals = Counter()
    began_s = time.process_time()
    for number in range(first, first + seeds):
        for name in commands_of(number, command):
            trial = COMMANDS[name](number)
            totals.update(trial.counts())
            if name == "excuses" and trial.is_sound and trial.extended.verdict == "unknown":
                click.echo(f"seed {number}, {name}: made unknown: {trial.extended.answer.summary.why[0]}")
            for kind, sentence in dict(reversed(trial.wrong)).items():
                click.echo(f"seed {number}, {name}: {kind}: {sentence}")
    click.echo("\n".join([*lines_of_totals(totals), f"{time.process_time() - began_s:.0f} s of processor time"]))
    raise SystemExit(has_failed(totals))


def commands_of(seed, chosen):
    return [chosen] if chosen else [name for name, every in EVERY.items() if seed % every == 0]


def show(command, seed, out):
    """Print the truth of one seed beside the answer of a command; return the wrong statements."""
    trial = COMMANDS[command](seed, out.absolute())
    lines = list(lines_of_command(command, trial))
    lines.append(f"Wrong statements: {len(trial.wrong)}")
    lines += (f"  {kind}: {sentence}" for kind, sentence in trial.wrong[:SHOWN_MESSAGES])
    lines += [f"`lab report {out / 'latest'}` writes the page of this run."] if command == "run" else []
    click.echo("\n".join([*lines, ""]))
    return trial.wrong


def lines_of_command(command, trial):
    if command == "excuses":
        yield "Before the addition"
        yield from lines_of_trial(trial.baseline)
        yield "With the addition"
        yield from lines_of_trial(trial.extended)
    else:
        yield f"lab {command}"
        yield from lines_of_trial(trial) if command == "run" else trial.lines


def share(part, whole):
    return f"{part:,} of {whole:,} ({part / max(whole, 1):.1%})"


def verdicts(totals, prefix):
    return ", ".join(f"{totals[f'{prefix} {word}']:,} {word}" for word in VERDICTS)


def lines_of_totals(totals):
    if totals["seeds"]:
        yield from lines_of_runs(totals)
    for command in ("assess", "try"):
        if any(totals[f"{command} {word}"] for word in VERDICTS):
            yield f"lab {command}: {verdicts(totals, command)}"
    if any(totals[f"timing {word}"] for word in VERDICTS):
        yield f"latencies and failed sends: {verdicts(totals, 'timing')}"
    if any(totals[f"logs {word}"] for word in VERDICTS):
        yield f"linearizability of logs: {verdicts(totals, 'logs')}"
    if any(totals[f"{kind} {word}"] for kind in ("stalled", "stalled sound") for word in VERDICTS):
        yield f"sound runs on a machine that stalls: {verdicts(totals, 'stalled sound')}"
        yield f"  other runs on it: {verdicts(totals, 'stalled')}"
    if totals["pairs"]:
        yield f"{totals['pairs']:,} runs with an added step or limit"
        yield f"  that must not be valid: {verdicts(totals, 'harmed')}"
        yield f"    of which {totals['no longer sound']:,} were valid before, and have got no fault"
        yield f"  valid because may_remove covers a loss without a fault: {totals['taken for a removal']:,}"
        yield f"  sound: {verdicts(totals, 'sound')}"
        bound = f"{allowed_unknown(totals)}, which is {MOST_UNKNOWN:.0%} of {max(totals['sound'], ENOUGH_SOUND_RUNS):,}"
        yield f"  made unknown: {share(totals['sound unknown'], totals['sound'])}; the bound is {bound}"
    yield f"answers with wrong statements: {totals['with wrong statements']:,}"


def lines_of_runs(totals):
    seeds = totals["seeds"]
    by_faults = totals["lost by faults"]
    by_defects = totals["lost by defects"]
    unexplained = totals["lost by faults without a cause"]
    all_unexplained = unexplained + totals["lost by defects without a cause"]
    return [
        f"{seeds:,} seeds: {totals['valid']:,} valid, {totals['invalid']:,} invalid, {totals['unknown']:,} unknown",
        f"seeds whose advice was followed: {totals['advice followed']:,}",
        f"unknown: {share(totals['unknown'], seeds)}, of which {totals['unknown with a defect']:,} had a defect",
        f"losses without a cause: {share(all_unexplained, by_faults + by_defects)}",
        f"  among those that a fault took: {share(unexplained, by_faults)}; the cause of a defect cannot be known",
    ]


def lines_of_trial(trial):
    truth = trial.truth
    answer = trial.answer
    scenario = trial.truth.scenario
    record = trial.truth.record
    yield f"The scenario of seed {scenario.seed}"
    yield from (f"  {part}" for part in (scenario.shape, scenario.behaviour, scenario.settings, *scenario.defects))
    yield from (f"  {step}" for step in (*scenario.idle, *scenario.steps))
    yield "The truth"
    yield f"  not valid: {'; '.join(reasons)}" if (reasons := truth.why_not_valid()) else "  the run may be valid"
    yield from (f"  {', '.join(answer.fault_ids([hit]))}: {hit}" for hit in record.hits)
    yield from (f"  defect {kind}: {_times(period)}" for kind, period in record.defects.items())
    yield from (f"  partition {n} down: {', '.join(map(_times, down))}" for n, down in record.down.items() if down)
    odd = [message for message, right in truth.outcomes.items() if right != {KEPT} or message.value in answer.lost]
    for message in odd[:SHOWN_MESSAGES]:
        cause, faults = answer.lost.get(message.value, ("", ()))
        said = f"; the lab says lost, {' '.join([cause, *faults])}" if cause else ""
        yield f"  {' or '.join(sorted(truth.outcomes[message]))}: {message}{said}"
    if len(odd) > SHOWN_MESSAGES:
        yield f"  and {len(odd) - SHOWN_MESSAGES} more"
    yield f"The lab's answer: {answer.summary.verdict}"
    yield from (f"  {sentence}" for sentence in answer.summary.why)
    for row in answer.faults:
        figures = [f"{name} {row[name]['rto']}" for name in ("rto", "consumer rto") if row[name]]
        yield f"  {row['id']} {row['title']}: {', '.join(figures)}, lost {(row['rpo'] or {}).get('lost SEND_OK')}"
    if answer.advised_settings:
        yield f"  advice: {answer.advised_settings}"


def _times(period):
    return f"{period.begin_s:.2f}–{period.end_s:.2f} s"


if __name__ == "__main__":
    main()
