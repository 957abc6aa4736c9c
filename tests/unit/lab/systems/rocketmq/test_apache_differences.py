"""A run on our nodes says where Apache's servers are weaker for its plan and its faults, and otherwise nothing."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from checkers.explanation.warnings.vendor_servers import vendor_differences
from checkers.facts.faults.fault_effects import Effect
from lab.cli.run_and_judge import carry_out
from lab.cli.screens.result_screen import Screen, render_screen
from lab.plan.planfile import build_plan
from lab.systems.rocketmq.built_in.apache_differences import apache_claims
from lab.systems.rocketmq.claims import claims_of
from nemesis.catalogue import effects_of

SYNC = {"broker": {"brokerRole": "SYNC_MASTER"}}
PAIR = {"broker": {"brokerRole": "SYNC_MASTER", "inSyncReplicas": 2}}
COPIED = PAIR | {"cluster": {"returns": "copied", "promote_by": "restart"}}
REJECTING = {"load": {"consume": "push", "reconsume_share": 0.5}}
DLEDGER = {"cluster": {"mode": "dledger"}, "broker": {"flushDiskType": "ASYNC_FLUSH"}}
FAILOVER = ("kill:master", "promote:slave")
LAGGING_FAILOVER = ("partition:replication", *FAILOVER)


def vendor_claims(tables):
    plan = build_plan(tables, "the test's plan")
    return apache_claims(plan, claims_of(plan))


def fault(spec):
    effects = {Effect(effect) for effect in effects_of(spec).does}
    return SimpleNamespace(title=spec, effects=effects, touches=lambda _: "namesrv" not in spec)


@pytest.mark.parametrize(
    ("tables", "faults", "expected"),
    [
        (PAIR, ("kill:slave",), None),
        (PAIR, ("partition:replication", "destroy:master", "promote:slave"), None),
        (PAIR, FAILOVER, ("returning-slave-ahead",)),
        ({}, FAILOVER, None),  # our nodes promise no second copy either
        (COPIED, LAGGING_FAILOVER, None),
        (COPIED | REJECTING, FAILOVER, None),
        (COPIED | REJECTING, LAGGING_FAILOVER, ("retries-not-copied",)),
        (COPIED | {"load": {"workload": "timers"}}, LAGGING_FAILOVER, ("delays-after-lag",)),
        (PAIR, ("destroy:master", "promote:slave") * 2, ("emptied-slave-lacks-files",)),
        (PAIR, ("disk:master,how=full",), ("full-disk", "full-ext4")),
        (PAIR, ("disk:master,how=fail-syncs",), None),  # the default release has the fix
        ({"broker": {"flushDiskType": "SYNC_FLUSH"}}, ("power:all",), None),
        ({"broker": {"flushDiskType": "SYNC_FLUSH"}}, ("kill:master", "power:all"), ("checkpoint-after-kill",)),
        (DLEDGER, ("kill:namesrv",), None),
        (DLEDGER, ("kill:leader",), ("dledger-miscounted-log", "dledger-uncommitted-entries")),
    ],
)
def test_the_defects_follow_from_mode_load_and_faults(tables, faults, expected):
    claims = SimpleNamespace(vendor=replace(vendor_claims(tables), options=()))
    history = SimpleNamespace(meta=SimpleNamespace(claims=claims, flaws=(), groups={}))
    differences = vendor_differences(SimpleNamespace(history=history, faults=[*map(fault, faults)]), None)
    assert (differences and differences.defects) == expected


@pytest.mark.parametrize(("tables", "word"), [(SYNC, "inSyncReplicas=2"), ({"cluster": {"mode": "dledger"}}, "fsync")])
def test_a_weaker_promise_is_named(tables, word):
    (clause,) = vendor_claims(tables).weaker_promises
    assert word in clause.split()


def test_no_command_is_offered_for_a_plan_that_only_our_nodes_can_run():
    assert vendor_claims(COPIED).options == ("--system", "rocketmq")
    assert vendor_claims(SYNC | {"cluster": {"promote_by": "switch"}}).options == ()


def test_the_advice_for_a_second_copy_has_the_key_that_5x_needs():
    claims = claims_of(build_plan({}, "the test's plan"))
    assert claims.to_copy.settings == {"brokerRole": "SYNC_MASTER", "inSyncReplicas": "2"}
    assert "inSyncReplicas" in claims.needed_releases


@pytest.mark.slow
def test_the_first_screen_of_a_valid_run_has_the_difference_and_the_command(tmp_path):
    load = {"rate": 20, "clients": 2, "poll_pause": "500ms"}
    plan = build_plan(SYNC | {"simulated": True, "time_limit": "10s", "seed": 1, "load": load}, "the test's plan")
    verdict = carry_out(plan, tmp_path).verdict
    assert verdict
    screen = render_screen(verdict, verdict.summary, Screen())
    assert verdict.vendor_differences.render() in screen
    assert "--set simulated=false --system rocketmq" in screen
