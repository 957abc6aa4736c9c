"""Has the Sentinels replace a healthy master without a loss."""

import contextlib
import time
from collections.abc import Callable
from typing import Any, Final

import redis

PAUSE_MS: Final = 30_000
PRIORITY: Final = "replica-priority"
NEVER_PROMOTED: Final = "0"
PROMOTED_FIRST: Final = "1"
REFRESH_S: Final = 12.0  # a Sentinel asks each replica for its priority every 10 s
PROMOTION_S: Final = 6.0
POLL_S: Final = 0.05


def begin_failover(sentinel: Any, master_name: str, master: Any) -> bool:
    """Have a Sentinel promote a replica that has everything. Before Valkey 9 it does not stop the master's writes for
    that, so they are paused here; return whether they were."""
    try:
        sentinel.execute_command("SENTINEL", "FAILOVER", master_name, "COORDINATED")
    except redis.ResponseError as error:
        if "wrong number of arguments" not in str(error).lower():
            raise
        master.client_pause(PAUSE_MS, all=False)
        sentinel.execute_command("SENTINEL", "FAILOVER", master_name)
        return True
    return False


def fail_over_to(sentinel: Any, master_name: str, master: Any, replica: Any, address: tuple[str, int]) -> None:
    """Have a Sentinel promote the replica at this address. The command names no replica, so this one has the best
    priority meanwhile. Raises RuntimeError or TimeoutError."""
    priority = replica.config_get(PRIORITY)[PRIORITY]
    if priority == NEVER_PROMOTED:
        raise RuntimeError(f"Sentinels promote no replica with {PRIORITY} {NEVER_PROMOTED}")
    replica.config_set(PRIORITY, PROMOTED_FIRST)
    try:
        _await(
            "the Sentinel has not seen the priority",
            REFRESH_S,
            lambda: _has_seen_best_priority(sentinel, master_name, address),
        )
        is_paused = begin_failover(sentinel, master_name, master)
        _await("the replica was not promoted", PROMOTION_S, lambda: replica.info("replication")["role"] == "master")
        if is_paused:  # a server that is paused applies nothing that its new master sends
            master.execute_command("REPLICAOF", *address)
            master.client_unpause()
    finally:
        replica.config_set(PRIORITY, priority)
        replica.config_rewrite()  # the promotion has written the other priority to the file


def _has_seen_best_priority(sentinel: Any, master_name: str, address: tuple[str, int]) -> bool:
    """Return whether a Sentinel knows that the replica at this address has the priority to be promoted first."""
    known = (
        replica for replica in sentinel.sentinel_slaves(master_name) if (replica["ip"], replica["port"]) == address
    )
    return any(str(replica["slave-priority"]) == PROMOTED_FIRST for replica in known)


def _await(failure: str, seconds: float, condition: Callable[[], bool]) -> None:
    """Wait for a condition. A promotion closes the server's connections, so a closed one counts as "not yet"."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(redis.ConnectionError):
            if condition():
                return
        time.sleep(POLL_S)
    raise TimeoutError(f"{failure} within {seconds:g} s")
