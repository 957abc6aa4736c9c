"""A history states its format, and a reader refuses a later one."""

import json

import pytest

from checkers.history.builder import load_history
from checkers.history.event import FORMAT, HistoryError
from lab.recording.event import LAB, event
from tests.typed_commands import typed


def with_meta(folder, meta):
    path = folder / "history.jsonl"
    path.write_text(json.dumps({"index": 0, **event(1, LAB, "info", "meta", meta)}) + "\n")
    return path


@pytest.mark.parametrize("meta", [{"format": 1}, {"format": 2, "features": ["commands"]}, {"format": FORMAT}])
def test_every_format_up_to_the_present_one_opens(tmp_path, meta):
    assert load_history(with_meta(tmp_path, meta), strict=True).meta.format == meta["format"]


@pytest.mark.parametrize("options", [[], ["--model", "append-log"]])
def test_a_later_format_is_named_before_other_keys_are_read(tmp_path, options):
    path = with_meta(tmp_path, {"format": FORMAT + 1, "bounds": {"tiers": 1}})
    done = typed("lab", "check", str(path), *options)
    assert done.code == 2
    assert f"format {FORMAT + 1}" in done.errors
    assert "damaged" not in done.errors


def test_a_feature_that_no_release_has_written_is_refused(tmp_path):
    assert typed("lab", "check", str(with_meta(tmp_path, {"format": 2, "features": ["tiers"]}))).code == 2


@pytest.mark.parametrize("wrong", [0, "2"])
def test_a_wrong_format_is_refused(tmp_path, wrong):
    with pytest.raises(HistoryError):
        load_history(with_meta(tmp_path, {"format": wrong}))
