"""For `lab assess`: tests the user's own programs in each failure scenario on a new cluster, as `lab try` does."""

import shlex
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Final

from checkers.text.passwords import masked_command
from lab.advice.assessment.cluster_variant import SEED
from lab.advice.assessment.event_result import VALID, Result, Row
from lab.advice.assessment.program_result import CONSUMER_START, ProgramResult, ProgramRow, Programs
from lab.advice.assessment.result import Candidate
from lab.advice.assessment.trials.candidate_runs import INTERRUPTED, SAMPLE_SEED, CandidateRuns, Gate
from lab.advice.assessment.trials.program_rows import (
    finding_paragraph,
    lacks_only_risk,
    merge_samples,
    program_row,
    weak_acknowledgements,
)
from lab.advice.assessment.trials.samples import samples_wanted
from lab.advice.events.event import Event, Victim
from lab.apps.background.cluster_arguments import with_proxy
from lab.apps.background.trial import Application, TrialResult, checked_trial, try_program
from lab.apps.fault_steps.program_steps import FOR_PROGRAMS, time_limit_of
from lab.apps.fault_steps.target import NotApplicableError
from lab.apps.fault_steps.timers import delayed_steps, phase_delay_s
from lab.errors import PlanError, SetupError
from lab.hosts.privileges.sudo_user import lab_command
from lab.plan.planfile import store_plan, write_short_plan
from lab.show import Silent
from lab.stages.checking.remedied import with_changes

OWN_TOPIC: Final = "Your programs create the topic themselves, so it had their settings, and not those of your files."
NO_CONSUMER: Final = "No program handles messages."


