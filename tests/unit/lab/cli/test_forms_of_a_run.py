"""The screen and the page of a run agree with its JSON, and together lose nothing that limits the verdict."""

import json
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner

from checkers.report.first_screen import UNTESTED_BY_COMMAND, WORDS
from lab.cli.main import main
from tests.pages import page_text, summary_text

TESTS = Path(__file__).resolve().parents[3]
OF_README = TESTS / "browser" / "run"


@pytest.mark.parametrize(
    "recording", [OF_README, *sorted((TESTS / "released" / "recordings").glob("*/"))], ids=lambda path: path.name
)
def test_screen_and_page_have_the_figures_and_the_limits_of_the_json(recording, tmp_path, monkeypatch):
    shutil.copytree(recording, tmp_path / "run")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("COLUMNS", "100")
    lines = CliRunner().invoke(main, ["report", "run"]).stdout.splitlines()
    result = json.loads(Path("run/verdict.json").read_text())
    markup = Path("run/report.html").read_text()
    screen, page, top = " ".join(" ".join(lines).split()), page_text(markup), summary_text(markup)

    assert f"{result['verdict']}: {result['why'][0]}" in screen
    assert top.startswith(result["verdict"])
    assert f"acknowledged {result['acknowledged']:,} of them lost {result['lost']:,}" in top
    assert len(top.split()) <= WORDS
    assert (UNTESTED_BY_COMMAND in top) == bool(result["advice"])
    limits = [one["text"] for one in result["remarks"] if one["kind"] != "system"]
    assert [text for text in (*result["why"], *limits, result["promise"]) if text not in page] == []
    of_verdict = [one["text"] for one in result["remarks"] if not one["figures"] and one["kind"] != "system"]
    assert [text for text in of_verdict if screen.count(text) != 1] == []

    if recording == OF_README:
        assert len(lines) <= 18
        assert lines[0].split() == ["when", "event", "downtime", "lost"]
        assert lines[2].endswith(f" {result['lost']:,}")
        assert ("not Apache" in screen, "not Apache" in top) == (False, True)
        causes = [one["text"] for one in result["sentences"] if one["kind"] in ("loss", "shared-cause")]
        for text in (*causes, "--set brokerRole=SYNC_MASTER --set inSyncReplicas=2"):
            assert (screen.count(text), top.count(text)) == (1, 1)
