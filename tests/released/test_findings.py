"""Each new kind of finding has a script, and comes with a format of histories that earlier releases refuse."""

import re
import tomllib
from pathlib import Path

from checkers.check_catalogue import DESCRIPTIONS
from checkers.history.event import FORMAT

SCRIPTS = Path(__file__).parents[1] / "scripts/checks"

MEANINGS = {(name, finding): text for name, check in DESCRIPTIONS.items() for finding, text in check.findings.items()}
RELEASES = tomllib.loads(Path(__file__).with_name("findings.toml").read_text()).values()
RELEASED = {(check, name) for one in RELEASES for check, names in one["findings"].items() for name in names.split()}


def test_released_findings_keep_their_names():
    assert not RELEASED - MEANINGS.keys()


def test_a_script_shows_each_new_finding_that_can_change_a_verdict():
    for check, finding in MEANINGS.keys() - RELEASED:
        scripts = "".join(path.read_text() for path in (SCRIPTS / check).glob("*.txt"))
        is_shown = re.search(rf"^  {finding}( \(undecided\))?: ", scripts, re.MULTILINE)
        assert is_shown or MEANINGS[check, finding].startswith("Note"), f"no script of {check} shows {finding}"


def test_no_release_accepts_a_history_whose_findings_it_may_not_know():
    assert MEANINGS.keys() <= RELEASED or all(release["format"] < FORMAT for release in RELEASES)
