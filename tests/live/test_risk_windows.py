"""The window before a fault shows acknowledgements that come a moment too early, and accuses no sound cluster."""

from pathlib import Path

import pytest

from tests.live.assessments import assessed
from tests.live.judged import lab
from tests.servers import server_or_skip

pytestmark = [pytest.mark.live("private-mounts", "loop-ext4", "fuse"), pytest.mark.thorough]

TOY = Path(__file__).with_name("early_system.py")
FAULTS = 20
POWER_CUTS = {
    "fsync": 'kind = "power:all,window=fsync"\nfor = "200ms"',
    "copy": 'kind = "power:leader,window=replication"\nfor = "3s"',
}


def after_power_cuts(folder, step, *, late, late_ms=0):
    """Return the verdict of a toy whose power is cut again and again while this step is stopped."""
    plan = f"""time_limit = "65s"
        cluster = {{system = "{TOY}", replicas = 3}}
        broker = {{late = "{late}", late_ms = {late_ms}}}
        load = {{rate = 20, clients = 6, hosts = 1, operation_timeout = "1s"}}
        drain = {{ready_for = "500ms"}}
        judge = {{gates = {{attempts_per_fault = 0}}}}
        """
    for number in range(FAULTS):
        plan += f'[[fault]]\nid = "f{number}"\n{POWER_CUTS[step]}\nat = "0s"\nawait_service = "20s"\n'
        plan += f'after = "f{number - 1}"\n' if number else ""
    (folder / "plan.toml").write_text(plan)
    verdict = lab(folder / "runs", "run", str(folder / "plan.toml")).verdict
    assert len(verdict["faults"]) == FAULTS
    return verdict


@pytest.mark.parametrize("late_ms", [0, 2])
@pytest.mark.parametrize("step", POWER_CUTS)
def test_nearly_every_power_cut_shows_a_step_that_follows_the_acknowledgement(tmp_path, step, late_ms):
    faults = after_power_cuts(tmp_path, step, late=step, late_ms=late_ms)["faults"]
    assert sum(fault["rpo"]["lost SEND_OK"] > 0 for fault in faults) >= FAULTS - 1


@pytest.mark.parametrize("step", POWER_CUTS)
def test_the_sound_toy_acknowledges_nothing_in_any_window(tmp_path, step):
    verdict = after_power_cuts(tmp_path, step, late="nothing")
    windows = [fault["sends"]["window"] for fault in verdict["faults"]]
    assert verdict["valid"] == "valid", verdict["why"]
    assert all(window["withheld"] and not window["acknowledged"] for window in windows)


PAIR = 'mode = "master-slave"\nreplicas = 2\n'
WAITING_MASTER = '[master]\nbrokerRole = "SYNC_MASTER"\n[broker]\ninSyncReplicas = 2'
CLUSTERS = {
    "valkey": ("valkey", "9.1.0", "", True),
    "acks-1": ("kafka", "4.1.0", '[client]\nacks = "1"', True),
    "async-master": ("rocketmq", "5.3.3", f'{PAIR}[master]\nbrokerRole = "ASYNC_MASTER"', True),
    "nats": ("nats", "2.12.1", "", False),
    "acks-all": ("kafka", "4.1.0", '[client]\nacks = "all"', False),
    "sync-master": ("rocketmq", "5.3.3", PAIR + WAITING_MASTER, False),
}


@pytest.mark.parametrize(("system", "version", "lines", "loses"), CLUSTERS.values(), ids=CLUSTERS)
def test_a_leader_without_power_loses_messages_unless_it_waits_for_a_follower(tmp_path, system, version, lines, loses):
    if system != "rocketmq":  # `lab assess` fetches its releases
        server_or_skip(system, version)
    (tmp_path / "plan.toml").write_text(f'[cluster]\nsystem = "{system}"\nversion = "{version}"\n{lines}\n')
    (row,) = assessed(tmp_path, str(tmp_path / "plan.toml"), "--only", "power-leader", "--no-advice")[1]["rows"]
    evidence = row["evidence"]
    assert (row["verdict"], row["lost"] > 0) == ("invalid" if loses else "valid", loses), row
    assert (evidence["kind"], evidence["count"] > 0, evidence["risk"]) == ("no-follower", True, loses)
