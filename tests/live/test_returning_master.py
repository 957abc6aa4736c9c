"""The shipped plan: a master returns with its old file after another one was promoted, and must not split its group."""

import json
from pathlib import Path
from typing import Any

import pytest

from tests.examples import thorough
from tests.live.judged import Judged, events, lab, simulated_and_real

OLD = "broker-a-0"
NEW = "broker-a-1"


def logged(judged: Judged, node: str, *names: str) -> list[dict[str, Any]]:
    lines = (judged.run / "nodes" / node / "log.jsonl").read_text().splitlines()
    return [event for event in map(json.loads, lines) if event["event"] in names]


def sent(judged: Judged) -> tuple[dict[str, Any], list[str]]:
    """Which node took each message that was answered SEND_OK, and what the old master took after the promotion."""
    taken = {}
    late = []
    promoted = False
    addresses: dict[str, str] = {}
    for event in events(judged):
        if event["f"] == "meta":
            addresses = event["value"]["addresses"]
        promoted |= event["f"] == "promote"
        if event["f"] == "send" and event["type"] == "ok":
            node = addresses.get(event["node"], event["node"])
            if event["status"] == "SEND_OK":
                taken[event["value"]] = node
            if promoted and node == OLD:
                late.append(event["value"])
    assert promoted, "the history tells of the promotion"
    return taken, late


@pytest.mark.parametrize(("role", "code"), [thorough("SYNC_MASTER", 0), ("ASYNC_MASTER", 1)])
@simulated_and_real
def test_the_old_master_takes_nothing_and_keeps_what_only_it_has(
    lab_options: tuple[str, ...], role: str, code: int, tmp_path: Path
) -> None:
    options = ("--time-limit", "24s", "--set", f"brokerRole={role}")
    judged = lab(tmp_path, "run", "plans/returning-master.toml", *options, *lab_options)
    assert judged.code == code, str(judged)
    taken, late = sent(judged)
    assert late == [], "it has taken messages beside the promoted one"
    assert {NEW, OLD} == set(taken.values())
    assert logged(judged, OLD, "outranked"), "it says why"
    [kept] = logged(judged, OLD, "tail-kept")
    [cut] = logged(judged, OLD, "log-cut")
    assert logged(judged, OLD, "tail-kept", "log-cut") == [kept, cut], "told before it is cut"
    tail = (judged.run / "nodes" / OLD / "store/tails" / Path(kept["path"]).name).read_bytes()
    assert len(tail) == kept["bytes"] > 0
    new_log = b"".join(path.read_bytes() for path in sorted((judged.run / "nodes" / NEW / "store/commitlog").iterdir()))
    lost = [value for value in taken if value.encode() not in new_log]
    assert bool(lost) == (role == "ASYNC_MASTER")
    assert [value for value in lost if value.encode() not in tail] == [], "every promise that was lost is in the file"
