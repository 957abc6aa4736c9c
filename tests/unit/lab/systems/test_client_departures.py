"""Results list where the clients of a run depart from the defaults of their library."""

import json

import pytest

from checkers.report.terminal import render_text
from lab.errors import PlanError
from lab.plan.planfile import build_plan
from lab.systems.registry import driver_of
from lab.systems.rocketmq.clients import departures as rocketmq
from lab.systems.system_files.description import client_departures
from tests.simulated import SMALL, simulate

JAVA_PUSH = {"client": "java", "consume": "push"}
CONNECT = "com.rocketmq.remoting.client.connect.timeout"


def departures_of(system, load, client):
    plan = build_plan({"cluster": {"system": system}, "load": load, "client": client}, "plan")
    if system == "rocketmq":
        departures = rocketmq.client_departures(plan)
    else:
        departures = client_departures(driver_of(plan).system_file(plan), plan)
    return {departure.name: (departure.value, departure.default) for departure in departures}


@pytest.mark.parametrize(
    ("system", "load", "client", "name", "expected"),
    [
        ("rocketmq", JAVA_PUSH, {}, "persistConsumerOffsetInterval", ("500", "5000")),
        ("rocketmq", JAVA_PUSH | {"commit_every": "5s"}, {}, "persistConsumerOffsetInterval", None),
        ("rocketmq", JAVA_PUSH, {CONNECT: 500}, CONNECT, ("500", "3000")),
        ("rocketmq", JAVA_PUSH | {"client_version": "4.9.0"}, {}, "mqClientApiTimeout", None),
        ("rocketmq", {"consume": "push"}, {}, "commit_oneway", ("false", "true")),
        ("rocketmq", {"routing": "as-java"}, {}, "consumer.connect_timeout_s", ("1", "3")),
        ("rocketmq", {"routing": "as-java"}, {}, "producer.connect_timeout_s", None),
        ("rocketmq", {"client": "grpc"}, {}, "request_timeout", ("1", "3")),
        ("kafka", {}, {}, "retries", ("0", "2147483647")),
        ("kafka", {"client": "java"}, {}, "retries", None),
        ("kafka", {}, {"acks": -1}, "acks", None),
        ("kafka", {}, {"acks": 1}, "acks", ("1", "all")),
        ("kafka", {}, {"message.timeout.ms": 9000}, "message.timeout.ms", ("9000", "300000")),
        ("nats", {}, {}, "allow_reconnect", ("false", "true")),
        ("nats", {}, {"allow_reconnect": True}, "allow_reconnect", None),
        ("rabbitmq", {}, {}, "delivery_mode", ("2", "1")),
        ("rabbitmq", {}, {}, "confirms", None),
        ("rabbitmq", {}, {"confirms": False}, "confirms", ("false", "true")),
        ("valkey", {}, {"wait": 1}, "wait", ("1", "0")),
    ],
)
def test_an_option_is_listed_only_if_it_differs(system, load, client, name, expected):
    assert departures_of(system, load, client).get(name) == expected


@pytest.mark.parametrize(("system", "key"), [("valkey", "password"), ("nats", "nkeys_seed_str")])
def test_a_secret_is_masked(system, key):
    assert "open-sesame" not in departures_of(system, {}, {key: "open-sesame"})[key][0]


def test_a_file_that_returns_something_else_is_refused(monkeypatch):
    plan = build_plan({"cluster": {"system": "nats"}}, "plan")
    file = driver_of(plan).system_file(plan)
    monkeypatch.setattr(file.system, "client_departures", lambda settings, timeout_s: {"retries": 0})
    with pytest.raises(PlanError, match="client_departures"):
        client_departures(file, plan)


@pytest.mark.slow
def test_the_results_of_a_run_have_them(tmp_path):
    result = simulate(SMALL | {"time_limit": "10s"}, tmp_path)
    assert "retries=0 (default: 2)" in render_text(result.verdict)
    assert "retries=0 (default: 2)" in next(tmp_path.rglob("report.html")).read_text()
    stored = json.loads(result.folder.verdict.read_text())["client_departures"]
    assert {"name": "retries", "value": "0", "default": "2"} in stored
