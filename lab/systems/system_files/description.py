"""Builds the header of a run's history from what the broker's Python adapter (system file) states, unverified.

This module also finds where the adapter's clients depart from the defaults of their library.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from checkers.declarations.claims import Claims
from checkers.declarations.client_departures import ClientDeparture, departures_among, departures_json
from checkers.text.formatting import many
from checkers.text.passwords import masked_tables
from lab.errors import PlanError
from lab.plan.load_routes import routes_of
from lab.plan.plan import Plan
from lab.plan.settings.declared import Scope
from lab.plan.topology import Topology, majority
from lab.systems.interface.node_plans import plans_of_nodes
from lab.systems.system_files.api import REPLICA, Promise
from lab.systems.system_files.claims import stall_s
from lab.systems.system_files.system_file import SystemFile, promise_strength
lazy from checkers.history.meta import Gates

WINDOW_S: Final = 3.0


def description(
    file: SystemFile, plan: Plan, topology: Topology, replicas: Mapping[str, Sequence[str]], claims: Claims
) -> dict[str, Any]:
    """Return the fields of the meta event beside the claims. Raises PlanError if the file promises more copies than a
    partition has."""
    promise = file.promise(plan)
    settings = file.workload_settings(_plan_of_weakest_node(file, plan))
    fewest = min(map(len, replicas.values()))
    if max(promise.copies, promise.needs.get(REPLICA, 0)) > fewest:
        raise PlanError(
            f"{file.place(file.system.promise)}: promise() needs more than the {fewest} replicas of status()"
        )
    groups = {group.name: _group(claims, promise, topology, list(replicas[group.name])) for group in topology.groups}
    held = f"{claims.copies} of {many(fewest, 'node')}"
    if claims.all_in_sync and claims.copies < fewest:
        held = f"every replica in sync, at least {held}"
    meaning = f"synced to disk by {held}" if promise.synced else f"held by {held}, and not yet synced to disk"
    advised = {*promise.to_sync, *promise.to_write, *promise.to_copy}
    deciding = [key for key in settings if key in advised or key in settings.given]
    shown = masked_tables(settings)
    shown_settings = ", ".join(f"{key}={shown[key]}" for key in deciding)
    library = "Java " if plan.load.client == "java" else ""
    longest_stall_s = stall_s(file, promise) or 0.0
    return {
        "mode": plan.cluster.mode,
        "client": f"the {library}client of {file.name}",
        "client_departures": departures_json(client_departures(file, plan)),
        "groups": groups,
        "topics": _partitions_by_topic(topology),
        **({"consumer_groups": routes_of(plan.load).groups} if settings.group else {}),
        "gates": {"deliveries": min(1, plan.load.readers)} | _gates_per_partition(len(groups)),
        "not_applicable": _not_applicable(file, promise, is_emptied=claims.consuming_removes),
        "promise": f"{file.name} claims that acknowledged means {meaning}"
        + (f" ({shown_settings})" if deciding else ""),
        "settings": shown,
        "start_s": file.start_s,
        "progress": {
            "grace_s": claims.recovery_s,
            "window_s": WINDOW_S,
            "because": f"{file.name} claims that its timers explain a stall of {longest_stall_s:g} s",
        },
    }


def _plan_of_weakest_node(file: SystemFile, plan: Plan) -> Plan:
    return min(plans_of_nodes(plan, file.declared), key=lambda one: promise_strength(file.promise(one)))


def _partitions_by_topic(topology: Topology) -> dict[str, dict[str, int]]:
    topics: dict[str, dict[str, int]] = {}
    for queue in topology.queues:
        topics.setdefault(queue.topic, {})[queue.group] = 1
    return topics


def _group(claims: Claims, promise: Promise, topology: Topology, nodes: list[str]) -> dict[str, Any]:
    quorum = max(majority(len(nodes)), claims.needed_replicas)
    return {
        "nodes": nodes,
        "copies": claims.needed_replicas,
        "flush": "SYNC_FLUSH" if claims.synced else "ASYNC_FLUSH",
        "role": "",
        "voters": nodes,
        "learners": list(topology.spares),
        "quorum": quorum,
        "elects": claims.successor,
        "needed_replicas": promise.needs.get(REPLICA, quorum),
        "needed_roles": {role: count for role, count in promise.needs.items() if role != REPLICA and count},
    }


def _gates_per_partition(partitions: int) -> dict[str, int]:
    """Return the gates that count for each partition, so that all together need as many sends as a single one."""
    names = ("warm_send_ok", "recovered_send_ok") if partitions > 1 else ()
    return {name: max(1, int(getattr(Gates(), name)) // partitions) for name in names}


def _not_applicable(file: SystemFile, promise: Promise, *, is_emptied: bool) -> dict[str, str]:
    reasons = {"positions-go-forward": "the system does not say what is committed"}
    if not file.has("replica"):
        reasons["replicas-agree"] = f"{file.name} has no method replica()"
    elif promise.why_no_replica:
        reasons["replicas-agree"] = str(promise.why_no_replica)
    if stall_s(file, promise) is None:
        reasons["progress-with-quorum"] = f"{file.name} does not say how long a stall may last"
    if is_emptied:
        reasons |= dict.fromkeys(
            ("no-dirty-reads", "replicas-agree"), f"{file.name} says that consuming removes messages"
        )
    if not file.has_positions:
        ordered = ("log-follows-time", "read-as-written")
        reasons |= dict.fromkeys(ordered, f"{file.name} says that messages have no positions")
    return reasons


# --- Finds where the clients of a system file depart from the defaults of their library.


def client_departures(file: SystemFile, plan: Plan) -> list[ClientDeparture]:
    """Return what the file's code changes, overruled by the clients' settings. Raises PlanError."""
    if plan.load.has_workload_file:  # it makes its own clients
        return []
    options = _options_of_code(file, plan)
    values = file.resolved(plan)
    settings = masked_tables({f"client.{name}": text for name, text in values.table(Scope.CLIENT).items()})
    spellings = {values.declared.name_of(f"client.{name}"): name for name in options}
    for key, text in settings.items():
        name = spellings.get(values.declared.name_of(key), key.removeprefix("client."))
        declared_default = values.default(key)
        if name in options:
            options[name] = (text, options[name][1])
        elif declared_default is None:
            options[name] = (text, "")
        elif not values.declared[key].is_same(text, declared_default.text):
            options[name] = (text, declared_default.text)
    return departures_among(options)


def _options_of_code(file: SystemFile, plan: Plan) -> dict[str, tuple[object, object]]:
    if not file.has("client_departures"):
        return {}
    method = getattr(file.system, "client_departures")  # noqa: B009 - it is optional
    settings = file.settings(plan)
    options: object = file.call_now("client_departures", lambda: method(settings, plan.load.operation_timeout.s))
    if not isinstance(options, Mapping) or not all(map(_is_pair, options.values())):
        raise PlanError(f"{file.place(method)}: client_departures() must return a table from names to (value, default)")
    return {str(name): pair for name, pair in options.items()}


def _is_pair(value: object) -> bool:
    return isinstance(value, tuple | list) and len(value) == 2
