"""The outages of pairs and of groups with controllers, which promise no time for their recovery."""

import pytest

from checkers.checks.service.progress_with_quorum import check_unpromised_service
from checkers.checks.service.unowed_outages import REPEATED_FAULTS, UNOWED_OUTAGES
from checkers.results.result_warnings import WarningKind
from tests.unit.checkers.check_scripts import Script

PAIR = 'run clients=["client-1"] name_servers=["namesrv-1","namesrv-2"]'
CONTROLLERS = 'run controller name_servers=["namesrv-1","namesrv-2","namesrv-3"]'
OUTAGE = "load until 40 s: failed"


def record_of(folder, *phrases):
    script = Script(folder, "progress-with-quorum")
    script.do("; ".join([*phrases, "load until 45 s", "drain"]))
    return check_unpromised_service(script.facts())


def status(number, role, end=0):
    return f"lab status node=broker-a-{number} group=broker-a answered=true role={role} min=0 max={end}"


@pytest.mark.parametrize(("fault", "verdict"), [("kill broker-a-2", "valid"), ("kill broker-a-0", "unknown")])
def test_a_promoted_replacement_is_needed_like_any_master(tmp_path, fault, verdict):
    replaced = f"{status(0, 'ASYNC_MASTER')}; load until 2 s; inject destroy broker-a-1; {status(2, 'SLAVE')}"
    promoted = f"promote broker-a-2; {status(0, 'SLAVE')}; {status(2, 'ASYNC_MASTER')}; broker-a-2 leads term 2"
    record = record_of(tmp_path, PAIR, replaced, promoted, "load until 15 s", f"inject {fault}", OUTAGE, "heal kill")
    assert record.valid.word == verdict


@pytest.mark.parametrize(("copied", "verdict"), [(100, "unknown"), (99, "valid")])
def test_a_synchronous_pair_is_able_once_its_new_slave_has_caught_up(tmp_path, copied, verdict):
    replaced = f"inject destroy broker-a-1; {status(0, 'SYNC_MASTER', 100)}; {status(2, 'SLAVE', copied)}"
    record = record_of(tmp_path, f"{PAIR} groups.broker-a.copies=2", "load until 5 s", replaced, OUTAGE)
    assert record.valid.word == verdict


@pytest.mark.parametrize(
    ("faults", "verdict"),
    [
        ("inject kill namesrv-2 namesrv-3 id=f", "unknown"),
        ("inject partition cut=client-1|namesrv-2,namesrv-3 id=f", "unknown"),
        ("inject kill namesrv-2 namesrv-3 id=f; inject pause broker-a-1; wait 1 s; heal pause", "valid"),
        ("inject pause broker-a-0; wait 1 s; heal pause; inject kill namesrv-2 namesrv-3 id=f", "valid"),
    ],
)
def test_only_a_group_with_a_disturbed_broker_needs_its_controllers(tmp_path, faults, verdict):
    assert record_of(tmp_path, CONTROLLERS, "load until 5 s", faults, OUTAGE, "heal f").valid.word == verdict


def test_an_outage_of_deliveries_is_named_if_a_slow_name_server_excuses_it(tmp_path):
    script = Script(tmp_path, "progress-with-quorum")
    script.do(f'{PAIR} consumer_groups=["g"]; load until 1 s; c900 handles 0..4: ok')
    script.do("inject starve namesrv-2; load until 20 s; heal starve")
    script.do(f"c900 handles 5..{script.teller.sent - 1}: ok; drain")
    record = check_unpromised_service(script.facts())
    (outage,) = record.details[UNOWED_OUTAGES]
    assert (record.valid.word, outage["direction"], outage["obstacle"]) == ("valid", "delivery", "degraded")


@pytest.mark.parametrize(
    ("register_s", "copies", "verdict"), [(30, 2, "valid"), (10, 2, "unknown"), (30, 1, "unknown")]
)
def test_a_needed_slave_finds_a_promoted_master_at_its_next_registration(tmp_path, register_s, copies, verdict):
    nodes = 'groups.broker-a.nodes=["broker-a-0","broker-a-1","broker-a-2"]'
    run = f"{PAIR} system=python {nodes} groups.broker-a.copies={copies} routing.register_s={register_s}"
    failover = "inject destroy broker-a-0; promote broker-a-1; broker-a-1 leads term 2"
    assert record_of(tmp_path, run, "load until 5 s", failover, OUTAGE).valid.word == verdict


def repeated(fault, lasts_s, after="wait 0 s"):
    """Return twelve faults, one every three seconds, during which and between which all sends fail."""
    return "; ".join(
        f"inject {fault} id=f{second}; wait {lasts_s} s; heal f{second}; {after.format(term=second)}; "
        f"load until {second + 3} s: failed"
        for second in range(5, 41, 3)
    )


@pytest.mark.parametrize("fault", ["pause broker-a-0", "partition cut=client-1|rest"])
def test_brief_faults_do_not_renew_the_grace_period(tmp_path, fault):
    assert record_of(tmp_path, PAIR, "load until 5 s", repeated(fault, 0.3)).valid.word == "unknown"


@pytest.mark.parametrize(
    ("run", "faults", "reason"),
    [
        (PAIR, repeated("pause broker-a-0", 1.5), REPEATED_FAULTS),
        (PAIR, repeated("kill broker-a-0", 0.3), REPEATED_FAULTS),
        (
            f"{CONTROLLERS}; status all epoch=1",
            repeated("pause broker-a-0", 0.3, "status all epoch={term}"),
            REPEATED_FAULTS,
        ),
        ("run declared", f"inject partition cut=client-1|broker-a-1; {OUTAGE}; heal partition", "cut-link"),
    ],
    ids=["long pauses", "kills", "elections", "unknown leader"],
)
def test_an_outage_that_the_faults_may_explain_is_named(tmp_path, run, faults, reason):
    record = record_of(tmp_path, run, "load until 5 s", faults)
    assert record.valid.word == "valid"
    assert [outage["obstacle"] for outage in record.details[UNOWED_OUTAGES]] == [reason]


@pytest.mark.parametrize(("until_s", "count"), [(9, 0), (40, 1)])
def test_a_run_that_waives_the_check_names_a_long_outage_after_a_fault(tmp_path, until_s, count):
    script = Script(tmp_path, "progress-with-quorum")
    script.do(f"{PAIR} not_applicable.C15=unknown; load until 5 s; inject kill broker-a-0; heal kill")
    script.do(f"load until {until_s} s: failed; load until 45 s; drain")
    assert [warning.kind for warning in script.verdict("").remarks].count(WarningKind.UNOWED_OUTAGE) == count
