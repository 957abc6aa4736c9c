"""Reads accounts from files in the format of RocketMQ's plain_acl.yml. Sources: RocketMQ classes
PlainPermissionManager, Permission.

Every value is read as text, so that the access key `012345678` is not taken for a number. No message quotes the
contents of a file, since a mistake in it may have put a password anywhere.
"""

import os
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from nodes.acl.address_patterns import Pattern, parse_patterns
from nodes.acl.required_rights import Right
from nodes.topic_names import retry_topic

__all__ = ["Account", "Accounts", "UnreadableAccountFile", "account_files", "read_accounts"]

FILE_MAX = 1024 * 1024
"""Bytes of one file."""
_KEY_MIN = 7
"""Characters of an access key and of its password."""
_NOTHING = ("", "~", "null", "Null", "NULL")
_TRUE = ("true", "yes", "on", "1")
_RIGHTS = {
    "DENY": Right.NONE,
    "PUB": Right.PUB,
    "SUB": Right.SUB,
    "PUB|SUB": Right.PUB | Right.SUB,
    "SUB|PUB": Right.PUB | Right.SUB,
}


class UnreadableAccountFile(Exception):
    """An account file that cannot be read without doubt. The text names the file and the mistake."""


@dataclass(frozen=True, slots=True)
class Account:
    """One access key with its password and rights. `rights` maps topics to rights; a consumer group is represented by
    its retry topic."""

    key: str
    secret: bytes = field(repr=False)
    white_addresses: tuple[Pattern, ...]
    """Client addresses from which requests with this key need neither a signature nor rights."""
    admin: bool
    topic_default: Right
    group_default: Right
    rights: Mapping[str, Right]


@dataclass(frozen=True, slots=True)
class Accounts:
    """The accounts of all files together."""

    by_key: Mapping[str, Account] = field(default_factory=dict)
    white_addresses: tuple[Pattern, ...] = ()
    """Client addresses from which every request is allowed without a key."""
    warnings: tuple[str, ...] = ()


class _Loader(yaml.SafeLoader):
    """Loads strings, lists and mappings only. The only special value is `<<`, which merges the keys of another
    mapping."""

    yaml_implicit_resolvers = {"<": [("tag:yaml.org,2002:merge", re.compile("<<$"))]}  # noqa: RUF012


def account_files(home: Path) -> list[Path]:
    """The files that RocketMQ reads below its home folder, in order. Raises OSError for an unreadable folder."""

    def fail(error: OSError) -> None:
        raise error

    paths_by_target: dict[str, Path] = {}
    folder = home / "conf" / "acl"
    if folder.exists():
        for directory, _, names in os.walk(folder, onerror=fail):
            for name in sorted(names):
                if name.endswith((".yml", ".yaml")):
                    path = Path(directory, name)
                    paths_by_target.setdefault(
                        os.path.realpath(path), path
                    )  # a mounted Kubernetes volume has each file twice, once as a link
    default = home / "conf" / "plain_acl.yml"
    if default.exists():
        paths_by_target.setdefault(os.path.realpath(default), default)
    return list(paths_by_target.values())


def read_accounts(paths: Iterable[Path]) -> Accounts:
    """Read all files; of several accounts with one access key the first counts. Raises UnreadableAccountFile."""
    by_key: dict[str, Account] = {}
    white_addresses: list[Pattern] = []
    warnings: list[str] = []
    for path in paths:
        try:
            content = _mapping(_read_yaml(path))
            for number, entry in enumerate(_items(content.get("globalWhiteRemoteAddresses")), 1):
                with _within(f"globalWhiteRemoteAddresses, entry {number}"):
                    white_addresses += parse_patterns(_text(entry))
            for number, entry in enumerate(_items(content.get("accounts")), 1):
                remarks: list[str] = []
                with _within(f"account {number}"):
                    account = _parse_account(_mapping(entry), remarks)
                if account.key in by_key:
                    remarks.append("has the access key of an earlier account and is ignored")
                by_key.setdefault(account.key, account)
                warnings += [f"{path}: account {number}: {remark}" for remark in remarks]
        except ValueError as error:
            raise UnreadableAccountFile(f"{path}: {error}") from None
    return Accounts(by_key, tuple(white_addresses), tuple(warnings))


@contextmanager
def _within(position: str) -> Iterator[None]:
    """Add the position of a value in its file to the text of a ValueError about it."""
    try:
        yield
    except ValueError as error:
        raise ValueError(f"{position}: {error}") from None


def _read_yaml(path: Path) -> Any:
    try:
        with path.open("rb") as file:
            raw = file.read(FILE_MAX + 1)
    except OSError as error:
        raise ValueError(os.strerror(error.errno or 0)) from None
    if len(raw) > FILE_MAX:
        raise ValueError(f"is larger than {FILE_MAX} bytes")
    try:
        return yaml.load(raw, _Loader)
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        raise ValueError(f"is no YAML{f', see line {mark.line + 1}' if mark else ''}") from None
    except Exception:
        # PyYAML also raises other exceptions, for values of a wrong type and for deep nesting.
        raise ValueError("is no YAML") from None


def _parse_account(entry: Mapping[str, Any], remarks: list[str]) -> Account:
    key = _text(entry.get("accessKey"))
    secret = _text(entry.get("secretKey"))
    if len(key) < _KEY_MIN or len(secret) < _KEY_MIN:
        raise ValueError(f"accessKey and secretKey need {_KEY_MIN} characters or more")
    with _within("whiteRemoteAddress"):
        white_addresses = parse_patterns(_text(entry.get("whiteRemoteAddress")))
    rights = {}
    for name, resource in (("groupPerms", retry_topic), ("topicPerms", str)):
        for number, permission in enumerate(_items(entry.get(name)), 1):
            position = f"{name}, entry {number}"
            parts = [part.strip() for part in _text(permission).split("=") if part]
            if len(parts) != 2:
                raise ValueError(f"{position}: is not NAME=PERMISSION")
            rights[resource(parts[0])] = _parse_right(parts[1], position, remarks)
    return Account(
        key,
        secret.encode(),
        white_addresses,
        _text(entry.get("admin")).lower() in _TRUE,
        _parse_right(_text(entry.get("defaultTopicPerm")) or "DENY", "defaultTopicPerm", remarks),
        _parse_right(_text(entry.get("defaultGroupPerm")) or "DENY", "defaultGroupPerm", remarks),
        rights,
    )


def _parse_right(word: str, position: str, remarks: list[str]) -> Right:
    right = _RIGHTS.get(word.strip())
    if right is None:
        remarks.append(f"{position}: is none of DENY, PUB, SUB and PUB|SUB, so it counts as DENY")
        return Right.NONE
    return right


def _mapping(value: Any) -> Mapping[str, Any]:
    if value is None or value in _NOTHING:
        return {}
    if not isinstance(value, dict):
        raise ValueError("has another value where a mapping is expected")
    return value


def _items(value: Any) -> list[Any]:
    if value is None or value in _NOTHING:
        return []
    if not isinstance(value, list):
        raise ValueError("has another value where a list is expected")
    return value


def _text(value: Any) -> str:
    if value is None or value in _NOTHING:
        return ""
    if not isinstance(value, str):
        raise ValueError("has another value where a text is expected")
    return value
