"""For `lab assess`: chooses the settings to try, to find the smallest change with which a failure loses no message.

One run without a loss may be luck. So the search aims at the fewest settings with which the claims promise to survive
the event. A thorough search tries a single setting first, but only after a large loss, whose absence is no luck.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from checkers.declarations.remedy import SPREAD, Remedy, combined, is_of_topology
from checkers.results.reasons import SentenceKind
from checkers.text.formatting import joined, listed
from lab.advice.assessment.advised_changes import Advice
from lab.advice.assessment.cluster_variant import Changes, Variant
from lab.advice.assessment.event_result import INVALID, VALID
from lab.advice.assessment.result import Change
from lab.advice.assessment.trials.outcomes import lost_count, may_hide_loss, needs_advice, removed_by_limit
from lab.advice.assessment.trials.row_reasons import failed_check_clauses, reason_text
from lab.advice.events.claimed_advice import advice_for, all_remedies, fewest_promising, stops_sends, with_service
from lab.advice.events.event import Event
from lab.advice.events.exposures import unavoidable_loss
from lab.advice.events.forecasts import empty_leader_advice
from lab.advice.findings.forecast import Failure, Scope
from lab.errors import PlanError
from lab.stages.results.outcome import Outcome

LARGE_LOSS: Final = 10
MOST_ATTEMPTS: Final = 4
_SIZE_OF_LIMIT: Final = (
    "A limit must allow for your largest backlog, which may be larger and older than that of this run."
)
_KNOWN_LOSS: Final = (
    "This is a known loss of the system, which no known setting avoids. Only --thorough runs it with the advice."
)

Describe = Callable[[str, str], Change]
"""Takes a setting and its new value, and returns them as a change of the user's files."""


@dataclass(frozen=True, slots=True)
class VariantRun:
    """The run of an event on a cluster with some changed settings, and the command that repeats it."""

    changes: Changes
    outcome: Outcome
    command: str

    @property
    def avoids_loss(self) -> bool:
        """Whether the run proves that its settings avoid the loss: it is valid or invalid, no message is or may be
        missing, and the cluster recovered."""
        outcome = self.outcome
        return outcome.verdict in (VALID, INVALID) and not needs_advice(outcome) and not may_hide_loss(outcome)


