"""How lose-zone, restart, restart-all and consumer-away follow a user's files."""

import pytest

from lab.advice.assessment.result import Goal
from lab.advice.assessment.trials.candidate_runs import Gate
from lab.advice.assessment.trials.rows import untried_row
from lab.advice.discovery.reading import read_configuration
from lab.advice.events.claimed_advice import claimed_steps
from lab.advice.events.forecasts import forecast_of
from lab.advice.events.placement import HOST, ZONE, Placement
from lab.advice.findings.forecast import Loss, Service
from lab.apps.fault_steps.target import NotApplicableError
from lab.errors import PlanError
from tests.assessments import row_with
from tests.stateful_sets import stateful_set
from tests.unit.lab.advice.audit.clusters import EXAMPLES, edited
from tests.unit.lab.advice.events.fitted_events import Fitted

pytestmark = pytest.mark.slow

PORT = {"tcpSocket": {"port": 4222}}
SLEEP = {"exec": {"command": ["/bin/sh", "-c", "sleep 10"]}}
SCRIPT = {"exec": {"command": ["/ready.sh"]}}


@pytest.mark.parametrize(
    ("zones", "sync", "fault", "loss", "service"),
    [
        ("3", "2m", "leader,window=replication", Loss.NONE, Service.CONTINUES),
        ("a,b,b", "2m", "leader+follower,window=outside-replication", Loss.BOUNDED, Service.STOPS),
        ("2", "always", "leader+follower,window=fsync+outside-replication", Loss.NONE, Service.STOPS),
        ("1", "2m", "all,window=fsync", Loss.BOUNDED, Service.STOPS),
    ],
)
def test_the_worst_zone_fails(zones, sync, fault, loss, service):
    fitted = Fitted("lose-zone", EXAMPLES / "nats", zones=zones, settings=[f"sync_interval={sync}"])
    assert (fitted.faults, fitted.forecast.loss, fitted.forecast.service) == ([f"power:{fault}"], loss, service)
    assert ("shared-zone" in fitted.findings) == (service is Service.STOPS)
    assert Gate(accepted=["power-all"]).accepts(fitted.event) == (zones == "1")


def test_an_fsync_does_not_help_a_zone_whose_stores_are_ephemeral(tmp_path):
    files = stateful_set(tmp_path, is_ephemeral=True)
    assert Fitted("lose-zone", files, zones="2", settings=["sync_interval=always"]).forecast.loss is Loss.UNBOUNDED


def test_racks_give_a_placement_and_a_zone_of_controllers_can_be_the_worst(tmp_path):
    files = edited(tmp_path / "kafka", "kafka", ("broker-3.*", "zone-3", "zone-2"))
    assert Fitted("lose-zone", files).faults[0].count("follower") == 1
    fitted = Fitted("lose-zone", files, zones="a,b,c,controller=a,d,d")
    assert (fitted.faults, fitted.forecast.service) == (["power:controller-2+controller-3"], Service.STOPS)


def test_a_host_takes_its_master_and_its_name_server(tmp_path):
    for number, role in enumerate(("SYNC_MASTER", "SLAVE")):
        lines = f"brokerName=a\nbrokerId={number}\nbrokerRole={role}\nbrokerIP1=10.0.0.{number + 1}\n"
        (tmp_path / f"{number}.conf").write_text(f"{lines}namesrvAddr=10.0.0.1:9876;10.0.0.2:9876\n")
    power, promotion = Fitted("lose-zone", tmp_path).faults
    assert (power.partition(",")[0], promotion) == ("power:broker-a-0+namesrv-1", "promote:follower")


@pytest.mark.parametrize(
    ("zones", "topology"),
    [("a,b,c,d", {}), ("a,b,b,a", {"--replicas": "3"}), ("a,b,a,b", {"--replicas": "3", "--zones": "3"})],
)
def test_synchronous_pairs_that_one_zone_stops_get_a_third_replica(zones, topology):
    fitted = Fitted("lose-zone", EXAMPLES / "rocketmq", zones=zones)
    assert fitted.forecast.service is (Service.STOPS if topology else Service.DEGRADED)
    first = claimed_steps(fitted.subject, [fitted.event])[Goal.ONE_NODE]
    assert {key: value for key, value in first.items() if key.startswith("--")} == topology
    after = forecast_of(fitted.event.after(first), fitted.subject.changed(first).claims)
    assert (after.loss, after.service) == (Loss.NONE, Service.DEGRADED)


@pytest.mark.parametrize(("has_volume", "replicas", "loss"), [(False, 1, True), (True, 1, False), (False, 3, False)])
def test_a_crash_empties_a_pod_without_a_volume(tmp_path, has_volume, replicas, loss):
    container = {} if has_volume else {"volumeMounts": [{"name": "conf", "mountPath": "/etc/nats"}]}
    files = stateful_set(tmp_path, is_ephemeral=True, container=container)
    assert bool(Fitted("bounce-leader", files, settings=[f"topic.num_replicas={replicas}"]).forecast.loss) == loss


def test_pods_that_are_tied_to_a_zone_fail_together(tmp_path):
    files = stateful_set(tmp_path, pod={"nodeSelector": {"topology.kubernetes.io/zone": "a"}})
    assert Fitted("lose-zone", files).event.accepted_with == "power-all"


