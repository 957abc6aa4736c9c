"""A search on real servers keeps what the user has written, and names what it has added."""

import json
from pathlib import Path

import pytest

from lab.batch.real_search.examined_run import Category, Symptom
from tests.unit.lab.batch.played_search import played as played
from tests.unit.lab.batch.played_search import search as search


def test_a_finding_names_the_added_settings_and_not_the_users(played, search):
    played.rule = lambda plan: Symptom(Category.LOSS, "acknowledged-survive")
    options = "--set flushDiskType=SYNC_FLUSH --no-shrink --repeats 0"
    result = json.loads(search(f"{options} --json").stdout)
    (finding,) = result["findings"]
    assert "flushDiskType" not in finding["added_settings"]
    size = finding["added_settings"]["mappedFileSizeCommitLog"]
    for text in (Path(finding["markdown"]).read_text(), Path(result["page"]).read_text(), search(options).stdout):
        assert f"mappedFileSizeCommitLog={size}" in text


@pytest.mark.parametrize(("key", "value"), [("count", 3), ("overlap", True), ("overlap", False), ("adaptive", False)])
def test_a_written_schedule_stays(played, search, tmp_path, key, value):
    plan = tmp_path / "plan.toml"
    plan.write_text(f'time_limit = "60s"\n[nemesis]\nfaults = ["kill:one"]\n{key} = {json.dumps(value)}\n')
    assert f"nemesis.{key}" in search(f"{plan} --seeds 2").stderr
    assert [(run.seed, getattr(run.nemesis, key)) for run in played.repeated] == [(1, value), (2, value)]
