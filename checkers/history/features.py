"""The features of history format 2: recorded facts that a reader must know to reach the right verdict.

A history with an operator's command, for example, begins with `"format": 2, "features": ["commands"]`. A reader that
ignored the command would report the messages that it was allowed to remove as lost, so a reader refuses a history with
a feature that it does not know. A history without features has format 1.

Whatever is newly recorded and can change a verdict needs an entry in `FEATURES`. Released names keep their meaning.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from checkers.declarations.check_names import is_check_file
from checkers.declarations.drain_rules import DrainRule
from checkers.history.drain_parts import DRAIN_PART
from checkers.history.event import FORMAT_WITH_FEATURES, NEMESIS
from checkers.history.older_meta import traits_by_name

FAULT: Final = "(fault)"
"""In place of an event's name, this stands for every event of the nemesis."""

Condition = Callable[[Mapping[str, Any]], bool]


@dataclass(frozen=True, slots=True, kw_only=True)
class Feature:
    """A history has the feature `name` if it has one of the `events` (by their `f`) for which `when` is true.

    With `after`, only events count that follow one of that name. With `claim`, they count only if the meta event makes
    the claim with that dotted path, and with `when_meta` only if that is true of it. Several entries may have the same
    `name`.
    """

    name: str
    events: tuple[str, ...]
    when: Condition = lambda _event: True
    after: str = ""
    claim: str = ""
    when_meta: Condition = lambda _meta: True


def value_at(event: Mapping[str, Any], *path: str) -> Any:
    """Return what an event's value has under these nested keys; None if one of them is missing."""
    found = event.get("value")
    for key in path:
        found = found.get(key) if isinstance(found, Mapping) else None
    return found


def has_key(*path: str) -> Condition:
    """Return the condition that an event's value has these nested keys."""
    return lambda event: value_at(event, *path) is not None


def has_effect(effect: str) -> Condition:
    """Return the condition that a fault's event lists this effect."""
    return lambda event: effect in (value_at(event, "effects") or ())


def _reports_trimmed_log(drain_step: Mapping[str, Any]) -> bool:
    """Return whether an event of the final read reports that a log no longer has its oldest messages."""
    return value_at(drain_step, "rule") == DrainRule.RETAINED and value_at(drain_step, "ok") is False


def _has_new_traits(meta: Mapping[str, Any]) -> bool:
    """Tell whether older releases would misjudge a history's workload. They infer its properties (traits) from its
    name, and ignore those recorded in the header (`meta`)."""
    recorded = value_at(meta, "traits")
    return recorded is not None and recorded != traits_by_name(str(value_at(meta, "workload"))).to_json()


def _requires_check_of_message_kind(meta: Mapping[str, Any]) -> bool:
    """Return whether a history's meta event requires a check of delayed, transactional or ordered messages."""
    return any(check in (value_at(meta, "required") or ()) for check in ("held-messages-released", "handled-in-order"))


def _promises_copies(meta: Mapping[str, Any]) -> bool:
    groups = value_at(meta, "groups") or {}
    return any(group.get("copies", 1) > 1 for group in groups.values())


def _promises_more_copies_than_nodes(meta: Mapping[str, Any]) -> bool:
    groups = value_at(meta, "groups") or {}
    return any(group.get("copies", 1) > max(len(group.get("nodes", ())), 1) for group in groups.values())


def _restricts_successors(meta: Mapping[str, Any]) -> bool:
    groups = (group for group in (value_at(meta, "groups") or {}).values() if len(group.get("nodes", ())) > 1)
    rules = {group.get("elects") or value_at(meta, "claims", "successor") for group in groups}
    return not rules.isdisjoint(("majority", "in-sync"))


def _requires_user_check(meta: Mapping[str, Any]) -> bool:
    return any(is_check_file(str(check)) for check in value_at(meta, "required") or ())


def _has_bound_on_programs(meta: Mapping[str, Any]) -> bool:
    """Return whether a history's meta event limits what the user's own consumers may repeat or leave unhandled."""
    has_bound = any(value_at(meta, "bounds", name) is not None for name in ("redelivered", "never_handled"))
    return has_bound and bool(value_at(meta, "traits", "from_programs"))


