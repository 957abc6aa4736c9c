"""The search for the smallest change with which an event loses nothing. It chooses what to try, and runs nothing.

One run without a loss may be luck. So the search aims at the fewest settings with which the claims promise to survive
the event. A thorough search tries a single setting first, but only after a large loss, whose absence is no luck.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from checkers.reasons import SentenceKind
from checkers.remedy import SPREAD, Remedy, combined, is_of_topology
from checkers.text.formatting import joined, listed
from lab.assessment.cluster_variant import Changes, Variant
from lab.assessment.result import INVALID, VALID, Advice, Change
from lab.assessment.trials.rows import findings_of, lost_in, may_hide_loss, needs_advice, reason_of, removed_by_limit
from lab.errors import PlanError
from lab.events import Event
from lab.events.claimed_advice import advice_for, all_remedies, fewest_promising, stops_sends, with_service
from lab.events.exposures import unavoidable_loss
from lab.findings.forecast import Failure, Scope
from lab.finished_runs.outcome import Outcome

LARGE_LOSS: Final = 10
MOST_TRIALS: Final = 4
_SIZE_OF_LIMIT: Final = (
    "A limit must allow for your largest backlog, which may be larger and older than that of this run."
)
_KNOWN_LOSS: Final = (
    "This is a known loss of the system, which no known setting avoids. Only --thorough runs it with the advice."
)

Describe = Callable[[str, str], Change]
"""Returns a setting with its new value as a change of the user's files."""


@dataclass(frozen=True, slots=True)
class Trial:
    """The run of an event with changed settings."""

    changes: Changes
    outcome: Outcome
    command: str

    @property
    def avoids_loss(self) -> bool:
        """Whether the run was decided, and no message is missing."""
        outcome = self.outcome
        return outcome.verdict in (VALID, INVALID) and not needs_advice(outcome) and not may_hide_loss(outcome)


