"""The order in which the services of a compose file are started, with processes that the test ends."""

import asyncio
from collections import Counter, defaultdict
from pathlib import Path

import pytest

from lab.container_spec import Completed
from lab.infrastructure import NodeExit, NodeSpec
from lab.systems.compose import start_order
from lab.systems.compose.services import COMPLETED, HEALTHY, STARTED, HealthCheck, Service
from lab.systems.compose.start_order import StartOrder


class Containers:
    def __init__(self):
        self.starts = Counter()
        self.is_healthy = False
        self.checks = 0
        self.ports = []
        self._exit_codes = defaultdict(asyncio.Queue)

    async def spawn(self, spec):
        await self.start(spec.name)

    async def start(self, node):
        self.starts[node] += 1

    async def wait_exit(self, node, timeout_s):
        code = await self._exit_codes[node].get()
        return NodeExit(node, 1, self.starts[node], code, None, False, None, 0)

    async def run_in(self, node, argv, timeout_s):
        self.checks += 1
        return Completed(0 if self.is_healthy else 1, "")

    def listening_ports(self, node):
        return self.ports

    async def end(self, node, *codes):
        for code in codes:
            self._exit_codes[node].put_nowait(code)
        await at_rest()


async def at_rest():
    for _ in range(100):  # no task waits for any time, so each gets as far as it can
        await asyncio.sleep(0)


@pytest.fixture(autouse=True)
def without_pauses(monkeypatch):
    monkeypatch.setattr(start_order, "RESTART_S", 0)
    monkeypatch.setattr(start_order, "CHECK_EVERY_S", 0)


def play(scene, **definitions):
    async def whole():
        containers = Containers()
        services = {name: Service(name, name, "x", **fields) for name, fields in definitions.items()}
        order = StartOrder(services, lambda name: NodeSpec(name, name, (), 0, Path("/nowhere")), containers)
        await at_rest()
        await scene(containers, order)
        await order.close()

    asyncio.run(whole())


def test_a_service_starts_when_its_conditions_are_met_and_no_sooner():
    async def scene(containers, order):
        assert order.waiting() == ["broker", "ui"]
        await containers.end("job", 0)
        assert order.waiting() == ["broker", "ui"]
        containers.is_healthy = True
        await at_rest()
        assert list(containers.starts) == ["job", "keeper", "broker", "ui"]
        assert (order.completed, order.failures) == ({"job"}, {})

    broker = {"depends_on": {"job": COMPLETED, "keeper": HEALTHY}}
    keeper = {"health_check": HealthCheck(("probe",), interval_s=0)}
    play(scene, job={}, keeper=keeper, broker=broker, ui={"depends_on": {"broker": STARTED}})


def test_a_failed_job_keeps_back_all_that_wait_for_it():
    async def scene(containers, order):
        await containers.end("job", 2)
        assert list(containers.starts) == ["job"]
        assert order.failure_text("broker") == "broker was not started, because job ended with exit code 2"
        assert order.waiting() == []

    play(scene, job={}, broker={"depends_on": {"job": COMPLETED}}, ui={"depends_on": {"broker": STARTED}})


def test_a_service_that_never_gets_healthy_keeps_back_those_that_wait_for_it(monkeypatch):
    async def scene(containers, order):
        assert order.failures == {"broker": "was not started, because keeper did not become healthy"}

    monkeypatch.setattr(start_order, "HEALTHY_WITHIN_S", -1)
    keeper = {"health_check": HealthCheck(("probe",), interval_s=0, timeout_s=0)}
    play(scene, keeper=keeper, broker={"depends_on": {"keeper": HEALTHY}})


def test_a_service_is_started_again_as_often_as_the_file_allows():
    async def scene(containers, order):
        await containers.end("retried", *[1] * 15)
        assert order.retrying() == {"retried": "ended with exit code 1 after 15 starts"}
        await containers.end("retried", 0)
        await containers.end("once", 1)
        await containers.end("limited", 1, 1, 1)
        assert containers.starts == {"retried": 16, "once": 1, "limited": 3}
        assert (order.completed, set(order.failures), order.retrying()) == ({"retried"}, {"once", "limited"}, {})

    play(scene, retried={"restart": "on-failure"}, once={}, limited={"restart": "on-failure", "restarts_max": 2})


def test_a_service_starts_although_an_optional_one_has_failed():
    async def scene(containers, order):
        await containers.end("job", 2)
        assert (list(containers.starts), list(order.failures)) == (["job", "broker"], ["job"])

    play(scene, job={}, broker={"depends_on": {"job": COMPLETED}, "optional": {"job"}})


@pytest.mark.parametrize(
    "times", [{"interval_s": 3000}, {"interval_s": 0, "start_period_s": 1, "start_interval_s": 3000}]
)
def test_no_check_comes_earlier_than_in_an_engine_unless_the_service_listens(times):
    async def scene(containers, order):
        containers.is_healthy = True
        containers.ports = [4369]
        await at_rest()
        assert (containers.checks, order.waiting()) == (0, ["worker"])
        containers.ports = [4369, 5672]
        await at_rest()
        assert (containers.checks, order.waiting()) == (1, [])

    queue = {"health_check": HealthCheck(("probe",), **times), "published": {15672: 5672}}
    play(scene, queue=queue, worker={"depends_on": {"queue": HEALTHY}})
