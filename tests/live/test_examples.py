"""The cheapest real run of each folder of examples/ that no other test of CI runs.

`make test-all` has their other cases. tests/unit/test_example_folders.py says which test runs which folder.
"""

import subprocess
import sys

import pytest

from nodes import proxy
from tests.compose_files import use_stand_ins
from tests.interop.conftest import release_or_skip
from tests.interop.golang import go_for
from tests.live.example_servers import provide
from tests.live.judged import ROOT, TIMEOUT_S, lab, with_few_polls, with_others
from tests.servers import server_or_skip

pytestmark = [pytest.mark.live, pytest.mark.timeout(900)]

EXAMPLES = ROOT / "examples"
needs_grpc = pytest.mark.skipif(not proxy.is_installed(), reason="this machine lacks the extra grpc")
needs_containers = pytest.mark.live("containers", "private-mounts", "loop-ext4")


def assert_ends(code, words, *command, cwd):
    with with_others():
        done = subprocess.run(command, cwd=cwd, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert (done.returncode, words in done.stdout) == (code, True), done.stdout + done.stderr


def assert_one_test_passes(folder, tmp_path, *options):
    command = (sys.executable, "-m", "pytest", "-p", "no:cacheprovider", f"--basetemp={tmp_path / 'left'}", *options)
    assert_ends(0, "1 passed", *command, cwd=EXAMPLES / folder)


def assert_loses(judged):
    assert (judged.code, judged.verdict["lost"] > 0) == (1, True), str(judged)


def test_billing_service(tmp_path):
    server_or_skip("kafka")
    assert_one_test_passes("billing-service", tmp_path)


@pytest.mark.parametrize(
    ("code", "words", "options"),
    [(1, "invalid: ", ()), pytest.param(0, "valid: all", ("--env", "SHOP_SAFE=1"), marks=pytest.mark.thorough)],
)
def test_http_service(database_port, tmp_path, code, words, options):
    server_or_skip("kafka")
    command = [sys.executable, "-m", "lab", "try", "--system", "kafka", "--topic", "orders", "--reach", database_port]
    command += ["--request", "curl -fsS localhost:8000/orders -d id={key}", "--out", str(tmp_path), *options]
    command += ["--consumer", f"{sys.executable} worker.py", "--handled-query", 'psql -Atc "SELECT id FROM invoices"']
    assert_ends(code, words, *command, "--", sys.executable, "api.py", cwd=EXAMPLES / "http-service")


@needs_containers
def test_compose(tmp_path, monkeypatch):
    server_or_skip("rabbitmq")
    use_stand_ins(monkeypatch, "rabbitmq")
    assert_loses(lab(tmp_path, "run", "examples/compose/rabbitmq/compose.yml"))


def test_etcd(tmp_path, monkeypatch):
    provide("etcd", tmp_path / "server", monkeypatch)
    judged = lab(tmp_path, "run", "examples/etcd/partition.toml", "--set", "client.reads=serializable")
    assert (judged.code, "linearizable" in judged.out) == (1, True), str(judged)


def test_experiments(tmp_path):
    script = EXAMPLES / "experiments/lost_master.py"
    assert_ends(1, "brokerRole=ASYNC_MASTER", sys.executable, script, "ASYNC_MASTER", cwd=tmp_path)


def test_ledger_pipeline(tmp_path):
    server_or_skip("kafka")
    assert_one_test_passes("ledger-pipeline", tmp_path)


def test_libraries(tmp_path):
    source = EXAMPLES / "libraries/rocketmq-client-go"
    subprocess.run([go_for(source), "build", "-buildvcs=false", "-o", tmp_path / "shop", "."], cwd=source, check=True)
    options = ("--topic", "orders", "--acknowledged", r"placed (\S+)", "--nemesis", "kill:follower", "--seed", "7")
    options += ("--plan", with_few_polls(tmp_path), "--time-limit", "10s")
    assert_ends(0, "valid: all ", sys.executable, "-m", "lab", "try", *options, "--", "./shop", "place", cwd=tmp_path)


def test_mosquitto(tmp_path, monkeypatch):
    pytest.importorskip("paho.mqtt")
    provide("mosquitto", tmp_path / "server", monkeypatch)
    assert_loses(lab(tmp_path, "run", "examples/mosquitto/kill.toml"))


def test_nsq(tmp_path, monkeypatch):
    provide("nsqd", tmp_path / "server", monkeypatch)
    assert_loses(lab(tmp_path, "run", "examples/nsq/kill.toml"))


@needs_grpc
def test_payment_service(tmp_path):
    assert_one_test_passes("payment-service", tmp_path, "-k", "disk")


def test_postgres(postgres, tmp_path):
    judged = lab(tmp_path, "run", "examples/postgres/asynchronous-standby.toml")
    assert (judged.code, "synchronous_standby_names=walreceiver" in judged.out) == (1, True), str(judged)


def test_rocketmq_reports(tmp_path):
    command = ("sh", EXAMPLES / "rocketmq-reports/run.sh", "SlaveAhead", release_or_skip("5.5.1", "server").lib)
    assert_ends(1, "misses 20 of 40 acknowledged", *command, cwd=tmp_path)


@needs_grpc
def test_rocketmq5_defects(tmp_path):
    script = EXAMPLES / "rocketmq5-defects/show.py"
    assert_ends(0, "the defect did not show", sys.executable, script, "9431", "--own-nodes", cwd=tmp_path)


@needs_containers
def test_shop_service(tmp_path, monkeypatch):
    server_or_skip("nats")
    use_stand_ins(monkeypatch, "nats")
    assert_one_test_passes("shop-service", tmp_path, "-k", "power")
