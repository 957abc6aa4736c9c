"""Says what an acknowledgement guaranteed with a run's settings, and what weakened that during the run."""

import shlex

from checkers.facts.causes.weaker_promises import weaker_promises
from checkers.facts.facts import Facts
from checkers.facts.faults.changed_settings import changed_settings
from checkers.facts.faults.fault_effects import Effect
from checkers.history.columns import History
from checkers.history.meta import Meta
from checkers.text.formatting import joined


def weakest_promise_text(facts: Facts) -> str:
    """Return the weakest promise that was in force. If a step weakened it, the text says since when, how to avoid
    that, and what held before."""
    if not facts.history.meta.traits.sends_messages:
        return promise_text(facts.history)
    promise = _promise_with_fewest_copies(facts)
    change = next((change for change in changed_settings(facts.history) if change.dropped), None)
    if change is None:
        return promise
    return f"From {change.time / 1e9:.1f} s on (step {change.fault}), {change.clause}. By the plan: {promise}"


def _promise_with_fewest_copies(facts: Facts) -> str:
    """Return the weakest promise with the plan's settings, given the promotions and removals of members."""
    meta = facts.history.meta
    weaker = weaker_promises(facts)
    if not weaker:
        return promise_text(facts.history)
    weakest = weaker[0]
    answer = meta.words.an_acknowledgement
    if len(meta.groups) > 1:
        answer += f" from {joined([one.group for one in weaker if one.copies == weakest.copies])}"
    step = next((fault for fault in facts.faults if fault.id == weakest.fault), None)
    cause = f" ({step.phrase})" if step else ""
    copies = "one copy" if weakest.copies == 1 else f"{weakest.copies} copies"
    sentences = [f"From {weakest.since_s:.1f} s on{cause}, {answer} means only {copies}"]
    remedy = meta.claims.to_copy_after_promotion
    if step and step.has(Effect.PROMOTES) and remedy:
        sentences.append(f"To avoid that, add {shlex.join(remedy.arguments())}")
    sentences.append(f"Until then: {promise_text(facts.history)}")
    return ". ".join(sentences)


def promise_text(history: History) -> str:
    """Return what an acknowledgement promised with the run's settings, followed by the warnings about it."""
    meta = history.meta
    if meta.traits.model is not None:
        return f"the operations on each key fit the model {meta.traits.model.name}{_warnings(meta)}"
    return (meta.promise or _promise_of_all_groups(meta)) + _warnings(meta)


def _promise_of_all_groups(meta: Meta) -> str:
    """Return RocketMQ's promise for a run that recorded no sentence. Groups with the same promise share a clause."""
    groups_by_promise: dict[str, list[str]] = {}
    for name in sorted(meta.groups):
        groups_by_promise.setdefault(f"SEND_OK means {_promise_of_group(meta, name)}", []).append(name)
    if len(groups_by_promise) == 1:
        return next(iter(groups_by_promise))
    clauses = [f"{', '.join(names)}: {promise}" for promise, names in groups_by_promise.items()]
    return "; ".join(clauses) or "only SEND_OK is a promise"


def _promise_of_group(meta: Meta, name: str) -> str:
    """Return how many copies a group has of an acknowledged message, and whether they are on disk."""
    group = meta.groups[name]
    has_majority = meta.elects(name) == "majority"
    if group.copies <= 1:
        holders = "one broker has"
    elif has_majority:
        holders = f"{group.copies} of {len(group.electors)} brokers have"
    else:
        holders = f"{group.copies} brokers have"
    if not group.is_synced:
        return f"that {holders} the message in memory. A power cut can lose it (ASYNC_FLUSH)"
    if has_majority or group.copies <= 1:
        return f"that {holders} the message on disk (fsync)"
    return f"that {holders} the message, and the master has it on disk (fsync)"


def _warnings(meta: Meta) -> str:
    """Return the text that follows the promise if settings weakened it or flaws were planted, and "" otherwise."""
    alone = [name for name, group in sorted(meta.groups.items()) if group.role == "SYNC_MASTER" and group.copies <= 1]
    text = f". The SYNC_MASTER of {', '.join(alone)} waits for nobody: inSyncReplicas is 1" if alone else ""
    if meta.weakened:
        text += f". Weakened by {'; by '.join(meta.weakened)}"
    if meta.flaws:
        text += f". Flaws are planted ({', '.join(meta.flaws)}), so this says nothing of a cluster without them"
    return text
