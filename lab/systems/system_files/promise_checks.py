"""Validates the guarantees that the method promise() of a broker's Python adapter (system file) has returned.

Each mistake is the end of a sentence about promise().
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Final

from checkers.declarations.claims import Repair
from checkers.declarations.remedy import MODE, Remedy
from lab.systems.system_files.api import REPLICA, SUCCESSORS, Limit, Promise, Settings
from lab.systems.system_files.attribute_checks import (
    is_duration,
)
from lab.systems.system_files.failure_texts import CallFailedError as CallFailedError
from lab.systems.system_files.failure_texts import number_text, short
from lab.systems.system_files.source_files import digest_of as digest_of
from lab.systems.system_files.source_files import source_of as source_of
from lab.systems.system_files.whole_numbers import is_whole

BOOLEAN_FIELDS: Final = (
    "synced",
    "reads_committed",
    "consuming_removes",
    "all_in_sync",
    "restarted_need_leader",
    "serves_during_partial_cuts",
    "atomic",
    "assigns_partitions",
)
ADVICE_FIELDS: Final = ("to_sync", "to_write", "to_copy", "to_stop_eviction", "to_acknowledge_late", "to_keep_progress")


def promise_mistakes(
    promise: Promise, settings: Settings, node_count: int, is_setting: Callable[[str], bool]
) -> Iterator[str]:
    """Yield a message for each invalid field of the guarantees (``promise``) that a system's driver declares.

    The subject of each message is the driver's promise(). ``is_setting`` tells whether a setting's name exists.
    """
    yield from _replication_mistakes(promise, node_count)
    yield from _needed_node_mistakes(promise, settings, node_count)
    yield from _type_mistakes(promise)
    for name in ADVICE_FIELDS:  # fields such as `to_sync`, which name the settings for a stronger guarantee
        advice = getattr(promise, name)
        if not _is_valid_advice(advice, is_setting):
            yield f"advises {short(advice)}; a table of its `settings` is expected"
    if promise.stall_s is not None and not is_duration(promise.stall_s):  # optional; None by default
        yield f"says stall_s={short(promise.stall_s)}; seconds up to a day are expected"
    if promise.rerouting_s != 0 and not is_duration(promise.rerouting_s):  # optional; 0 by default
        yield f"says rerouting_s={short(promise.rerouting_s)}; seconds up to a day are expected"
    # Required if the plan has a consumer group, and optional otherwise.
    if (settings.group or promise.redelivery_s is not None) and not is_duration(promise.redelivery_s):
        yield f"says redelivery_s={short(promise.redelivery_s)}; consumers need it, in seconds"
    if promise.successor not in ("", *SUCCESSORS):  # who may become the next leader; "" if not stated
        yield f"says successor={short(promise.successor)}; known: {', '.join(SUCCESSORS)}"


def _replication_mistakes(promise: Promise, node_count: int) -> Iterator[str]:
    """Yield a message unless 1 <= copies (of an acknowledged message) <= replicas (in all) <= `node_count`."""
    if not _is_int_between(promise.copies, 1, node_count):
        yield f"says copies={number_text(promise.copies)}; the cluster has {node_count} node(s)"
    elif promise.replicas is not None and not _is_int_between(promise.replicas, promise.copies, node_count):
        yield f"says replicas={number_text(promise.replicas)}; {promise.copies} to {node_count} is expected"


def _needed_node_mistakes(promise: Promise, settings: Settings, node_count: int) -> Iterator[str]:
    """Yield a message if `promise.needs`, the number of nodes of each role that must run, does not fit the cluster."""
    node_count_by_role = {REPLICA: node_count, **settings.roles}
    if not _are_valid_node_counts(promise.needs, node_count_by_role):
        yield f"says needs={short(promise.needs)}; the cluster has {node_count_by_role}"


def _type_mistakes(promise: Promise) -> Iterator[str]:
    """Yield a message for each field with a wrong type in the guarantees (``promise``) that a system file declares."""
    atomicity_advice = promise.to_be_atomic
    tables: dict[str, object] = {
        "untried_faults": promise.untried_faults,
        "to_drop_followers_sooner": promise.to_drop_followers_sooner,
        "to_be_atomic": atomicity_advice.settings if isinstance(atomicity_advice, Remedy) else atomicity_advice,
    }
    for name, table in tables.items():
        if not isinstance(table, Mapping):
            yield f"says {name}={short(table)}; a table is expected"
    for name in BOOLEAN_FIELDS:
        if type(getattr(promise, name)) is not bool:
            yield f"says {name}={short(getattr(promise, name))}; True or False is expected"
    if type(promise.resends) not in (bool, type(None)):
        yield f"says resends={short(promise.resends)}; True, False or None is expected"
    if not _is_list_of(promise.limits, _is_limit):
        expected = "a list of Limit is expected, each with one of messages, size and age_s, which is not negative"
        yield f"says limits={short(promise.limits)}; {expected}"
    if not _is_list_of(promise.repairs, _is_repair):
        yield f"says repairs={short(promise.repairs)}; a list of Repair with texts is expected"


def _is_int_between(count: object, least: int, most: int) -> bool:
    return is_whole(count) and least <= count <= most


def _are_valid_node_counts(needs: object, counts: Mapping[str, int]) -> bool:
    """Return whether `needs` maps known roles to numbers of nodes, each at most the role's size in `counts`."""
    if not isinstance(needs, Mapping):
        return False
    return all(role in counts and _is_int_between(count, 0, counts[role]) for role, count in needs.items())


def _is_valid_advice(advice: object, is_setting: Callable[[str], bool]) -> bool:
    """Return whether ``advice`` is a valid table of recommended changes to a cluster.

    Its keys are either settings, which must exist, or parts of the topology, whose counts must be numbers.
    """
    if not isinstance(advice, Mapping):
        return False
    parsed_advice = Remedy.from_table({str(key): value for key, value in advice.items()})
    count_texts = [text for key, text in parsed_advice.topology.items() if key != MODE]  # a mode is no count
    return all(text.isdecimal() for text in count_texts) and all(map(is_setting, parsed_advice.settings))


def _is_list_of(values: object, is_item: Callable[[object], bool]) -> bool:
    return isinstance(values, list | tuple) and all(map(is_item, values))


def _is_repair(repair: object) -> bool:
    """Return whether a value is a `Repair` whose three texts are not empty."""
    if not isinstance(repair, Repair):
        return False
    texts = (repair.sign, repair.procedure, repair.source)
    return all(isinstance(text, str) and text for text in texts)


def _is_limit(limit: object) -> bool:
    """Return whether a value is a valid retention `Limit`: it has exactly one of `messages`, `size` and `age_s`, and no
    negative number. Only the age may be a float."""
    if not isinstance(limit, Limit) or not isinstance(limit.setting, str) or type(limit.overhead) is not int:
        return False
    given = [amount for amount in (limit.messages, limit.size, limit.age_s) if amount is not None]
    if len(given) != 1:
        return False
    (amount,) = given
    allowed_types = (int,) if limit.age_s is None else (int, float)
    return type(amount) in allowed_types and 0 <= amount < 2**63 and limit.overhead >= 0
