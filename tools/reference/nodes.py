"""Generates the manual's tables of what brokerlab's own broker supports of RocketMQ: requests, settings and mqadmin."""

import dataclasses
import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from types import ModuleType
from typing import Final

from nodes import broker, namesrv
from nodes.broker.admin.admin_broker import CHANGEABLE as BROKER_CHANGEABLE
from nodes.commands.unsupported_commands import UNSUPPORTED_COMMANDS
from nodes.config import BrokerConfig, NamesrvConfig
from nodes.config.change import value_text
from nodes.config.keys_without_effect import BROKER_KEYS_WITHOUT_EFFECT, NAMESRV_KEYS_WITHOUT_EFFECT, OBSOLETE_KEYS
from nodes.config.refused_values import BROKER_UNSUPPORTED, NAMESRV_UNSUPPORTED, RefusedBy, UnsupportedKey
from nodes.namesrv.processor import CHANGEABLE as NAMESRV_CHANGEABLE
from nodes.remoting.codes import RequestCode
from tools.reference.source_code import attribute_docstrings, dictionary_keys
from tools.reference.table import Table, code, codes

REFUSED_BY: Final = {RefusedBy.ALWAYS: "always", RefusedBy.STRICTLY: "in plans", RefusedBy.NEVER: "with a warning only"}


def served_requests(package: ModuleType) -> list[RequestCode]:
    """Return the requests for which the package of a node has a handler, without starting such a node."""
    return sorted(RequestCode[name] for name in dictionary_keys(package, RequestCode))


def request_tables() -> Iterator[Table]:
    """Yield the requests that a broker and a name server serve, and the subcommands that our mqadmin lacks."""
    served = [
        (title, ", ".join(f"{code(request.name)} ({request.value})" for request in served_requests(package)))
        for title, package in (("broker", broker), ("name server", namesrv))
    ]
    yield Table("Requests", ("node", "requests, with their codes"), served)
    by_reason = groupby(UNSUPPORTED_COMMANDS, key=UNSUPPORTED_COMMANDS.__getitem__)
    rows = [(codes(names), reason) for reason, names in by_reason]
    yield Table("Subcommands that our mqadmin does not have", ("subcommand", "reason, or what to use"), rows)


def setting_tables() -> Iterator[Table]:
    """Yield for brokers and name servers the keys with an effect, the refused values and the keys without effect."""
    yield _effective_keys("Broker", BrokerConfig, BROKER_CHANGEABLE)
    yield _refused_values("Broker", BROKER_UNSUPPORTED)
    yield _effective_keys("Name server", NamesrvConfig, NAMESRV_CHANGEABLE)
    yield _refused_values("Name server", NAMESRV_UNSUPPORTED)
    rows = [
        ("broker", codes(sorted(BROKER_KEYS_WITHOUT_EFFECT))),
        ("name server", codes(sorted(NAMESRV_KEYS_WITHOUT_EFFECT))),
        ("tutorials and other releases", codes(sorted(OBSOLETE_KEYS))),
    ]
    yield Table("Keys that are accepted without effect", ("of", "keys"), rows)


def _effective_keys(program: str, kind: type[BrokerConfig | NamesrvConfig], changeable: Sequence[str]) -> Table:
    docstrings = attribute_docstrings(kind)
    keys = {code(field.name): code(field.metadata["key"]) for field in dataclasses.fields(kind)}
    rows = []
    for field in dataclasses.fields(kind):
        key = field.metadata["key"]
        default = "" if field.default is None else value_text(key, field.default)
        names = codes((key, *field.metadata["aliases"]))
        remark = re.sub(r"`\w+`", lambda name: keys.get(name[0], name[0]), docstrings.get(field.name, ""))
        rows.append((names, code(default), "yes" if key in changeable else "", remark))
    return Table(f"{program}: keys with an effect", ("key", "default", "changes while it runs", "remark"), rows)


def _refused_values(program: str, keys: Mapping[str, UnsupportedKey]) -> Table:
    rows = [
        (code(key), ", ".join(code(value) or "empty" for value in entry.accepted_values),
         REFUSED_BY[entry.refused], entry.reason)
        for key, entry in sorted(keys.items())
    ]  # fmt: skip
    return Table(f"{program}: refused values", ("key", "accepted", "others are refused", "reason"), rows)