@pytest.mark.parametrize(
    ("domain", "known", "spreads", "replicas", "together"),
    [
        (ZONE, "ab", False, 3, 1),
        (ZONE, "aab", False, 5, 2),
        (HOST, "aa", False, 3, 3),
        (HOST, "aab", False, 7, 2),
        (ZONE, "aabbcc", True, 3, 1),
        (ZONE, "abcabc", False, 3, 2),
    ],
)
def test_a_placement_extends_to_any_number_of_replicas(domain, known, spreads, replicas, together):
    assert Placement(domain, "", (tuple(known),), spreads_replicas=spreads).most_replicas(replicas) == together


@pytest.mark.parametrize("zones", ["", "0", "65", "a,,b", "a+b", "a,a,b,b", "a,proxy=b", "controller=a"])
def test_wrong_zones_are_refused(zones):
    with pytest.raises(PlanError, match="--zones"):
        read_configuration(EXAMPLES / "nats", zones=zones, with_server=False)


@pytest.mark.parametrize("name", ["lose-zone", "consumer-away"])
def test_an_event_needs_a_placement_or_more_than_ordinary_retention(name):
    fitted = Fitted(name, None, system="kafka")
    assert fitted.forecast is None
    with pytest.raises(NotApplicableError):
        fitted.event.steps(fitted.target)


@pytest.mark.parametrize(
    ("keys", "rolling", "is_ordered"),
    [
        ({}, "grace=30s,wait=port", False),
        ({"probe": PORT, "spec": {"minReadySeconds": 9}}, "grace=30s,wait=port,settle=9s", True),
        ({"probe": PORT, "spec": {"podManagementPolicy": "Parallel"}}, "grace=30s,wait=port", False),
        ({"probe": PORT, "container": {"lifecycle": {"preStop": SCRIPT}}}, "grace=30s", True),
        ({"probe": PORT, "container": {"lifecycle": {"preStop": SLEEP}}}, "grace=30s,handover=no", True),
        ({"probe": SCRIPT, "pod": {"terminationGracePeriodSeconds": 5}}, "grace=5s,handover=no", False),
    ],
)
def test_restarts_follow_a_stateful_set(tmp_path, keys, rolling, is_ordered):
    files = stateful_set(tmp_path, **keys)
    assert Fitted("restart", files).faults == [f"roll,{rolling}"]
    assert ("start=ordered" in Fitted("restart-all", files).faults[0]) == is_ordered


def test_without_manifests_a_restart_only_sends_the_stop_signal():
    assert Fitted("restart", EXAMPLES / "nats").faults == ["roll,handover=no"]


@pytest.mark.parametrize(("check", "is_found"), [("check_running", True), ("ping", False)])
def test_the_audit_warns_of_an_ordered_start_whose_probe_needs_peers(tmp_path, check, is_found):
    files = stateful_set(tmp_path, "rabbitmq", probe={"exec": {"command": ["rabbitmq-diagnostics", check]}})
    assert ("ordered-start" in Fitted("restart-all", files).findings) == is_found


@pytest.mark.parametrize(
    ("setting", "changed", "scaled"),
    [
        ("topic.max_age=1h", (), {"topic.max_age": "8s"}),
        ("topic.max_age=1h", ["topic.max_age"], {}),
        ("topic.max_msgs=50000", ["topic.discard"], {"topic.max_msgs": "100"}),
        ("topic.max_msgs=50", (), {}),
    ],
)
def test_a_limit_is_scaled_down_unless_advice_removes_it(setting, changed, scaled):
    fitted = Fitted("consumer-away", None, changed, system="nats", settings=["topic.retention=workqueue", setting])
    assert (fitted.event.settings(fitted.target), fitted.forecast.loss) == (scaled, Loss.UNBOUNDED)


@pytest.mark.parametrize(
    ("system", "settings", "is_error"),
    [
        ("nats", ["topic.max_age=1h"], False),
        ("nats", ["topic.max_age=5m"], True),
        ("nats", ["topic.retention=workqueue", "topic.max_msgs=50000"], False),
        ("nats", ["topic.retention=workqueue", "topic.max_msgs=50000", "topic.max_age=1m"], True),
        ("kafka", ["log.retention.hours=1"], False),
        ("rabbitmq", ["topic.x-max-length=100000"], False),
        ("rocketmq", ["fileReservedTime=2"], False),
        ("valkey", ["maxmemory=1gb", "maxmemory-policy=allkeys-lru"], True),
    ],
)
def test_a_loss_beyond_a_limit_counts_only_for_an_error_or_a_named_event(system, settings, is_error):
    def gate_after_loss(event):
        return row_with(untried_row(event, ""), verdict="invalid", lost=91).gate

    fitted = Fitted("consumer-away", None, system=system, settings=settings)
    assert gate_after_loss(fitted.event) == ("invalid" if is_error else "valid")
    assert gate_after_loss(fitted.event.as_named()) == "invalid"


@pytest.mark.parametrize(
    ("setting", "absence", "scaled_ack_wait"),
    [
        ("client.ack_wait=5s", "24s", "5s"),
        ("client.ack_wait=1h", "30s", "8s"),
        ("client.ack_policy=none", "14s", None),
    ],
)
def test_a_consumer_of_nats_stays_away_for_the_ack_wait_of_its_last_message_too(setting, absence, scaled_ack_wait):
    settings = ["topic.retention=interest", "client.inactive_threshold=1m", setting]
    fitted = Fitted("consumer-away", None, system="nats", settings=settings)
    (step,) = fitted.event.faults(fitted.target)
    assert (step["for"], fitted.event.settings(fitted.target).get("client.ack_wait")) == (absence, scaled_ack_wait)
