"""Finds the RocketMQ property that a misspelled key was meant to be, and whether the misspelling matters. Pure."""

import difflib
import posixpath
import re
from itertools import accumulate, pairwise
from typing import Final

from lab.systems.rocketmq.setting_values import with_defaults
from nodes.config.rocketmq_keys import ROCKETMQ_TYPES

RELEVANT_KEYS: Final[tuple[str, ...]] = (
    "allAckInSyncStateSet", "brokerClusterName", "brokerIP1", "brokerIP2", "brokerId", "brokerName", "brokerRole",
    "controllerAddr", "dLegerGroup", "dLegerPeers", "dLegerSelfId", "enableAutoInSyncReplicas", "enableControllerMode",
    "enableDLegerCommitLog", "enableSlaveActingMaster", "fetchControllerAddrByDnsLookup",
    "fetchNameSrvAddrByDnsLookup", "flushDiskType", "haMasterAddress",
    "haListenPort", "inSyncReplicas", "listenPort", "minInSyncReplicas", "namesrvAddr", "slaveReadEnable",
    "storePathCommitLog", "storePathDLedgerCommitLog", "storePathRootDir", "transientStorePoolEnable",
)  # fmt: skip
"""Settings that decide what a failure costs."""
SIMILARITY: Final = 0.8
SIMILARITY_WITH_OTHER_START: Final = 0.9
"""A key that begins with another word, as fastListenPort does beside haListenPort, is seldom a typing error."""
SIMILARITY_TO_CORRECT: Final = 0.87
_DECIDING_WORD: Final = re.compile(
    r"flush|sync|replica|role|master|slave|dled?ger|controller|store|commit|name-?s|broker|cluster|reserv|delet|disk|\W",
    re.IGNORECASE,
)
"""Is found in unknown keys that seem to be about replication, storage or membership, and in lines that are no keys."""
_ONLY_SCHEDULES: Final = ("deleteWhen",)
"""Keys with such a word that only say when housekeeping is done."""
_DEFAULT_ROOT: Final = r"(?:/root|/home/[^/]+|~|\$\{user\.home\}|\$HOME)/store"
_WORD: Final = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|[0-9]+|^[^A-Za-z0-9]+")
"""A word of a key in camel case, a number, or the signs in front of the key."""
_BY_LOWER: Final = {key.lower(): key for key in ROCKETMQ_TYPES}


def may_matter(key: str) -> bool:
    """Return whether an unknown key may stand for a setting that its writer relies on."""
    return bool(_DECIDING_WORD.search(key) or similar_key(key))


def is_harmless(key: str, value: str, root: str, release: tuple[int, ...]) -> bool:
    """Return whether the key that was meant decides nothing that the lab judges, has this value by default, or names a
    path in the folder that holds the store anyway. ``root`` is storePathRootDir, if the file sets it."""
    meant = similar_key(key)
    if meant in _ONLY_SCHEDULES or with_defaults({}, release).get(meant) == value:
        return True
    if (below_root := _path_below(value, root)) is not None:
        if re.search(r"(?i)commit.?log", meant or key):  # another folder may be on another disk
            return below_root == "/commitlog" and "dle" not in key.lower()
        return meant not in RELEVANT_KEYS
    return bool(meant) and meant not in RELEVANT_KEYS and not _DECIDING_WORD.search(meant)


def _path_below(path: str, root: str) -> str | None:
    """Return the rest of a path behind the root of the store, or None if it lies elsewhere."""
    folder = re.escape(_normalized(root)) if root else _DEFAULT_ROOT
    match = re.fullmatch(f"{folder}(/.*|)", _normalized(path))
    return match[1] if match else None


def _normalized(path: str) -> str:
    return posixpath.normpath(path.replace("\\", "/"))


def similar_key(key: str) -> str:
    """Return the key of which an unknown one may be a misspelling; empty if there is none."""
    written = key.lower()
    alike = [known_key for known_key in _BY_LOWER if known_key[0] == written[:1]]
    similar = difflib.get_close_matches(written, _BY_LOWER, 1, SIMILARITY_WITH_OTHER_START)
    similar = similar or difflib.get_close_matches(written, alike, 1, SIMILARITY)
    return _BY_LOWER[similar[0]] if similar else ""


def evident_key(key: str) -> str:
    """Return the key that a patch may write for an unknown one: it is very similar, no other is as similar, and the
    two differ only in spelling. Empty if there is none."""
    written = key.lower()
    meant = similar_key(key)
    ratios = {
        known: difflib.SequenceMatcher(None, known, written).ratio()
        for known in difflib.get_close_matches(written, _BY_LOWER, 2, SIMILARITY_TO_CORRECT)
    }
    best = ratios.pop(meant.lower(), 0.0)
    return meant if best > max(ratios.values(), default=0.0) and _has_only_words_of(key, meant) else ""


def _has_only_words_of(key: str, meant: str) -> bool:
    """Return whether each word of a key is recognizable in the one that seems to be meant.

    A further or another word changes the meaning: fileReservedTimeDays has another unit than fileReservedTime,
    diskMinUsedSpaceRatio says the opposite of diskMaxUsedSpaceRatio, and //brokerRole is meant to have no effect.
    """
    words = _WORD.findall(key)
    blocks = difflib.SequenceMatcher(None, "".join(words).lower(), meant.lower()).get_matching_blocks()
    shared = {place for block in blocks for place in range(block.a, block.a + block.size)}
    for start, end in pairwise(accumulate(map(len, words), initial=0)):
        allowed = 1 if len(words) == 1 else (end - start) // 2  # a key in lower case does not show its words
        if start not in shared or len(set(range(start, end)) - shared) > allowed:
            return False
    return True