class AdviceSearch:
    """The search for one event, which has cost messages in the `users` cluster with this `outcome`.

    With `claimed`, the event's step as it follows from the claims, each trial has these changes, too. It then serves as
    the event's run with that step, and no single setting is tried. Nothing is tried then against a `known_loss`, which
    no setting avoids.
    """

    def __init__(self, event: Event, users: Variant, outcome: Outcome, claimed: Changes | None = None) -> None:
        self._claimed = claimed
        self.event = event
        self._users = users
        self._outcome = outcome
        self._trials: list[Trial] = []
        self._blamed = users.lacking(self._remedy(outcome).changes)
        self._remedies = {**self._blamed, **all_remedies(users, event)}
        self._promising = fewest_promising(users, event, self._remedies)
        self._covered = self._covered_by_claims()
        self.known_loss = (
            None if claimed is None else unavoidable_loss(users, event.name, outcome.causes, outcome.known_losses)
        )

    def next_variant(self) -> Variant | None:
        """Return the cluster to try next; None if the search is over. Pass its run to `note`."""
        has_succeeded = self._trials and not needs_advice(self._trials[-1].outcome)
        if self.known_loss or has_succeeded or len(self._trials) >= MOST_TRIALS:
            return None
        tried = [trial.changes for trial in self._trials]
        variants = filter(None, map(self._with_claimed, filter(None, self._candidates())))
        useful = (one for one in variants if not self._costs_service(one) and self._is_worth_its_time(one))
        return next((one for one in useful if one.changes not in tried), None)

    def _is_worth_its_time(self, variant: Variant) -> bool:
        """Return whether a trial may take place. A long event gets one, with a change that adds its promise."""
        if not self.event.is_long:
            return True
        adds_promise = self.event.is_promised(variant.claims) and not self.event.is_promised(self._users.claims)
        return adds_promise and not self._trials

    def _covered_by_claims(self) -> dict[str, str]:
        """Return the part of `claimed` that is meant for this event."""
        if not self._claimed:
            return {}
        event = self.event.after(self._claimed)
        own = advice_for(self._users, event) | ({} if event is self.event else SPREAD)
        reducing = own if own.keys() <= self._claimed.keys() else {}
        return fewest_promising(self._users, self.event, self._claimed) or reducing

    def _costs_service(self, variant: Variant) -> bool:
        """Return whether a cluster survives two failures only by stopping its sends after one."""
        without = self._with_claimed({}) or self._users
        return self.event.scope is Scope.TWO and stops_sends(variant.claims) and not stops_sends(without.claims)

    def _with_claimed(self, changes: Changes) -> Variant | None:
        variant = self._variant({**(self._claimed or {}), **changes}) or self._variant(changes)
        if variant is not None and Failure.BROKER_DOWN in self.event.failures and stops_sends(variant.claims):
            return self._variant(with_service(self._users, variant.changes))
        return variant

    @property
    def last_changes(self) -> Changes:
        """What the last trial had; empty without one."""
        return self._trials[-1].changes if self._trials else {}

    def note(self, trial: Trial) -> None:
        """Take in the run of the last variant, or a worse run of the same variant."""
        self._trials = [*(each for each in self._trials if each.changes != trial.changes), trial]

    @property
    def changes(self) -> dict[str, str]:
        """What the event's step gets: the last change unless it failed, and what the promise needs."""
        if not self._trials or needs_advice(self._trials[-1].outcome) or not self._trials[-1].outcome.ran:
            return {}
        return {**({} if self._covered else self._promising), **self._trials[-1].changes}

    def advice(self, describe: Describe) -> Advice:
        """Return the result of the search so far."""
        if self.known_loss:
            return Advice(text=_KNOWN_LOSS, is_unavoidable=True)
        last = self._trials[-1] if self._trials else None
        if last is None or needs_advice(last.outcome):
            return self._without_change(describe)
        sentences = [self._failures_text()]
        if not last.outcome.ran:
            sentences.append(f"The lab could not try this change: {last.outcome.reason}")
        elif not last.avoids_loss:
            sentences.append(f"The run with this change leaves open whether messages were lost: {last.outcome.reason}")
        if not self.event.after(last.changes).is_promised(self._users.changed(last.changes).claims):
            sentences.append(self._lacking_promise(last.changes))
        if removed_by_limit(self._outcome):
            sentences.append(_SIZE_OF_LIMIT)
        if last.avoids_loss and last.outcome.verdict == INVALID:
            findings = findings_of(last.outcome) or last.outcome.why[1:2]
            sentences.append(f"That run failed another check: {'; '.join(findings)}")
        if of_others := self._of_other_events(last.changes):
            sentences.append(f"That run also had the rest of the advice: {_listed(of_others)}.")
        own = {key: value for key, value in last.changes.items() if key not in of_others}
        advice = Advice((), " ".join(filter(None, sentences)), last.avoids_loss, False, *_run_of(last))
        return _with_changes(advice, own, describe)

    def _lacking_promise(self, changes: Changes) -> str:
        if further := {key: value for key, value in self._promising.items() if key not in changes}:
            return f"The settings promise this only with {_listed(further)} as well."
        return "No known setting makes the system promise this, so the change only reduces the risk."

    def _of_other_events(self, changes: Changes) -> Changes:
        """Return the settings of a trial that neither the promise of this event nor the causes of its losses need."""
        needed = {*(self._covered or self._promising or self._blamed or self._remedies)}
        for trial in self._trials:
            needed.update(self._users.lacking(self._remedy(trial.outcome).changes))
        return {key: value for key, value in changes.items() if key in (self._claimed or {}) and key not in needed}

    def _without_change(self, describe: Describe) -> Advice:
        needed = self._promising or self._blamed or advice_for(self._users, self.event)
        if edits := [key for key in needed if key in self._users.claims.edits]:
            what = "more nodes" if any(map(is_of_topology, edits)) else joined(edits)
            text = f"The lab runs your file as it is, so it could not try {what}. Edit it and assess it again."
            return _with_changes(Advice(text=text), needed, describe)
        if self.next_variant() is not None:
            return Advice(text="The search for a change was interrupted.")
        if (remedy := self._remedy(self._outcome)).version or remedy.client:
            text = "The lab tries no other version or client as advice, so assess the cluster again with that change."
            return _with_changes(
                Advice(text=text, version=remedy.version, client=remedy.client), self._blamed, describe
            )
        if self._outcome.sentences_of(SentenceKind.ODD_SETTING):
            return Advice(text="The servers run with other settings than they were given. Correct that first.")
        if removed_by_limit(self._trials[-1].outcome if self._trials else self._outcome):
            limits = listed([f"`{limit.setting}`" for limit in self._users.claims.limits])
            return Advice(text=f"Raise or remove {limits}. {_SIZE_OF_LIMIT} {self._failures_text()}".strip())
        if self.event.remedy is not None and not self._trials:
            return Advice(text=f"Raise or remove the limit. {_SIZE_OF_LIMIT}")
        harm = "loss" if lost_in(self._outcome) else "outage"
        if needed and (variant := self._with_claimed(needed)) is not None and self._costs_service(variant):
            text = f"{_listed(needed)} may avoid this {harm}, but sends would stop whenever one node is down."
            return Advice(text=f"{self._failures_text()} {text}".strip(), failures=self._failures_text())
        if self._trials:
            text = f"No known setting avoids this {harm}. {self._failures_text()}"
            if lost_in(last := self._trials[-1].outcome):  # its cause says why the setting is not enough
                text += f" In that run: {reason_of(last)}"
            return Advice((), text, False, True, *_run_of(self._trials[-1]), self._failures_text())
        if self.event.is_promised(self._users.claims):
            text = f"The settings already promise to survive this, so the {harm} is a defect of the system."
        elif self._users.claims.replicas == 1:
            text = f"No known setting avoids this {harm}: each message is on one node only."
        else:
            text = f"No known setting avoids this {harm}."
        return Advice(text=text, is_unavoidable=True)

    def _remedy(self, outcome: Outcome) -> Remedy:
        return _remedy_of_causes(outcome) if self.event.remedy is None else self.event.remedy

    def _failures_text(self) -> str:
        failures = [(trial.changes, lost_in(trial.outcome)) for trial in self._trials if needs_advice(trial.outcome)]
        return " ".join(
            f"With {_listed(changes)} alone it {f'still lost {lost:,}' if lost else 'did not recover'}."
            for changes, lost in failures
        )

    def _candidates(self) -> Iterator[Changes]:
        """Yield the changes to try, the smallest first. Each run that loses messages may blame further settings."""
        goal = self._promising or self._blamed
        if self._covered:
            of_claims = all_remedies(self._users, self.event)
            yield {key: value for key, value in self._blamed.items() if key not in of_claims} | self._covered
        elif self._claimed is None and lost_in(self._outcome) >= LARGE_LOSS and not any(map(is_of_topology, goal)):
            # If the goal needs the disk, copies alone cannot help.
            to_sync = self._users.lacking((self._users.claims.to_sync or Remedy()).settings)
            first = [key for key in goal if key in to_sync] or list(goal)
            yield {key: goal[key] for key in first[:1]}
        yield goal
        if not self._trials:  # the goal was refused
            yield advice_for(self._users, self.event)
        for trial in self._trials:
            yield {**goal, **trial.changes, **self._users.lacking(self._remedy(trial.outcome).changes)}
        if not (self._blamed or self._covered) and not self.event.is_promised(self._users.claims):
            yield self._remedies

    def _variant(self, changes: Changes) -> Variant | None:
        """Return the cluster with these changes; None if the system refuses them, or only an edit can make them."""
        try:
            return self._users.changed(changes)
        except PlanError:
            return None


def _remedy_of_causes(outcome: Outcome) -> Remedy:
    """Return what the run advises, with the settings against the largest loss first."""
    return combined(cause.remedy for cause in sorted(outcome.causes, key=lambda cause: -cause.messages))


def _with_changes(advice: Advice, changes: Changes, describe: Describe) -> Advice:
    remedy = Remedy.from_table(changes)
    described = tuple(describe(key, value) for key, value in remedy.settings.items())
    return replace(advice, changes=described, topology=remedy.topology)


def _listed(changes: Changes) -> str:
    return listed(Remedy.from_table(changes).phrases())


def _run_of(trial: Trial) -> tuple[Path | None, str]:
    return None if trial.outcome.report is None else Path(trial.outcome.report), trial.command
