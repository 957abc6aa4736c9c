"""Says in one sentence what an acknowledgement promised in a run, and what weakened that promise."""

from __future__ import annotations

from checkers.history.columns import History
from checkers.history.meta import Meta


def promise_text(history: History) -> str:
    """Return a sentence that says what an acknowledgement promised in this run, followed by the warnings about it."""
    meta = history.meta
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
    copies = "one copy" if group.copies <= 1 else f"{group.copies} copies"
    if meta.elects(name) == "majority":
        unsynced = "written and not synced: weaker, a majority that loses power may lose it"
        return f"{copies} of {len(group.electors)}, {'synced' if group.is_synced else unsynced}"
    cache = "in the page cache (ASYNC_FLUSH): weaker, a loss of power may take it"
    return f"{copies}, the master's {'on disk (fsync)' if group.is_synced else cache}"


def _warnings(meta: Meta) -> str:
    """Return the text that follows the promise if settings weakened it or flaws were planted, and "" otherwise."""
    alone = [name for name, group in sorted(meta.groups.items()) if group.role == "SYNC_MASTER" and group.copies <= 1]
    text = f" (SYNC_MASTER of {', '.join(alone)} waits for nobody: inSyncReplicas is 1)" if alone else ""
    if meta.weakened:
        text += f". Weakened by {'; by '.join(meta.weakened)}"
    if meta.flaws:
        text += f". Flaws are planted ({', '.join(meta.flaws)}), so this says nothing of a cluster without them"
    return text