_PROGRAM_OBSERVATIONS: Final = (
    "program-start",
    "program-keys",
    "program-stop",
    "program-exit",
    "program-fault",
    "program-faults-end",
    "program-wait",
    "program-obstacle",
    "program-unproven-store",
    "program-flow",
    "program-last-key",
    "program-reading",
    "program-pending",
    "program-kill",
    "program-habits",
)

FEATURES: Final = (
    # Users' programs are judged by observations, and a fault may hit a program without the lab's clients beside it.
    Feature(name="program-observations", events=_PROGRAM_OBSERVATIONS),
    Feature(name="program-observations", events=(FAULT,), when=has_key("evidence", "programs")),
    # A test has proven a loss with lost(), which the sends and the drain of the lab's own load do not show.
    Feature(name="missing-keys", events=("program-missing-keys",)),
    # More sends of a program may have failed than the user allows.
    Feature(name="failed-sends", events=("program-failed-sends",)),
    # Each consumer group of the user's programs must handle the messages by itself.
    Feature(name="program-groups", events=("program-groups",)),
    # The programs need not outlast some faults, and the result names what it has not tried.
    Feature(name="program-scope", events=("program-further-faults", "program-untried")),
    # A consumer needs a message in hand at a stop, and a producer may begin its keys anew after its last crash.
    Feature(name="program-stops", events=("program-consumer-stop", "program-last-crash")),
    # Consumers that share a database may cover for each other.
    Feature(name="program-databases", events=("program-start",), when=lambda start: bool(value_at(start, "database"))),
    # A key in a dead-letter queue need not be handled, and an outage of the programs' database excuses nothing.
    Feature(name="program-dead-letters", events=("program-dead-letters",)),
    Feature(name="database-outages", events=(FAULT,), when=has_effect("disconnects-database")),
    # The plan's bounds on consumers apply to the user's programs.
    Feature(name="program-bounds", events=("meta",), when=_has_bound_on_programs),
    # A command needs no target and no healing. It may remove messages, and shut a node down.
    Feature(name="commands", events=(FAULT,), when=has_effect("runs-command")),
    # The target of a user's own fault may stall or exit, and a user's own check can make a run invalid.
    Feature(name="user-faults", events=(FAULT,), when=has_effect("user-defined")),
    Feature(name="user-checks", events=("meta",), when=_requires_user_check),
    # A step that stops the load is no fault, and its time is no downtime.
    Feature(name="idle-load", events=(FAULT,), when=has_effect("stops-load")),
    # A change of a topic excuses no outage, and may add queues to the routes.
    Feature(name="topic-changes", events=(FAULT,), when=has_effect("alters-topic")),
    Feature(name="topic-changes", events=(FAULT,), when=has_effect("adds-partitions")),
    # Consumers leave and join their groups, and change their filters.
    Feature(name="consumer-changes", events=(FAULT,), when=has_effect("changes-consumers")),
    # A step whose request alone is proven has tested nothing.
    Feature(name="unconfirmed-steps", events=(FAULT,), when=has_key("evidence", "unknown_outcome")),
    # A cluster that served only after a restart has not recovered, although the final read succeeds.
    Feature(name="restart-after-hang", events=("hang", "operator-restart")),
    # A crash has taken a topic or a consumer group, although no message need be missing.
    Feature(name="vanished-metadata", events=("vanished",)),
    Feature(name="vanished-metadata", events=("group-created",), after=FAULT),
    # The claims or the plan may excuse a failed start after a crash, up to the bound `repairs`.
    Feature(name="repairs", events=("failed-start",), after="crash"),
    Feature(name="repairs", events=("meta",), when=has_key("bounds", "repairs")),
    # An excused failed start leaves nothing undecided once the lab has repaired the node.
    Feature(name="repaired-starts", events=("repair",)),
    # The claim `cleanup` and the disks' usage decide whether a log that begins late has lost messages.
    Feature(name="cleanup", events=("drain-step",), when=_reports_trimmed_log, claim="cleanup"),
    # An extent shows that messages were gone before a limit or a command allowed it.
    Feature(name="extents", events=("extent",)),
    # The messages of a long final read are in events of their own.
    Feature(name="drain-parts", events=(DRAIN_PART,)),
    # A run whose load the lab ended for lack of disk space or memory is not valid.
    Feature(name="shortage", events=("shortage",)),
    # A stall of the machine excuses a silence, and may spoil a fault. A kill for lack of memory is no crash.
    Feature(name="machine-trouble", events=("machine-stall", "memory-kill")),
    Feature(name="machine-trouble", events=("machine-cpu",), when=has_key("throttled_ns")),
    # Distant clients that never got an answer in time show no outage.
    Feature(name="far-clients", events=("far-clients",)),
    # A run whose stores did not age as planned is not valid.
    Feature(name="incomplete-aging", events=("aging",), when=lambda event: bool(value_at(event, "lacking"))),
    # Messages that a healthy broker never releases are a violation, and so are early or unordered ones without POP.
    Feature(name="message-kinds", events=("still-held",)),
    Feature(name="message-kinds", events=("meta",), when=_requires_check_of_message_kind),
    # A message must not come again after its confirmed acknowledgement. Those of POP, which name no queue, are older.
    Feature(
        name="confirmed-acknowledgements",
        events=("ack",),
        when=lambda ack: "queue" in ack,
        claim="abilities.keeps_consumer_offsets",
    ),
    # Rejected messages that a healthy broker never delivers again are a violation.
    Feature(name="held-retries", events=("group-final",), when=has_key("held_retries")),
    # A fault may make the copies impossible that an acknowledgement or a read stands for.
    Feature(name="promised-copies", events=(FAULT,), when_meta=_promises_copies),
    Feature(name="promised-copies", events=("meta",), when=_promises_more_copies_than_nodes),
    # The status answers may show that the settings rule out the winner of an election.
    Feature(name="judged-elections", events=("status",), after=FAULT, when_meta=_restricts_successors),
    # A lock must outlast its lease.
    Feature(name="leases", events=("meta",), when=has_key("traits", "model", "lease_s")),
    # A held message may be released in another broker group.
    Feature(name="remote-escape", events=(FAULT,), claim="escape_setting"),
    # The workload's traits decide which checks apply, and do not follow from its name.
    Feature(name="workload-traits", events=("meta",), when=_has_new_traits),
    # The lab's own calls are no load, a kept lock may expire, and a fault must put a change at risk.
    Feature(name="kept-keys", events=("meta",), when=has_key("traits", "model")),
    # Kept keys that are also missing without a fault prove neither loss nor safety.
    Feature(name="expiring-kept-keys", events=("meta",), when=has_key("traits", "model", "kept_keys_may_expire")),
)


