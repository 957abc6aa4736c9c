"""An unchanged service: requests drive it, it finds the cluster on localhost, and its database is taken away."""

import re
import socket
import subprocess
import sys
from pathlib import Path

import pytest

import brokerlab
from tests.servers import server_or_skip

pytestmark = [pytest.mark.live, pytest.mark.timeout(600)]

SHOP = [sys.executable, str(Path(__file__).with_name("web_shop.py"))]
REQUEST = "curl -fsS localhost:8000/{key}"
QUERY = 'psql -Atc "SELECT id FROM bills"'
OUTAGE = """
[[fault]]
kind = "disconnect:database"
at = "2s"
for = "3s"
"""
SMALL = {"topics": ["orders"], "replicas": 1, "proxies": 0}
BEHAVIOURS = {
    "swallows": (1, "during the outage of the database"),
    "swallows-behind-a-pool": (1, "during the outage of the database"),
    "never-reconnects": (1, "during the outage of the database"),
    "retries": (0, "valid: all"),
    "crashes": (0, "and was started again"),
    "dead-letters": (0, "in the dead-letter queue orders-dlq"),
}


def tried(folder, broker, behaviour, *options):
    """Return the exit code of a trial of the shop, and its output on one line."""
    if broker == "nats":
        server_or_skip(broker)
        options += ("--system", broker)
    command = [sys.executable, "-m", "lab", "try", "--topic", "orders", "--request", REQUEST, *options]
    command += ["--consumer", " ".join([*SHOP, broker, "worker", behaviour]), "--handled-query", QUERY]
    done = subprocess.run(
        [*command, "--", *SHOP, broker, "api"], cwd=folder, capture_output=True, text=True, check=False
    )
    (folder / "output.txt").write_text(done.stderr + done.stdout)
    return done.returncode, " ".join((done.stderr + done.stdout).split())


@pytest.mark.thorough
@pytest.mark.parametrize("broker", ["rocketmq", "nats"])
@pytest.mark.parametrize("habit", ["swallows", "retries", "crashes"])
def test_the_default_trial_takes_the_database_away(database_port, tmp_path, broker, habit):
    limit = ("--resume-within", "20s") * (habit == "swallows")
    code, output = tried(tmp_path, broker, habit, "--reach", database_port, *limit)
    assert (code, BEHAVIOURS[habit][1] in output) == (BEHAVIOURS[habit][0], True), output


@pytest.mark.parametrize(
    "habit",
    [
        "swallows-behind-a-pool",
        "crashes",
        *(pytest.param(habit, marks=pytest.mark.thorough) for habit in ("never-reconnects", "dead-letters")),
    ],
)
def test_a_plan_names_the_outage(database_port, tmp_path, habit):
    (tmp_path / "plan.toml").write_text(f'time_limit = "10s"\n{OUTAGE}')
    options = ("--plan", "plan.toml", "--reach", database_port, "--resume-within", "10s")
    code, output = tried(tmp_path, "nats", habit, *options)
    assert (code, BEHAVIOURS[habit][1] in output) == (BEHAVIOURS[habit][0], True), output


def test_a_failed_start_names_the_exit_and_the_option(database_port, tmp_path):
    code, output = tried(tmp_path, "rocketmq", "retries", "--set", "cluster.replicas=1")
    result = r"unknown: web_shop.py-1 exited with code 1 at its start; its last lines: .* Connection refused .* "
    assert code == 3
    assert re.search(f"{result}add --reach {database_port};", output), output
    assert ("localhost:8000," in output, "send more" in output, "let it finish" in output) == (False, False, False)


def connect_to(*addresses):
    for address in addresses:
        try:
            socket.create_connection(address, 5).close()
            sys.stdout.write("reached {} {}\n".format(*address))
        except OSError:
            sys.stdout.write("missed {} {}\n".format(*address))


def test_programs_reach_the_cluster_and_the_named_ports_and_nothing_else(tmp_path):
    with (
        socket.create_server(("127.0.0.1", 0)) as named,
        socket.create_server(("127.0.0.1", 0)) as other,
    ):
        port, other_port = named.getsockname()[1], other.getsockname()[1]
        with brokerlab.cluster(out=tmp_path, reach=[port], aliases=["mq", "old-mq:19876"], **SMALL) as cluster:
            own = cluster.node("leader").address.partition(":")[0]
            good = [("localhost", port), ("mq", port), ("localhost", 9876), ("mq", 9876), ("old-mq", 19876)]
            bad = [("localhost", other_port), ("mq", other_port), ("127.0.0.2", port), (own, port)]
            program = cluster.spawn(connect_to, *good, *bad)
            assert program.wait() == 0
            expected = [*(f"reached {at} {port}" for at, port in good), *(f"missed {at} {port}" for at, port in bad)]
            assert program.output.splitlines() == expected
            assert f"add reach=[{other_port}]" in cluster.story()
        other.setblocking(False)
        with pytest.raises(BlockingIOError):
            other.accept()


def follow_master():
    import time

    import redis

    while True:
        try:
            with redis.Redis(socket_timeout=1, retry=None) as server:
                sys.stdout.write("{role} {run_id}\n".format(**server.info()))
        except redis.RedisError:
            sys.stdout.write("failed\n")
        time.sleep(0.1)


def test_localhost_follows_the_master_of_valkey_and_a_partition_cuts_it(tmp_path):
    server_or_skip("valkey")
    with brokerlab.cluster(system="valkey", topics=["orders"], out=tmp_path) as cluster:
        program = cluster.spawn(follow_master)
        first = program.wait_for("master").split()[1]
        with cluster.fault("kill:leader"):
            program.wait_for(re.compile(f"master (?!{first})"))
        with cluster.fault("partition", program):
            program.wait_for("failed", new=True)
        program.wait_for("master", new=True)
        assert "slave" not in program.output


def test_a_test_drives_a_service_and_takes_its_database_away(database_port, tmp_path):
    def bills():
        return subprocess.run(QUERY, shell=True, capture_output=True, text=True, check=True).stdout.split()

    with brokerlab.cluster(out=tmp_path, reach=[int(database_port)], **SMALL) as cluster:
        billing = cluster.spawn(*SHOP, "rocketmq", "worker", "swallows", handled=bills)
        api = cluster.spawn(*SHOP, "rocketmq", "api", request=REQUEST)
        api.requests.wait_for("acknowledged")
        assert cluster.unhandled(api.acknowledged, billing) == []
        with cluster.fault("disconnect:database"):
            for _ in range(3):
                billing.wait_for("the database failed")
        key = api.requests.wait_for("acknowledged", new=True).split()[1]
        assert cluster.unhandled([key], billing) == []
        verdict = cluster.judge(resume_within=5)
        assert verdict.valid.word == "invalid"
        assert "during the outage of the database" in cluster.story()
