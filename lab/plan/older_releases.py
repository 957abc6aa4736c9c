"""For replays: fills in the broker version that a run had used, if brokerlab 0.10.0 or earlier stored its plan."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from lab.plan.mistakes import SYSTEM, ParsedToml, value_at

FORMER_DEFAULTS: Final[Mapping[str, str]] = {
    "nats": "2.12.1",
    "valkey": "9.1.0",
    "kafka": "4.1.0",
    "rabbitmq": "3.10.8",
}
"""What brokerlab up to 0.10.0 has run for a plan without a version. Later runs store their release."""


def with_release_of_run(source: ParsedToml) -> ParsedToml:
    """Return a plan that a run has stored with the release that ran then, so that a replay tests the same servers.
    Any other plan is returned as it is."""
    tables = source.tables
    release = FORMER_DEFAULTS.get(str(value_at(tables, SYSTEM)))
    if not release or not value_at(tables, ("versions", "brokerlab")) or value_at(tables, ("cluster", "version")):
        return source
    return replace(source, tables={**tables, "cluster": {**tables["cluster"], "version": release}})
