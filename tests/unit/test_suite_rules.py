"""The test suite cannot pass by skipping a headline, or by repeating a run that had enough CPU time."""

import os
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

from checkers.facts.facts import gather
from tests.live import judged
from tests.live.cpu_shortage import shortage_in, shortage_of_runs
from tests.unit.checkers.phrases import Teller
from tests.unit.checkers.raft import RaftStory

SKIPPING_TESTS = """
import pytest
from tests.skipped_headlines import ServerMissing

@pytest.fixture
def rabbitmq():
    raise ServerMissing("rabbitmq", "no download")

@pytest.mark.headline
def test_kafka():
    raise ServerMissing("kafka", "no download")

@pytest.mark.headline
def test_rabbitmq(rabbitmq): ...

@pytest.mark.headline
@pytest.mark.skipif(True, reason="no library for kafka")
def test_library(): ...

def test_no_headline(rabbitmq): ...
"""


@pytest.mark.parametrize(
    ("ci", "unavailable", "skipped"),
    [
        ("", "", {"test_kafka", "test_rabbitmq", "test_library", "test_no_headline"}),
        ("true", "", {"test_no_headline"}),
        ("true", "nats,kafka", {"test_kafka", "test_no_headline"}),
    ],
)
def test_ci_skips_a_headline_only_for_a_server_that_the_job_names(ci, unavailable, skipped, tmp_path):
    (tmp_path / "test_skips.py").write_text(SKIPPING_TESTS)
    variables = {"CI": ci, "BROKERLAB_UNAVAILABLE": unavailable, "PYTHONPATH": str(judged.ROOT)}
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "tests.skipped_headlines", "--junitxml=junit.xml"],
        cwd=tmp_path,
        env=os.environ | variables | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""},
        capture_output=True,
    )
    cases = ElementTree.parse(tmp_path / "junit.xml").findall(".//testcase[skipped]")
    assert {case.get("name") for case in cases} == skipped
    assert done.returncode == (1 if ci else 0)


@pytest.mark.parametrize(("waited_ms", "is_shortage"), [(200, False), (3000, True)])
def test_a_long_wait_of_one_node_is_a_shortage(waited_ms, is_shortage):
    teller = Teller(RaftStory(), Path())
    for phrase in (
        "load until 2 s",
        "status all starved_ns=0",
        "load until 6 s",
        f"status all starved_ns=0 broker-a-1.starved_ns={waited_ms * 10**6}",
        "drain",
    ):
        teller.tell(phrase)
    assert bool(shortage_in(gather(teller.story.history(), None))) is is_shortage


def test_a_stored_run_on_a_quiet_machine_shows_no_shortage():
    assert shortage_of_runs({judged.ROOT / "tests/released/histories/lab-steps.jsonl.zst"}) == ""


@pytest.mark.parametrize(
    ("code", "shortage", "runs"), [(judged.UNKNOWN, "", 1), (judged.UNKNOWN, "measured", 2), (1, "measured", 1)]
)
def test_only_an_unknown_run_with_a_shortage_is_repeated(code, shortage, runs, tmp_path, monkeypatch):
    started = []

    def run(folder, arguments):
        started.append(arguments)
        return judged.Judged(code, "", "", folder)

    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))  # for locks that no real run holds
    monkeypatch.setattr(judged, "made_again", [])
    monkeypatch.setattr(judged, "_run", run)
    monkeypatch.setattr(judged, "shortage_of_runs", lambda histories: shortage)
    judged.lab(tmp_path, "run")
    assert len(started) == runs
