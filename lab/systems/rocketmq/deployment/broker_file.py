"""Reads a broker's configuration file as Apache RocketMQ reads it, and says where that differs from what it seems to
mean.

RocketMQ ignores keys that it does not have and values that it cannot read, without a word, and takes comments behind
values for a part of them (RocketMQ classes BrokerStartup, MixAll). Brokerlab's own nodes are more lenient, so their
reading would report guarantees that nobody gives.
"""

import difflib
import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import Final

from lab.systems.rocketmq.setting_values import with_defaults
from nodes.config.keys_without_effect import OBSOLETE_KEYS
from nodes.config.properties import Property, parse_properties
from nodes.config.rocketmq_keys import OTHER_SPELLINGS, ROCKETMQ_TYPES, value_in_rocketmq

RELEVANT_KEYS: Final[tuple[str, ...]] = (
    "allAckInSyncStateSet", "brokerClusterName", "brokerIP1", "brokerIP2", "brokerId", "brokerName", "brokerRole",
    "controllerAddr", "dLegerGroup", "dLegerPeers", "dLegerSelfId", "enableAutoInSyncReplicas", "enableControllerMode",
    "enableDLegerCommitLog", "enableSlaveActingMaster", "fetchControllerAddrByDnsLookup",
    "fetchNameSrvAddrByDnsLookup", "flushDiskType",
    "haListenPort", "inSyncReplicas", "listenPort", "minInSyncReplicas", "namesrvAddr", "slaveReadEnable",
    "storePathCommitLog", "storePathDLedgerCommitLog", "storePathRootDir", "transientStorePoolEnable",
)  # fmt: skip
"""Settings that decide what a failure costs."""
TRIMS_SINCE: Final = (5, 2)
"""The first release that removes blanks behind a text."""
PLACEHOLDER: Final = re.compile(r"\$\{[^}]*\}|\$[A-Za-z_]\w*|\{\{.*?\}\}|@[\w.-]+@|<[\w -]+>")
"""What a start script or a template replaces before RocketMQ reads the file."""
SIMILARITY: Final = 0.8
SIMILARITY_WITH_OTHER_START: Final = 0.9
"""A key that begins with another word, as fastListenPort does beside haListenPort, is seldom a typing error."""
_DECIDING_WORD: Final = re.compile(
    r"flush|sync|replica|role|master|slave|dled?ger|controller|store|commit|name-?s|broker|cluster|reserv|delet|disk|\W",
    re.IGNORECASE,
)
"""Is found in unknown keys that seem to be about replication, storage or membership, and in lines that are no keys."""
_ONLY_SCHEDULES: Final = ("deleteWhen",)
"""Keys with such a word that only say when housekeeping is done."""
_MOVE_COMMENT: Final = "move the comment to a line of its own"
BYTE_ORDER_MARK: Final = "\ufeff"


@dataclass(slots=True)
class BrokerFile:
    """The relevant settings of a file that are in force in RocketMQ, by key, and the line of each."""

    settings: dict[str, str] = field(default_factory=dict)
    lines: dict[str, int] = field(default_factory=dict)
    ignored: dict[str, int] = field(default_factory=dict)
    """The lines of relevant settings that RocketMQ ignores, by the key in the file: it has no such key, or cannot read
    the value."""
    placeholders: tuple[str, ...] = ()
    """Keys of relevant settings whose value is filled in before RocketMQ reads the file."""
    remarks: list[tuple[int, str]] = field(default_factory=list)
    """Lines that RocketMQ reads in another way than they seem to mean, and in which."""
    harmless: set[int] = field(default_factory=set)
    """Those of these lines whose misspelt key would change nothing about a loss or a failover."""
    changes: dict[int, str] = field(default_factory=dict)
    """How to correct those of these lines that have a comment or a blank after their value."""
    repeated: list[tuple[Property, Property]] = field(default_factory=list)  # each with the line that overrules it