def unknown_features(names: Iterable[str]) -> list[str]:
    """Return those of a history's features that this version cannot judge."""
    return sorted(set(names) - {feature.name for feature in FEATURES})


def with_features(meta: Mapping[str, Any], names: Iterable[str]) -> dict[str, Any]:
    """Return a copy of a history's header (`meta`) with these feature names added. The format version is raised if it
    is too old to list features."""
    version = max(meta.get("format", 1), FORMAT_WITH_FEATURES)
    return {**meta, "format": version, "features": sorted({*meta.get("features", ()), *names})}


class FeatureFinder:
    """Collects in `found` the features of a history, whose events it is shown in their order."""

    def __init__(self) -> None:
        self.found: set[str] = set()
        self._meta: Mapping[str, Any] = {}
        self._seen_events: set[str] = set()
        self._features_by_event: dict[str, list[Feature]] = {}
        for feature in FEATURES:
            for name in feature.events:
                self._features_by_event.setdefault(name, []).append(feature)

    def add(self, event: Mapping[str, Any]) -> None:
        """Add to `found` the optional features of the file format that this event uses, such as operators' commands.

        The header ("meta") and the names of past events are remembered, since `_are_preconditions_met` needs them.
        """
        process = event.get("process")
        # All events of the fault injector (nemesis) share one name.
        name = FAULT if isinstance(process, str) and process.startswith(NEMESIS) else event.get("f", "")
        if name == "meta":
            self._meta = event
        for feature in self._features_by_event.get(name, ()):
            if self._are_preconditions_met(feature) and feature.when(event):  # `when` tests the event's content
                self.found.add(feature.name)
        self._seen_events.add(name)

    def _are_preconditions_met(self, feature: Feature) -> bool:
        """Tell whether this history can use an optional feature of the file format at this point.

        A feature may require an earlier event (named by `after`), and a property of the system (`claim`) that the
        history's header (`_meta`) declares.
        """
        if (feature.after and feature.after not in self._seen_events) or not feature.when_meta(self._meta):
            return False
        return not feature.claim or value_at(self._meta, "claims", *feature.claim.split(".")) not in (None, False)