class AdviceSearch:
    """The search for the settings that prevent the loss in one event. Each *attempt* runs the event with some changes.

    `baseline` is the user's cluster, and `outcome` is its run, which has cost messages.

    `claimed` has the changes of the event's step of the advice, as they follow from the system's claims. Each attempt
    then has these changes, too, so that it serves as the event's run with that step. No single setting is tried then,
    and nothing is tried against a `known_loss`, which no setting avoids.
    """

    def __init__(self, event: Event, baseline: Variant, outcome: Outcome, claimed: Changes | None = None) -> None:
        """Collect the changes of settings that may prevent the loss in `outcome`, the event's run with the user's
        settings.

        They are those that the causes of the loss suggest, all that are known against this event, and the fewest of
        both kinds with which the system guarantees to survive it.
        """
        self.event = event
        self._baseline = baseline
        self._outcome = outcome
        self._claimed = claimed
        self._attempts: list[VariantRun] = []
        self._blamed = self._blamed_changes(outcome)
        self._remedies = {**self._blamed, **all_remedies(baseline, event)}
        self._promising = fewest_promising(baseline, event, self._remedies)
        self._claimed_for_event = self._select_claimed_changes()
        self.known_loss = (
            None if claimed is None else unavoidable_loss(baseline, event.name, outcome.causes, outcome.known_losses)
        )

    def next_variant(self) -> Variant | None:
        """Return the cluster with the next changes to try against the loss. The caller runs the event on that cluster,
        and passes the run to `record`.

        Return None if the search is over: the last attempt lost nothing, or nothing useful is left to try.
        """
        has_succeeded = self._attempts and not needs_advice(self._attempts[-1].outcome)
        if self.known_loss or has_succeeded or len(self._attempts) >= MOST_ATTEMPTS:
            return None
        tried = [attempt.changes for attempt in self._attempts]
        for changes in filter(None, self._changes_to_try()):
            variant = self._build_attempt(changes)
            if variant is None or self._sacrifices_availability(variant):
                continue
            if self._is_worth_its_time(variant) and variant.changes not in tried:
                return variant
        return None

    def _is_worth_its_time(self, variant: Variant) -> bool:
        """Return whether the event should be run on this changed cluster. An event that takes long gets a single
        attempt, and only with changes that make the system promise to survive it."""
        if not self.event.is_long:
            return True
        adds_promise = self.event.is_promised(variant.claims) and not self.event.is_promised(self._baseline.claims)
        return adds_promise and not self._attempts

    def _select_claimed_changes(self) -> dict[str, str]:
        """Return the part of `_claimed` that this event needs: the fewest changes with which the system guarantees to
        survive it, or else those that reduce its risk.

        `_claimed` has the changes that the system's guarantees suggest for a whole group of events, such as all
        failures of one node. The result is empty if it has none for this event.
        """
        if not self._claimed:
            return {}
        advised_event = self.event.after(self._claimed)
        reducing = advice_for(self._baseline, advised_event)
        if advised_event is not self.event:  # it hits fewer nodes once they are spread
            reducing = reducing | SPREAD
        if promising := fewest_promising(self._baseline, self.event, self._claimed):
            return promising
        return reducing if reducing.keys() <= self._claimed.keys() else {}

    def _sacrifices_availability(self, variant: Variant) -> bool:
        """Return whether the event has two failures, and the changed cluster survives it only by stopping its sends
        whenever one node is down. The lab does not advise that."""
        unchanged = self._build_attempt({}) or self._baseline
        return self.event.scope is Scope.TWO and stops_sends(variant.claims) and not stops_sends(unchanged.claims)

    def _build_attempt(self, changes: Changes) -> Variant | None:
        """Return the cluster on which to try these changes against the loss; None if the system refuses them.

        It also gets the changes that are expected to be advised for related events (`_claimed`), if the system accepts
        both together. If the event takes a broker down and sends would then stop, it gets the changes that keep them
        going, too.
        """
        variant = self._variant_or_none({**(self._claimed or {}), **changes}) or self._variant_or_none(changes)
        if variant is not None and Failure.BROKER_DOWN in self.event.failures and stops_sends(variant.claims):
            return self._variant_or_none(with_service(self._baseline, variant.changes))
        return variant

    @property
    def last_changes(self) -> Changes:
        """The changed settings of the last attempt; empty before the first one."""
        return self._attempts[-1].changes if self._attempts else {}

    def record(self, attempt: VariantRun) -> None:
        """Record the run of the cluster that `next_variant` has returned. A later, worse run with the same changes
        replaces the earlier one."""
        others = [earlier for earlier in self._attempts if earlier.changes != attempt.changes]
        self._attempts = [*others, attempt]

    @property
    def changes(self) -> dict[str, str]:
        """The changes of settings that this search adds to the advice: those of its last run, and any others without
        which the system does not guarantee to survive the event. Empty if that run still lost messages or did not take
        place."""
        if not self._attempts:
            return {}
        last = self._attempts[-1]
        if needs_advice(last.outcome) or not last.outcome.ran:
            return {}
        needed_for_promise = {} if self._claimed_for_event else self._promising
        return {**needed_for_promise, **last.changes}

    def advice(self, describe: Describe) -> Advice:
        """Return the advice against the event's loss, as far as the search has come.

        It has the changes of the last run if that lost nothing. Otherwise it has changes that could not be tried, or
        says why there are none. `describe` adds to a setting its place in the user's files.
        """
        if self.known_loss:
            return Advice(text=_KNOWN_LOSS, is_unavoidable=True)
        last = self._attempts[-1] if self._attempts else None
        if last is None or needs_advice(last.outcome):
            return self._untried_advice(describe) or self._advice_without_remedy()
        unrelated = self._changes_for_other_events(last.changes)
        sentences = [self._failed_attempts_text(), *self._caveats(last)]
        if unrelated:
            sentences.append(f"That run also had the rest of the advice: {_changes_phrase(unrelated)}.")
        advice = Advice(
            text=" ".join(filter(None, sentences)),
            is_confirmed=last.avoids_loss,
            report=_report_path(last),
            command=last.command,
        )
        related = {key: value for key, value in last.changes.items() if key not in unrelated}
        return _attach_changes(advice, related, describe)

    def _caveats(self, attempt: VariantRun) -> Iterator[str]:
        """Yield a sentence for each reason not to rely on changed settings, although their run (`attempt`) showed no
        loss."""
        outcome = attempt.outcome
        if not outcome.ran:
            yield f"The lab could not try this change: {outcome.reason}"
        elif not attempt.avoids_loss:
            yield f"The run with this change leaves open whether messages were lost: {outcome.reason}"
        if not self.event.after(attempt.changes).is_promised(self._baseline.changed(attempt.changes).claims):
            yield self._missing_promise_text(attempt.changes)
        if removed_by_limit(self._outcome):
            yield _SIZE_OF_LIMIT
        if attempt.avoids_loss and outcome.verdict == INVALID:
            findings = failed_check_clauses(outcome) or outcome.why[1:2]
            yield f"That run failed another check: {'; '.join(findings)}"

    def _missing_promise_text(self, changes: Changes) -> str:
        """Return a sentence for changes with which the system does not promise to survive the event. It names the
        further settings that the promise needs, if any are known."""
        if further := {key: value for key, value in self._promising.items() if key not in changes}:
            return f"The settings promise this only with {_changes_phrase(further)} as well."
        return "No known setting makes the system promise this, so the change only reduces the risk."

    def _changes_for_other_events(self, changes: Changes) -> Changes:
        """Return those of a run's `changes` that it had only because other events need them, so that this event's
        advice can leave them out. Neither the guarantee for this event nor the causes of its losses call for them."""
        needed = {*(self._claimed_for_event or self._promising or self._blamed or self._remedies)}
        for attempt in self._attempts:
            needed.update(self._blamed_changes(attempt.outcome))
        return {key: value for key, value in changes.items() if key in (self._claimed or {}) and key not in needed}

    def _untried_advice(self, describe: Describe) -> Advice | None:
        """Return advice that the lab could not try, such as an edit of a compose file, another version or a higher
        limit of the topic, or say that the search was interrupted. Return None if none of that applies."""
        needed = self._needed_changes()
        if edits := [key for key in needed if key in self._baseline.claims.edits]:
            what = "more nodes" if any(map(is_of_topology, edits)) else joined(edits)
            text = f"The lab runs your file as it is, so it could not try {what}. Edit it and assess it again."
            return _attach_changes(Advice(text=text), needed, describe)
        if self.next_variant() is not None:
            return Advice(text="The search for a change was interrupted.")
        remedy = self._suggested_remedy(self._outcome)
        if remedy.version or remedy.client:
            text = "The lab tries no other version or client as advice, so assess the cluster again with that change."
            advice = Advice(text=text, version=remedy.version, client=remedy.client)
            return _attach_changes(advice, self._blamed, describe)
        if self._outcome.sentences_of(SentenceKind.ODD_SETTING):
            return Advice(text="The servers run with other settings than they were given. Correct that first.")
        if removed_by_limit(self._attempts[-1].outcome if self._attempts else self._outcome):
            limits = listed([f"`{limit.setting}`" for limit in self._baseline.claims.limits])
            return Advice(text=f"Raise or remove {limits}. {_SIZE_OF_LIMIT} {self._failed_attempts_text()}".strip())
        if self.event.remedy is not None and not self._attempts:
            return Advice(text=f"Raise or remove the limit. {_SIZE_OF_LIMIT}")
        tried = self._baseline.changed(self._attempts[-1].changes) if self._attempts else self._baseline
        if change := empty_leader_advice(self.event, tried.claims):
            text = f"A leader can lead again with an empty disk, so {change}. The lab has not tried that."
            failures = self._failed_attempts_text()
            return Advice(text=f"{failures} {text}".strip(), failures=failures)
        return None

    def _advice_without_remedy(self) -> Advice:
        """Return advice that only says why no setting is recommended: it would stop sends, every attempt has failed, or
        none is known."""
        harm = "loss" if lost_count(self._outcome) else "outage"
        failures = self._failed_attempts_text()
        needed = self._needed_changes()
        variant = self._build_attempt(needed) if needed else None
        if variant is not None and self._sacrifices_availability(variant):
            text = f"{_changes_phrase(needed)} may avoid this {harm}, but sends would stop whenever one node is down."
            return Advice(text=f"{failures} {text}".strip(), failures=failures)
        if self._attempts:
            last = self._attempts[-1]
            text = f"No known setting avoids this {harm}. {failures}"
            if lost_count(last.outcome):  # its cause says why the setting is not enough
                text += f" In that run: {reason_text(last.outcome)}"
            return Advice(
                text=text, is_unavoidable=True, report=_report_path(last), command=last.command, failures=failures
            )
        if self.event.is_promised(self._baseline.claims):
            text = f"The settings already promise to survive this, so the {harm} is a defect of the system."
        elif self._baseline.claims.replicas == 1:
            text = f"No known setting avoids this {harm}: each message is on one node only."
        else:
            text = f"No known setting avoids this {harm}."
        return Advice(text=text, is_unavoidable=True)

    def _needed_changes(self) -> Changes:
        """Return the best changes against the loss that are known without trying any: those with which the system
        guarantees to survive the event, else those that the causes of the loss suggest, else those that reduce the
        risk."""
        return self._promising or self._blamed or advice_for(self._baseline, self.event)

    def _suggested_remedy(self, outcome: Outcome) -> Remedy:
        """Return the changes that should prevent the losses of a run.

        If the event defines such changes, those are returned. Otherwise the changes against each cause of a loss are
        combined, beginning with the cause that has lost the most messages.
        """
        if self.event.remedy is not None:
            return self.event.remedy
        largest_first = sorted(outcome.causes, key=lambda cause: -cause.messages)
        return combined(cause.remedy for cause in largest_first)

    def _blamed_changes(self, outcome: Outcome) -> dict[str, str]:
        """Return the settings that should prevent the losses of a run, without those that the user's cluster already
        has."""
        return self._baseline.lacking(self._suggested_remedy(outcome).changes)

    def _failed_attempts_text(self) -> str:
        """Return a sentence for each attempt that still lost messages or did not recover; empty if none did."""
        sentences = []
        for attempt in self._attempts:
            if needs_advice(attempt.outcome):
                lost = lost_count(attempt.outcome)
                result = f"still lost {lost:,}" if lost else "did not recover"
                sentences.append(f"With {_changes_phrase(attempt.changes)} alone it {result}.")
        return " ".join(sentences)

    def _changes_to_try(self) -> Iterator[Changes]:
        """Yield the sets of changes to try against the loss, the smallest first. The caller skips those already tried.

        Each attempt that loses messages may blame further settings, which are then added to its changes.
        """
        likely = self._promising or self._blamed
        if self._claimed_for_event:
            known_remedies = all_remedies(self._baseline, self.event)
            only_blamed = {key: value for key, value in self._blamed.items() if key not in known_remedies}
            yield only_blamed | self._claimed_for_event
        elif self._claimed is None and lost_count(self._outcome) >= LARGE_LOSS and not any(map(is_of_topology, likely)):
            yield self._most_likely_setting(likely)
        yield likely
        if not self._attempts:  # the system has refused those
            yield advice_for(self._baseline, self.event)
        for attempt in self._attempts:
            yield {**likely, **attempt.changes, **self._blamed_changes(attempt.outcome)}
        if not (self._blamed or self._claimed_for_event) and not self.event.is_promised(self._baseline.claims):
            yield self._remedies

    def _most_likely_setting(self, changes: Changes) -> Changes:
        """Return the one of these changes that is most likely to avoid the loss by itself. That is one which syncs the
        disk, if there is any, since copies alone cannot help then."""
        syncing = self._baseline.lacking((self._baseline.claims.to_sync or Remedy()).settings)
        keys = [key for key in changes if key in syncing] or list(changes)
        return {key: changes[key] for key in keys[:1]}

    def _variant_or_none(self, changes: Changes) -> Variant | None:
        """Return the user's cluster with these changes; None if the system refuses them, or only an edit of the user's
        files can make them."""
        try:
            return self._baseline.changed(changes)
        except PlanError:
            return None


def _attach_changes(advice: Advice, changes: Changes, describe: Describe) -> Advice:
    """Return the advice with these changes, split into settings and topology. `describe` adds to each setting its place
    in the user's files."""
    remedy = Remedy.from_table(changes)
    described = tuple(describe(key, value) for key, value in remedy.settings.items())
    return replace(advice, changes=described, topology=remedy.topology)


def _changes_phrase(changes: Changes) -> str:
    """Return changes of settings and topology as part of a sentence."""
    return listed(Remedy.from_table(changes).phrases())


def _report_path(run: VariantRun) -> Path | None:
    """Return the path of a run's report; None if it has none."""
    return None if run.outcome.report is None else Path(run.outcome.report)
