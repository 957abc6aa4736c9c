"""Producers and consumers are killed, paused and cut off in whole runs, and injectors that do nothing are noticed."""

from pathlib import Path

import pytest

from tests.examples import thorough
from tests.live.judged import SIMULATED, UNKNOWN, Judged, events, lab, simulated_and_real

LOAD = 'time_limit = "10s"\n[load]\nrate = 60\nclients = 4\nhosts = 2\nhandling = "20ms"\npoll_pause = "100ms"\n'


def run(folder: Path, keys: str, faults: list[tuple[str, int, int | None]], *options: str) -> Judged:
    """Run a plan with further keys, and with faults that begin and last at whole seconds."""
    tables = "".join(
        f'[[fault]]\nkind = "{kind}"\nat = "{at}s"\n' + (f'for = "{lasting}s"\n' if lasting else "")
        for kind, at, lasting in faults
    )
    (plan := folder / "plan.toml").write_text(f"{LOAD}{keys}\n{tables}")
    return lab(folder / "runs", "run", str(plan), "--seed", "1", *options)


@simulated_and_real
@pytest.mark.parametrize("consume", ["pull", "push"])
def test_killed_workers_are_succeeded_by_new_processes(lab_options, consume, tmp_path):
    """The last kill lasts into the drain, whose commands then go to the successor."""
    faults = [("kill:clients", 3, 1), ("kill:client-1", 8, None)]
    judged = run(tmp_path, f'consume = "{consume}"', faults, *lab_options)
    assert judged.code == 0, str(judged)
    history = list(events(judged))
    healed_ns = next(event["time"] for event in history if event["f"] == "kill" and event["value"]["action"] == "heal")
    invoked = [event for event in history if event["type"] == "invoke"]
    before, after = ({e["process"] for e in invoked if (e["time"] > healed_ns) == is_later} for is_later in (0, 1))
    assert after
    assert before.isdisjoint(after)
    assert len(invoked) == sum(isinstance(event["process"], int) for event in history) - len(invoked)


@simulated_and_real
def test_the_brokers_are_not_blamed_for_a_client_that_is_paused_or_cut_off(lab_options, tmp_path):
    """The last pause ends in the drain, when its worker must not send what it has missed."""
    faults = [("pause:producer", 2, 2), ("partition:isolate-consumer", 5, 2), ("pause:consumer", 9, None)]
    judged = run(tmp_path, "[judge.bounds]\nrto_s = 1.5", faults, *lab_options)
    assert judged.code == 0, str(judged)
    load_end_ns = next(event["time"] for event in events(judged) if event["value"] == "load-end")
    sends = [event for event in events(judged) if (event["type"], event["f"]) == ("invoke", "send")]
    assert all(send.get("sentinel") for send in sends if send["time"] > load_end_ns)


@simulated_and_real
@pytest.mark.parametrize(
    ("fault", "flaw", "finding"),
    [
        ("kill:consumer", "no-kill", "unproven-injection"),
        ("kill:consumer", "no-start", "unproven-heal"),
        ("pause:producer", "no-pause", "unproven-injection"),
        ("pause:producer", "no-resume", "unproven-heal"),
        thorough("partition:isolate-consumer", "no-cut", "unproven-injection"),
        thorough("partition:isolate-producer", "no-restore", "unproven-heal"),
    ],
)
def test_an_injector_that_leaves_a_client_alone_is_noticed(lab_options, fault, flaw, finding, tmp_path):
    judged = run(tmp_path, "", [(fault, 3, 2)], "--lever-flaw", flaw, *lab_options)
    assert judged.code == UNKNOWN, str(judged)
    assert judged.record("C19")["counts"][f"{finding} (undecided)"] == 1


def test_a_consumer_that_overlooks_a_message_is_not_excused_by_a_kill(tmp_path):
    judged = run(tmp_path, 'consume = "push"', [("kill:consumer", 6, 1)], "--client-flaw", "overlook", *SIMULATED)
    assert judged.code == 1, str(judged)
