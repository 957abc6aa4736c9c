"""Screens and pages of a system with a system file: its own words, its claims, and checks that judged nothing."""

import base64
import json
import re
import zlib

import pytest

from checkers.check_catalogue import DESCRIPTIONS, meaning_of
from checkers.declarations.words import Words
from checkers.judging.judgement import judge
from checkers.report.html import render_html
from checkers.report.terminal import render_text
from lab.cli.screens.result_screen import check_text, result_text
from lab.plan.planfile import build_plan, write_plan
from lab.stages.results.comparison import compare
from tests.batch_results import comparison_text
from tests.unit.checkers.partitioned import BROKERS, KAFKA_WORDS, PartitionedStory, failover

ROCKETMQ_WORDS = re.compile(r"rocketmq|SEND_OK|SYNC_FLUSH|dledger|master|slave|name ?s\w*r?v|(?<!leader )epoch", re.I)
PACKED = re.compile(r"[A-Za-z0-9+/=]{200,}")


def data_of(page):
    packed = re.search(r'id="run-data"[^>]*>([^<]+)', page)[1]
    return json.loads(zlib.decompress(base64.b64decode(packed)))


def stored(story, folder):
    """Judge a story, and keep its plan and verdict as a run does."""
    folder.mkdir()
    (folder / "plan.toml").write_text(write_plan(build_plan({"cluster": {"system": "kafka"}}, "a test")))
    history = story.end().history()
    verdict = judge(history, folder)
    (folder / "verdict.json").write_bytes(verdict.encode())
    return verdict, render_html(verdict, history, folder)


def screens(verdict):
    return [result_text(verdict, None, verbose=True), *(check_text(verdict, record.name) for record in verdict.records)]


def test_nothing_that_people_read_of_a_kafka_run_has_a_word_of_rocketmq(tmp_path):
    story = failover(6)
    story.queue = "t/partition-0/0"
    story.tell("1>read@0 1<read=[0:m1] 2>s(x) 2?s(x)")
    verdict, page = stored(story, tmp_path / "invalid")
    valid_verdict, valid_page = stored(PartitionedStory(6).load(1, 2), tmp_path / "valid")
    assert (verdict.valid.word, valid_verdict.valid.word) == ("invalid", "valid")
    assert "Kafka 4.1.0" in page
    assert "controller-1" in page
    texts = [
        PACKED.sub("", page + valid_page),
        json.dumps(data_of(page)),
        *screens(verdict),
        *screens(valid_verdict),
        comparison_text(compare(tmp_path / "invalid", tmp_path / "valid"), None),
        *(meaning_of(check, kind, verdict.words) for check in DESCRIPTIONS if check != "routes-lead-to-leaders"
          for kind in DESCRIPTIONS[check].findings),
    ]  # fmt: skip
    found = [text[max(0, hit.start() - 40) : hit.end() + 20] for text in texts for hit in ROCKETMQ_WORDS.finditer(text)]
    assert found == []


def test_the_meaning_of_a_finding_has_the_words_of_the_system():
    assert "several offsets" in meaning_of("read-as-written", "duplicate", Words(**KAFKA_WORDS))
    assert "several ids" in meaning_of("read-as-written", "duplicate", Words(position="id"))


def test_the_settings_of_a_user_are_not_rewritten(tmp_path):
    declared = {"to_sync": {"sync": "SYNC_FLUSH"}}
    settings = {"sync": "ASYNC_FLUSH"}
    story = PartitionedStory(1, 1, {"flush": "ASYNC_FLUSH"}, declared=declared, settings=settings)
    story.load(1, 2).strike("power", BROKERS[:1], 3).heal("power", 4).forget(0, range(2)).load(5)
    verdict, page = stored(story, tmp_path / "run")
    for text in (result_text(verdict, None), page):
        assert "because sync=ASYNC_FLUSH" in text
        assert "--set sync=SYNC_FLUSH" in text


def test_the_page_shows_the_failover_of_each_partition_without_terms(tmp_path):
    lanes = data_of(stored(failover(3), tmp_path / "run")[1])["leaders"]
    assert {lane["group"]: [(span["node"], span["term"]) for span in lane["spans"]] for lane in lanes} == {
        "partition-0": [("broker-a-0", ""), ("broker-a-1", "")],
        "partition-1": [("broker-a-1", "")],
        "partition-2": [("broker-a-2", "")],
    }


def test_a_setting_of_the_users_servers_is_advised_as_the_line_to_add(tmp_path):
    edit = "Add `SYNC: <always>, without any exception at all` to the environment of the services red, green and blue."
    declared = {"to_sync": {"sync": "true", "acks": "all"}, "edits": {"sync": edit}, "caveats": ["It ran without ui."]}
    story = PartitionedStory(1, 1, {"flush": "ASYNC_FLUSH"}, declared=declared, settings={"sync": "no", "acks": "1"})
    story.load(1, 2).strike("power", BROKERS[:1], 3).heal("power", 4).forget(0, range(2)).load(5)
    verdict, page = stored(story, tmp_path / "run")
    assert verdict.to_json()["edits"] == [edit]
    assert verdict.advice[0].startswith("lab run mine.toml --set acks=all")
    assert "sync=" not in verdict.advice[0]
    assert verdict.summary.why[1].startswith("They were sent")
    assert "It ran without ui." in verdict.summary.why[2:]
    assert edit in " ".join(result_text(verdict, None).split())
    assert "<code>SYNC: &lt;always&gt;, without any exception at all</code>" in page


def test_what_only_the_file_says_is_shown_as_a_claim(tmp_path):
    verdict, page = stored(PartitionedStory(group={"copies": 3}).load(1), tmp_path / "run")
    for text in (result_text(verdict, None, verbose=True), render_text(verdict), page):
        assert "replication, fsync and leaders of Kafka 4.1.0 are taken from mine.py, not verified" in text
    assert "mine.py claims that an acknowledgement means 3 copies" in page
    assert "promise, as mine.py claims" in page


@pytest.mark.parametrize("is_read", [False, True])
def test_a_check_that_judged_nothing_has_no_tick_and_is_not_counted_as_passed(is_read, tmp_path):
    story = PartitionedStory().load(1)
    story.queue = "t/partition-0/0"
    verdict, page = stored(story.tell("1>read@0 1<read=[0:m1]" if is_read else ""), tmp_path / "run")
    idle = [record.name for record in verdict.records if record.judged_nothing]
    assert ("no-dirty-reads" not in idle) is is_read
    assert ("Nobody read under load" not in " ".join(verdict.summary.why)) is is_read
    passed = len(verdict.records) - len(idle) - 2
    assert f"{passed} pass, 2 measured, {len(idle)} not exercised" in result_text(verdict, None, verbose=True)
    assert ("✓ no-dirty-reads" in render_text(verdict)) is is_read
    assert check_text(verdict, "no-dirty-reads").startswith("no-dirty-reads: valid") is is_read
    assert page.count(">not exercised</span>") == len(idle)
