"""Finds the "did you mean" suggestion for an unknown word in a test plan or a fault. Pure.

A synonym, such as ``kill`` for ``crash``, comes before a similar spelling. A destructive fault is suggested only for a
near miss of its own name, so that a guess does no more harm than what was asked.
"""

import difflib
import unicodedata
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

MIN_SIMILARITY: Final = 0.6
MIN_DESTRUCTIVE_SIMILARITY: Final = 0.85  # destory, remvoe; not: stop, move

Synonyms = Mapping[str, Sequence[str]]
"""What others say, and our words for it: the first that is possible is meant."""

SYNONYMS: Final[Synonyms] = {
    **dict.fromkeys(
        ("restart", "crash", "reboot", "bounce", "die", "terminate", "shutdown", "sigkill", "kill9"), ("kill",)
    ),
    **dict.fromkeys(("rolling-restart", "rollout", "upgrade", "downgrade", "rollback"), ("roll",)),
    **dict.fromkeys(("stop", "freeze", "hang", "suspend", "stall", "sleep", "sigstop", "gc"), ("pause",)),
    **dict.fromkeys(("cut", "split", "netsplit", "isolate", "network"), ("partition",)),
    **dict.fromkeys(("silence", "drop", "firewall"), ("blackhole",)),
    **dict.fromkeys(("slow", "latency", "lag", "netem", "lossy", "flaky", "throttle", "bandwidth"), ("line",)),
    **dict.fromkeys(("delay", "jitter", "loss", "duplicate", "reorder", "rate"), ("line",)),
    **dict.fromkeys(("powerloss", "power-loss", "power-cut", "poweroff", "outage", "blackout"), ("power",)),
    **dict.fromkeys(("eio", "io", "io-error", "fsync", "enospc", "disk-full", "diskfull", "storage"), ("disk",)),
    **dict.fromkeys(("bitrot", "bit-rot", "bitflip", "bit-flip", "damage"), ("corrupt",)),
    **dict.fromkeys(("time", "ntp", "date", "skew", "drift"), ("clock",)),
    **dict.fromkeys(("cpu", "memory", "oom", "limit", "hungry"), ("starve",)),
    **dict.fromkeys(("pull", "cable", "nic", "bond"), ("unplug",)),
    **dict.fromkeys(("wipe", "erase", "format"), ("destroy",)),
    **dict.fromkeys(("failover", "switchover", "handover", "stepdown"), ("transfer", "promote")),
    **dict.fromkeys(("join", "grow", "scale"), ("add",)),
    **dict.fromkeys(("leave", "evict", "shrink", "decommission"), ("remove",)),
    **dict.fromkeys(("primary", "writer", "main"), ("master",)),
    **dict.fromkeys(("secondary", "replica", "backup", "standby"), ("slave",)),
    **dict.fromkeys(("any", "random", "some", "node"), ("one",)),
    **dict.fromkeys(("every", "everyone", "everything"), ("all",)),
    **dict.fromkeys(("nameserver", "name-server", "namesvr", "nameserv"), ("namesrv",)),
    **dict.fromkeys(("sender", "publisher"), ("producer",)),
    **dict.fromkeys(("receiver", "subscriber"), ("consumer",)),
    **dict.fromkeys(("winner", "candidate"), ("elected",)),
}
"""Other tools' words for faults and targets, with the words that plans use here."""


def suggestion(
    word: str,
    known: Iterable[str],
    synonyms: Synonyms = SYNONYMS,
    grave: Collection[str] = (),
) -> str | None:
    """Return the known word that the user probably meant: a synonym, or else a similar spelling; None if neither.

    `grave` has the destructive words, such as ``destroy``, which need a closer spelling.
    """
    names = sorted(known)
    return synonym(word, names, synonyms) or similar(word, names, grave)


def synonym(word: str, known: Iterable[str], synonyms: Synonyms = SYNONYMS) -> str | None:
    """Return the known word that means the same as `word`, or None: ``crash`` gives ``kill``, and the plural
    ``replicas`` gives ``slaves``."""
    normalized = _normalized(word)
    singular = f"{normalized[:-3]}y" if normalized.endswith("ies") else normalized.removesuffix("s")
    candidates = list(synonyms.get(normalized, ()))
    if singular != normalized:
        candidates += [f"{synonym_word}s" for synonym_word in synonyms.get(singular, ())]
    known_words = set(known)
    return next((candidate for candidate in candidates if candidate in known_words), None)


def similar(word: str, known: Iterable[str], grave: Collection[str] = ()) -> str | None:
    """Return the known word that is spelt most like `word`; None if none is close.

    `grave` has the destructive words, such as ``destroy``, which need a closer spelling.
    """
    by_lower_case = {name.lower(): name for name in sorted(known, reverse=True)}
    normalized = _normalized(word)
    for candidate in difflib.get_close_matches(normalized, by_lower_case, n=4, cutoff=MIN_SIMILARITY):
        known_word = by_lower_case[candidate]
        similarity = difflib.SequenceMatcher(None, candidate, normalized).ratio()
        if known_word not in grave or similarity >= MIN_DESTRUCTIVE_SIMILARITY:
            return known_word
    return None


def _normalized(word: str) -> str:
    """Return a word in lower case, without full-width characters and without punctuation around it."""
    return unicodedata.normalize("NFKC", word).strip(" .,;").lower()
