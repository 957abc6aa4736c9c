"""Every shipped example goes through every form of output of `lab audit` and `lab assess`, and each is read back.

No server is started: a function of the plan stands in for each run.
"""

import json
import shlex
import shutil
import subprocess
from concurrent.futures import Future
from contextlib import nullcontext
from html.parser import HTMLParser
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.systems.driver import Review
from lab.systems.rocketmq.apache.driver import ApacheRocketMQ
from lab.systems.rocketmq.apache.release import Release
from tests.unit.lab.advice.assessment.played_assessment import SURVIVED, losing

EXAMPLES = Path(__file__).parents[4] / "examples"
NATIVE = sorted(f"audit/{path.name}" for path in (EXAMPLES / "audit").iterdir() if path.is_dir())
COMPOSED = sorted(f"compose/{path.name}" for path in (EXAMPLES / "compose").iterdir() if path.is_dir())
LOST = 137
SYNCING = {
    "kafka": {"log.flush.interval.messages": "1"},
    "nats": {"sync_interval": "always"},
    "rocketmq": {"flushDiskType": "SYNC_FLUSH"},
    "valkey": {"appendfsync": "always"},
}
"""By system, the settings that the stand-in asks for after a power cut."""


@pytest.fixture(params=[*NATIVE, *COMPOSED])
def example(request, tmp_path_factory, monkeypatch):
    """Copy an example to conf/ in the current folder, and return its name."""
    monkeypatch.chdir(tmp_path_factory.mktemp("c"))
    shutil.copytree(EXAMPLES / request.param, "conf")
    return request.param


def outcome_of(plan):
    """A power cut loses messages, unless the plan has the advice against it."""
    advice = SYNCING.get(plan.cluster.system, {})
    is_advised = advice and advice.items() <= plan.broker.items()
    return losing(LOST, advice) if plan.name == "power-all" and not is_advised else SURVIVED


@pytest.fixture
def stand_in_runs(monkeypatch, tmp_path):
    """Let `outcome_of` answer each run, on a machine without any server."""

    def submit(plan, name):
        future = Future()
        future.set_result(outcome_of(plan))
        return future

    executor = SimpleNamespace(submit=submit, slots=1)
    monkeypatch.setattr("lab.batch.suite.LocalExecutor", lambda *_: nullcontext(executor))
    monkeypatch.setattr("lab.advice.assessment.trials.candidate_runs.refuse_lacking", lambda plan: None)
    monkeypatch.setattr("lab.cli.assess.enter_namespace", lambda: None)
    monkeypatch.setattr("lab.systems.system_files.programs._sample_programs", lambda file, plan: ())
    monkeypatch.setattr(ApacheRocketMQ, "installed_review", lambda self, plan: Review())
    monkeypatch.setattr("lab.systems.rocketmq.apache.release.release", lambda name, part: Release(name, tmp_path))


def printed(*words):
    """Return the exit code and the standard output of a command."""
    result = CliRunner().invoke(main, words, catch_exceptions=False)
    assert result.stdout, result.output
    return result.exit_code, result.stdout


def text_of_page(path):
    texts = []
    parser = HTMLParser()
    parser.handle_data = texts.append
    parser.feed(Path(path).read_text())
    return " ".join(texts)


def apply(patch):
    """Run the command of a patch, which must change just the files that it names."""
    before = {path: path.read_bytes() for path in Path("conf").iterdir()}
    subprocess.run(shlex.split(patch["command"]), check=True)
    changed = {path.name for path, content in before.items() if path.read_bytes() != content}
    assert changed == {Path(name).name for name in patch["files"]}


@pytest.mark.slow
def test_each_output_of_an_audit_has_its_findings(example):
    code, text = printed("audit", "conf", "--json", "--sarif", "a.sarif", "--patch", "a.patch")
    result = json.loads(text)
    ids = [finding["id"] for finding in result["findings"]]
    assert ids
    assert [cluster["exit_code"] for cluster in result["clusters"]] == [code]

    (run,) = json.loads(Path("a.sarif").read_text())["runs"]
    assert [one["ruleId"] for one in run["results"]] == ids

    for options in ([], ["--markdown"]):
        assert printed("audit", "conf", *options)[0] == code
        shown = printed("audit", "conf", "--all", *options)[1]
        assert [one for one in ids if one not in shown] == []

    shutil.copytree("conf", "old")
    if result["patch"]["path"]:
        apply(result["patch"])
        after = json.loads(printed("audit", "conf", "--json")[1])
        assert {finding["id"] for finding in after["findings"]} != set(ids)
    assert json.loads(printed("audit", "conf", "--baseline", "old", "--json")[1])["answer"] == "no-less"


@pytest.mark.slow
def test_each_output_of_an_assessment_has_its_rows(example, stand_in_runs):
    command = ("assess", "conf", "--only", "kill-leader,power-all", "--no-latency")
    assert json.loads(printed(*command, "--dry-run", "--json")[1])["only"] == ["kill-leader", "power-all"]

    code, text = printed(*command, "--json")
    result = json.loads(text)
    (candidate,) = result["candidates"]
    assert (code, {row["event"]: row["lost"] for row in result["rows"]}) == (1, {"kill-leader": 0, "power-all": LOST})

    page = Path(result["page"])
    outputs = [text_of_page(page), page.with_suffix(".md").read_text()]
    for options in ([], ["--verbose"], ["--markdown"]):
        code, text = printed(*command, *options)
        assert code == 1
        outputs.append(text)
    advised = SYNCING.get(candidate["system"], {})
    for output in outputs:
        assert [word for word in (str(LOST), *advised) if word not in output] == []

    if candidate["system"] == "nats":  # slow-disk was left out, and its cost is known
        assert candidate["steps"][-1]["expected_worse"] == {"slow-disk": "degraded"}

    patches = [patch for patch in candidate["patches"] if patch["path"]]
    assert patches or not advised
    for patch in patches:
        apply(patch)


@pytest.mark.slow
@pytest.mark.parametrize("example", ["audit/nats"], indirect=True)
def test_each_list_of_topics_has_a_stream_and_its_consumer(example, stand_in_runs):
    audit = json.loads(printed("audit", "conf", "--json")[1])
    (candidate,) = json.loads(printed("assess", "conf", "--only", "kill-leader", "--json")[1])["candidates"]
    for holders in (
        audit["groups"],
        [audit["judged"]],
        *(one["findings"] for one in (audit, *audit["clusters"], candidate)),
    ):
        assert {tuple(one["topics"]) for one in holders} - {()} == {("ORDERS", "ORDERS/billing")}