class ProgramRuns:
    """The runs of one candidate with the programs. They go into `folder`, and no later call takes them over, since the
    lab cannot know whether the programs are still the same. Raises PlanError if no event could be tried."""

    def __init__(self, candidate: CandidateRuns, application: Application, folder: Path, gate: Gate) -> None:
        """Select the events of the candidate that the user's programs can take part in."""
        self.name = candidate.name
        self._variant = candidate.baseline
        self._settings = candidate.configuration.inventory.for_programs
        self._application = application
        self._folder = folder
        self._gate = gate
        self._target = replace(candidate.baseline.target, no_consumers="" if application.handled else NO_CONSUMER)
        self._rows: dict[str, ProgramRow] = {}
        self._finished_trials: list[TrialResult] = []
        self.events = [event for event in candidate.events if event.name in FOR_PROGRAMS and self._is_applicable(event)]
        if not self.events:
            raise PlanError(f"{candidate.name}: programs take part in {', '.join(FOR_PROGRAMS)}; none of them is tried")

    def carry_out(self) -> Iterator[tuple[Event, ProgramRow]]:
        """Run the user's programs through each event, and yield the event with its result. Programs that never got to
        work in one run are not started again."""
        for event in self.events:
            if idle := next((trial for trial in self._finished_trials if not trial.has_begun), None):
                row = ProgramRow(ProgramResult.NOT_TRIED, finding_paragraph(idle.findings[0].text))
            else:
                row = self._run_samples(event)
            self._rows[event.name] = row
            yield event, row

    def add_results(self, candidate: Candidate) -> Candidate:
        """Return the assessment of a cluster with the results of the user's programs, as far as their runs have
        come."""
        events = {event.name: event for event in self.events}
        rows = [self._add_result(row, events[row.event]) if row.event in events else row for row in candidate.rows]
        trials = self._finished_trials
        most_skipping = max(trials, key=lambda trial: len(trial.figures.skipped_at_start), default=TrialResult("", ""))
        start_reasons = (
            finding_paragraph(finding.text) for finding in most_skipping.findings if finding.is_about_start
        )
        programs = Programs(
            weak_acknowledgements=tuple(
                dict.fromkeys(text for trial in trials for text in weak_acknowledgements(trial))
            ),
            skipped_at_start=len(most_skipping.figures.skipped_at_start),
            start_reason=next(start_reasons, ""),
            is_start_accepted=CONSUMER_START in self._gate.accepted,
            left_out=tuple(row.event for row in rows if row.programs is None and row.policy.is_applicable),
            notes=(OWN_TOPIC,) if self._application.creates_topic else (),
        )
        return replace(candidate, rows=tuple(rows), programs=programs)

    def _add_result(self, row: Row, event: Event) -> Row:
        """Return `row`, the result of an event with the lab's clients, with the result of the user's programs attached.

        If the programs lost nothing and the cluster's settings guarantee that, their result counts as guaranteed, too.
        It does not if they have created the topic themselves, since the guarantee holds only for the topic of the
        user's files.
        """
        programs = self._rows.get(event.name, ProgramRow(ProgramResult.NOT_TRIED, INTERRUPTED))
        is_promised = row.result is Result.PROMISED and not self._application.creates_topic
        if programs.result is ProgramResult.UNPROMISED and is_promised:
            programs = replace(programs, result=ProgramResult.NO_LOSS)
        return replace(row, programs=replace(programs, is_accepted=self._gate.accepts(event)))

    def _is_applicable(self, event: Event) -> bool:
        """Return whether this cluster can have an event with the user's programs, even if the lab cannot build it."""
        try:
            event.program_steps(self._target)
        except NotApplicableError:
            return False
        except PlanError:  # its row will say that the lab cannot do it
            return True
        return True

    def _run_samples(self, event: Event) -> ProgramRow:
        """Run an event with the user's programs, and return its result.

        One measurement of the downtime may be too few for --downtime. With that option, the event is run again until
        there are enough, or until a run does not pass.
        """
        allowed_s = self._gate.downtime_s
        samples = [self._run_sample(event, 0)]
        while allowed_s is not None and samples[-1].result.gate == VALID:
            longest_s = max(row.longest_down_s for row in samples)
            if len(samples) >= samples_wanted(event, longest_s, allowed_s):
                break
            samples.append(self._run_sample(event, len(samples)))
        return merge_samples(samples)

    def _run_sample(self, event: Event, sample: int) -> ProgramRow:
        """Run an event with the user's programs for one measurement of its downtime, and return the result. `sample`
        counts these measurements from 0.

        Only a run that has put nothing at risk is repeated, so no repetition removes a finding. The stops of a consumer
        wait for a message instead.
        """
        repeats = 0 if event.victim is Victim.CONSUMER else event.repeats
        first_seed = sample * SAMPLE_SEED if sample else SEED
        for seed in range(first_seed, first_seed + 1 + repeats):
            try:
                trial, command = self._run_once(event, seed, sample)
            except (PlanError, SetupError) as error:
                return ProgramRow(ProgramResult.NOT_TRIED, finding_paragraph(str(error)))
            row = replace(program_row(event, trial, self._gate.downtime_s), command=command)
            if row.result is not ProgramResult.UNDECIDED or not lacks_only_risk(event, trial):
                break
        return row

    def _run_once(self, event: Event, seed: int, sample: int) -> tuple[TrialResult, str]:
        """Write the plan of an event, and run the user's programs through it once on a new cluster. Return the result,
        and the command that repeats the run. Raises PlanError and SetupError."""
        steps = event.program_steps(self._target, len(self._application.consumers))
        if event.victim is not Victim.CONSUMER:  # its stops choose their own moments
            steps = delayed_steps(steps, phase_delay_s(self._target, sample))
        tables, source = self._variant.tables_for_programs(event.name, steps)
        tables = with_proxy(with_changes(tables, self._settings) | {"seed": seed})
        if event.victim is Victim.CONSUMER:
            tables["time_limit"] = time_limit_of(steps)
        checked, written = checked_trial(tables, source, self._application)
        file = self._folder / (f"{event.name}-sample-{sample + 1}.toml" if sample else f"{event.name}.toml")
        store_plan(file, write_short_plan(written))
        trial = try_program(checked, self._application, self._folder, Silent(), written)
        self._finished_trials.append(trial)
        self._application = replace(self._application, creates_topic=trial.has_created_topic)
        return trial, masked_command(lab_command("try", "--plan", str(file), *_lab_try_arguments(self._application)))


def _lab_try_arguments(application: Application) -> Iterator[str]:
    """Yield the arguments with which `lab try` takes these programs."""
    options: list[tuple[str, str | None]] = [
        ("--topic", application.topic),
        ("--acknowledged", application.acknowledged),
        ("--request", shlex.join(application.request or ())),
        *(("--reach", str(port)) for port in application.addresses.reached),
        *(("--alias", str(alias)) for alias in application.addresses.aliases),
        ("--handled", application.handled),
        ("--key", application.key),
        ("--resume-within", f"{1000 * application.resume_s:.0f}ms" if application.resume_s else None),
        *(("--consumer", shlex.join(consumer)) for consumer in application.consumers),
    ]
    yield from (word for option, value in options if value for word in (option, value))
    flags = {"--restart": application.restarts, "--no-create-topic": application.creates_topic}
    yield from (flag for flag, is_set in flags.items() if is_set)
    yield from ("--", *application.command)
