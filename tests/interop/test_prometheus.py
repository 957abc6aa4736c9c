"""A real Prometheus reads the metrics of `lab monitor`, and its rule fires; both tell the same receiver of alerts."""

import json
import os
import re
import shutil
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from benches.support.ports import free_ports
from lab.stages.observing.alert_webhook import alerts_in
from tests.interop.cluster import ROOT, OurCluster
from tests.interop.processes import Program

pytestmark = pytest.mark.interop

PATIENCE_S = 120.0
LIMITS = '[limits]\nno_master = "0s"\n'
CONFIG = """
global: {{ scrape_interval: 2s, evaluation_interval: 200ms }}
rule_files: [rules.yml]
scrape_configs: [{{ job_name: rocketmq, static_configs: [{{ targets: ["127.0.0.1:{metrics}"] }}] }}]
alerting: {{ alertmanagers: [{{ static_configs: [{{ targets: ["127.0.0.1:{receiver}"] }}] }}] }}
"""


@pytest.fixture(scope="module")
def prometheus() -> str:
    """The program. .ci/run brings it, so that one without it could not reach a registry."""
    found = shutil.which("prometheus")
    if found is None:
        pytest.skip("this machine lacks Prometheus (Debian's package prometheus)")
    return found


class Receiver:
    """Takes alerts as an Alertmanager does, and keeps them in the lab's words."""

    def __init__(self) -> None:
        self._some = threading.Condition()
        self._heard: list[tuple[str, bool, str]] = []
        outer = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                assert self.path == "/api/v2/alerts"
                assert all({"labels", "startsAt"} <= set(one) for one in json.loads(body))
                with outer._some:
                    outer._heard += alerts_in(body)
                    outer._some.notify_all()
                self.send_response(200)
                self.end_headers()

            def log_message(self, *args: object) -> None:
                pass

        self.server = HTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def wait(self, *wanted: tuple[str, bool, str]) -> None:
        """Until all of these have come: name, whether it begins, and the beginning of its text."""

        def came() -> bool:
            return all(
                any((name, firing) == one[:2] and one[2].startswith(text) for one in self._heard)
                for name, firing, text in wanted
            )

        with self._some:
            assert self._some.wait_for(came, PATIENCE_S), f"heard {self._heard}"


@pytest.fixture
def receiver() -> Iterator[Receiver]:
    made = Receiver()
    yield made
    made.server.shutdown()
    made.server.server_close()


def wait_for_result(url: str) -> None:
    """Until a query of Prometheus has one. While it starts, it refuses connections, and then answers 503."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            with urllib.request.urlopen(url, timeout=PATIENCE_S) as answer:
                if json.load(answer)["data"]["result"]:
                    return
        except urllib.error.HTTPError as refusal:
            refusal.close()
        except OSError:
            pass
        assert time.monotonic() < deadline, f"never came: {url}"
        time.sleep(0.05)


def test_prometheus_reads_the_metrics_and_fires_by_the_rule_of_the_page(
    prometheus: str, receiver: Receiver, tmp_path: Path
) -> None:
    """A master is killed and comes back: each begin and each end is told by `lab monitor` and by Prometheus."""
    page = (ROOT / "docs/production.md").read_text(encoding="utf-8")
    [rules] = re.findall(r"^```yaml\n(groups:.*?)^```", page, re.DOTALL | re.MULTILINE)
    heard = receiver.server.server_port
    metrics, web = free_ports(2)
    (tmp_path / "rules.yml").write_text(rules, encoding="utf-8")
    (tmp_path / "prometheus.yml").write_text(CONFIG.format(metrics=metrics, receiver=heard), encoding="utf-8")
    (tmp_path / "watch.toml").write_text(LIMITS, encoding="utf-8")
    cluster = OurCluster(tmp_path / "cluster")
    monitor = Program(
        "monitor",
        [
            *(sys.executable, "-m", "lab", "monitor", "-n", cluster.name_server, "--every", "200ms"),
            *("-c", str(tmp_path / "watch.toml"), "--listen", f"127.0.0.1:{metrics}"),
            *("--alertmanager", f"http://127.0.0.1:{heard}/api/v2/alerts"),
        ],
        tmp_path / "monitor",
        {"PYTHONPATH": os.pathsep.join(filter(None, (str(ROOT), os.environ.get("PYTHONPATH"))))},
    )
    asking = Program(
        "prometheus",
        [
            *(prometheus, f"--config.file={tmp_path / 'prometheus.yml'}", f"--storage.tsdb.path={tmp_path / 'data'}"),
            *(
                f"--web.listen-address=127.0.0.1:{web}",
                "--rules.alert.resend-delay=1s",
            ),  # at first it knows no receiver
        ],
        tmp_path / "prometheus",
    )
    programs = (monitor, asking)
    try:
        cluster.start()
        for program in programs:
            program.start()
        begun = ("RocketMQ_no_master broker-a", "broker-a takes no messages")
        fired = ("RocketMQ broker-a", "no_master: broker-a")
        wait_for_result(f"http://127.0.0.1:{web}/api/v1/query?query=sum(brokerlab_broker_up)%20%3D%3D%202")
        cluster.handle("kill-master")
        receiver.wait((begun[0], True, begun[1]), (fired[0], True, fired[1]))
        cluster.handle("start-master")
        receiver.wait((begun[0], False, begun[1]), (fired[0], False, fired[1]))
    except AssertionError as error:
        error.add_note("\n".join(program.words for program in programs))
        raise
    finally:
        for program in programs:
            program.stop()
        cluster.stop()