def read_broker_file(text: str, release: tuple[int, ...] = (), filled_keys: Collection[str] = ()) -> BrokerFile:
    """Read the text of a broker's file as this release of RocketMQ does, or as the newest does if none is given. Raises
    ValueError for a file with which RocketMQ does not start. A script replaces the values of ``filled_keys``."""
    meant = {setting.key: setting.value for setting in parse_properties(text)}
    read = BrokerFile()
    seen: dict[str, Property] = {}
    with_comments: list[Property] = []
    for setting in parse_properties(text, inline_comments=False):
        if setting.key in seen and seen[setting.key].value != setting.value:
            read.repeated.append((seen[setting.key], setting))
        seen[setting.key] = setting
    for key, setting in seen.items():
        if key in OTHER_SPELLINGS:
            if setting.value.lower() == "false":
                read.settings.setdefault(OTHER_SPELLINGS[key], "false")  # as it is without the line
            else:
                read.ignored[key] = setting.line
        elif key not in ROCKETMQ_TYPES:
            if key not in OBSOLETE_KEYS and _may_matter(key):
                read.remarks.append((setting.line, _unknown_key_text(key)))
                read.harmless |= {setting.line} if _is_harmless(setting, release) else set()
        elif key in filled_keys:
            read.lines[key] = setting.line
            read.placeholders += (key,)
        elif key in RELEVANT_KEYS:
            _take(read, setting, meant.get(key, setting.value), release)
        elif "#" in setting.value.removeprefix(meant.get(key, setting.value)):
            with_comments.append(setting)
    if with_comments:
        read.changes[with_comments[0].line] = _MOVE_COMMENT
        keys = ", ".join(setting.key for setting in with_comments)
        read.remarks.append(
            (with_comments[0].line, f"RocketMQ takes the comments behind {keys} for a part of the values")
        )
    return read


def _take(read: BrokerFile, setting: Property, meant: str, release: tuple[int, ...]) -> None:
    """Take a relevant setting as RocketMQ reads it. ``meant`` is its value without the comment behind it."""
    key, whole_text, line = setting
    read.lines[key] = line
    if PLACEHOLDER.search(meant):
        read.placeholders += (key,)
        read.remarks.append((line, f"{key}={meant}: its value is unknown until something replaces the placeholder"))
        return
    value = value_in_rocketmq(key, whole_text, trims=not release or release >= TRIMS_SINCE)
    if value is not None:
        read.settings[key] = value
    if value is None or (ROCKETMQ_TYPES[key] is bool and whole_text.lower() not in ("true", "false")):
        read.ignored[key] = line
    if behind := whole_text.removeprefix(meant):
        read.changes[line] = _MOVE_COMMENT if behind.strip() else "remove the blank at the end of the line"
    for remark in _remarks(key, whole_text, meant, value, release):
        read.remarks.append((line, f"{key}={meant}: {remark}"))


def _remarks(key: str, whole_text: str, meant: str, value: str | None, release: tuple[int, ...]) -> Iterator[str]:
    behind = whole_text.removeprefix(meant)
    what = "comment" if behind.strip() else "blank"
    with_addition = f" with the {what} after it" if behind else ""
    if value is None:
        yield f"RocketMQ cannot read it{with_addition}, so the default is in force"
    elif ROCKETMQ_TYPES[key] is bool:
        if whole_text.lower() not in ("true", "false"):
            yield f"RocketMQ cannot read it{with_addition}, and takes it for false"
    elif behind.strip():
        yield "RocketMQ takes the comment after it for a part of it"
    elif behind and (not release or release < TRIMS_SINCE):
        yield "releases before 5.2 take the blank after it for a part of it"


def _may_matter(key: str) -> bool:
    """Return whether an unknown key may stand for a setting that its writer relies on."""
    return bool(_DECIDING_WORD.search(key) or _meant_key(key))


def _is_harmless(misspelt: Property, release: tuple[int, ...]) -> bool:
    """Return whether the key that was meant decides nothing that the lab judges, or has this value by default."""
    meant = _meant_key(misspelt.key)
    if meant in _ONLY_SCHEDULES or with_defaults({}, release).get(meant) == misspelt.value:
        return True
    return bool(meant) and meant not in RELEVANT_KEYS and not _DECIDING_WORD.search(meant)


def _meant_key(key: str) -> str:
    """Return the key of which an unknown one is a misspelling; empty if there is none."""
    by_lower = {known_key.lower(): known_key for known_key in ROCKETMQ_TYPES}
    written = key.lower()
    alike = [known_key for known_key in by_lower if known_key[0] == written[:1]]
    similar = difflib.get_close_matches(written, by_lower, 1, SIMILARITY_WITH_OTHER_START)
    similar = similar or difflib.get_close_matches(written, alike, 1, SIMILARITY)
    return by_lower[similar[0]] if similar else ""


def _unknown_key_text(key: str) -> str:
    if key.startswith(BYTE_ORDER_MARK):
        return f"RocketMQ ignores {key.strip(BYTE_ORDER_MARK)}, since the file begins with a byte-order mark"
    meant = _meant_key(key)
    return f"RocketMQ has no key {key}" + (f"; did you mean {meant}?" if meant else "")
