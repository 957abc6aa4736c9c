"""Audit rules that report the wrong node ids, passwords, mounts and the like found while parsing a user's files.

Pure.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final, NamedTuple

from lab.advice.audit.rule_input import RuleInput, match_at_places
from lab.advice.findings.finding import Severity
from lab.advice.findings.forecast import WITH_DISK, Failure, Service
from lab.advice.findings.rule import Match, Rule
from lab.advice.findings.setup_mistakes import Damage, MistakeKind


class _Consequence(NamedTuple):
    """What one kind of `Damage` means for a finding: its severity and cost, and its effect on forecasts."""

    severity: Severity
    cost: str
    harmed_by: tuple[frozenset[Failure], ...]
    service: Service = Service.CONTINUES
    service_without_fault: Service = Service.CONTINUES


_KINDS_WITH_SECRETS: Final = (MistakeKind.NOT_ADMITTED, MistakeKind.RENAMED_COMMAND)
"""Their lines may give a password under any name, so the screen quotes none."""
_WITH_BROKER: Final = (frozenset({Failure.BROKER_DOWN}),)
_CONSEQUENCES: Final = {
    Damage.NO_CLUSTER: _Consequence(
        Severity.LOSS,
        "the nodes do not form one cluster, so copies are missing",
        WITH_DISK,
        Service.STOPS,
        Service.STOPS,
    ),
    Damage.NO_SERVICE: _Consequence(
        Severity.OUTAGE, "clients can neither send nor receive there", _WITH_BROKER, Service.STOPS, Service.STOPS
    ),
    Damage.FEWER_NODES: _Consequence(
        Severity.OUTAGE,
        "the cluster has fewer working nodes than it seems",
        _WITH_BROKER,
        Service.DEGRADED,
        Service.DEGRADED,
    ),
    Damage.MISSING_REPLICAS: _Consequence(
        Severity.OUTAGE,
        "such a topic cannot be created, and one that exists lacks replicas and may refuse sends",
        _WITH_BROKER,
        Service.STOPS,
    ),
    Damage.NO_FAILOVER: _Consequence(Severity.OUTAGE, "no failover is possible", _WITH_BROKER, Service.NEEDS_OPERATOR),
    Damage.NO_RETURN: _Consequence(
        Severity.RISK, "after a failover, not every server can copy the new master", _WITH_BROKER, Service.DEGRADED
    ),
    Damage.ONE_STORE: _Consequence(
        Severity.LOSS,
        "they overwrite each other's files or do not start, and there is one copy",
        (*_WITH_BROKER, frozenset({Failure.ALL_DOWN})),
        Service.STOPS,
        Service.STOPS,
    ),
    Damage.ONE_STORE_OF_FOLLOWERS: _Consequence(
        Severity.LOSS,
        "these followers overwrite each other's files, so one that takes over may lose its messages in a restart",
        (frozenset({Failure.SECOND_FAILURE}),),
    ),
    Damage.OUTDATED_START: _Consequence(
        Severity.RISK,
        "a node that was not the last to stop may start first, and what the others did since is then lost",
        (frozenset({Failure.ALL_DOWN}),),
    ),
    Damage.UNREPLICATED: _Consequence(Severity.LOSS, "they are lost with the disk of that node", WITH_DISK),
}


def _mistake_rule(
    kind: MistakeKind, finds: str, severity: Severity, change: str, about: str, milder: str = ""
) -> Rule[RuleInput]:
    """Return the rule that reports the mistakes of one ``kind`` which a reader has found in the user's files. The other
    arguments become the fields of the `Rule`."""

    def check(rule_input: RuleInput) -> Iterator[Match]:
        """Yield a match for each mistake of this rule's kind, with the consequences of its damage."""
        for mistake in rule_input.subject.unbuilt.mistakes:
            if mistake.kind is kind:
                consequence = _CONSEQUENCES[mistake.damage]
                places = [
                    replace(place, is_secret=True) if kind in _KINDS_WITH_SECRETS else place for place in mistake.places
                ]
                yield replace(
                    match_at_places(mistake.problem, places),
                    severity=consequence.severity,
                    cost=consequence.cost,
                    change=mistake.change,
                    role=mistake.role,
                    harmed_by=consequence.harmed_by,
                    service=consequence.service,
                    service_without_fault=consequence.service_without_fault,
                    event="kill-leader" if mistake.node_values else "",
                )

    return Rule(id=kind.value, finds=finds, severity=severity, milder=milder, change=change, about=about, check=check)


SAME_IDENTITY = _mistake_rule(
    MistakeKind.SAME_IDENTITY,
    "several nodes with one id or name",
    Severity.LOSS,
    "give each node its own",
    "quorum",
)
SHARED_STORE = _mistake_rule(
    MistakeKind.SHARED_STORE,
    "several containers that write into one folder of one volume",
    Severity.LOSS,
    "give each node a volume or a subfolder of its own",
    "store",
)
NOT_ADMITTED = _mistake_rule(
    MistakeKind.NOT_ADMITTED,
    "nodes that refuse or miss each other: passwords, cookies, cluster ids, `protected-mode`, `bind`, TLS, 127.0.0.1",
    Severity.LOSS,
    "give all nodes the same",
    "quorum",
    milder="a warning if only a replaced master is refused",
)
RENAMED_COMMAND = _mistake_rule(
    MistakeKind.RENAMED_COMMAND,
    "`rename-command` for a command that Sentinel needs",
    Severity.OUTAGE,
    "keep the command, or give it a name and repeat that in `sentinel rename-command`",
    "quorum",
)
READ_ONLY_FILE = _mistake_rule(
    MistakeKind.READ_ONLY_FILE,
    "a Sentinel that starts with a read-only file, or a node with a read-only store",
    Severity.OUTAGE,
    "copy the file to a writable folder at the start, and start with the copy",
    "quorum",
)
FORCED_BOOT = _mistake_rule(
    MistakeKind.FORCED_BOOT,
    "RabbitMQ with `force_boot` at each start",
    Severity.RISK,
    "remove it; nodes that start together, as with podManagementPolicy: Parallel, return from a full stop without it",
    "placement",
)
DELAYED_EXCHANGE = _mistake_rule(
    MistakeKind.DELAYED_EXCHANGE,
    "an exchange of the type `x-delayed-message` in a cluster",
    Severity.LOSS,
    "delay messages in a quorum queue with a time to live and a dead-letter exchange",
    "replication",
)
TOO_FEW_NODES = _mistake_rule(
    MistakeKind.TOO_FEW_NODES,
    "a deployment with fewer nodes than its topics or its consumer offsets have replicas",
    Severity.OUTAGE,
    "run more nodes",
    "replication",
)
