"""Each new kind of finding has a script, and scripts fail if their history lacks a feature for such a finding."""

import re
from pathlib import Path

import pytest

from checkers.check_catalogue import DESCRIPTIONS
from checkers.history.features import unknown_features
from checkers.results.verdict import Anomaly, Findings, Severity
from tests.released.findings import RELEASES, assert_no_release_overlooks

SCRIPTS = Path(__file__).parents[1] / "scripts/checks"

MEANINGS = {(name, finding): text for name, check in DESCRIPTIONS.items() for finding, text in check.findings.items()}
LATEST = RELEASES[-1]


def test_released_findings_and_features_keep_their_names():
    assert not LATEST.findings - MEANINGS.keys()
    assert not unknown_features(LATEST.features)


def test_a_script_shows_each_new_finding_that_can_change_a_verdict():
    for check, finding in MEANINGS.keys() - LATEST.findings:
        scripts = "".join(path.read_text() for path in (SCRIPTS / check).glob("*.txt"))
        is_shown = re.search(rf"^  {finding}( \(undecided\))?: ", scripts, re.MULTILINE)
        assert is_shown or MEANINGS[check, finding].startswith("Note"), f"no script of {check} shows {finding}"


@pytest.mark.parametrize(
    ("finding", "too_few", "enough"),
    [("forgotten-acknowledgement", [], ["commands"]), ("unreleased", ["commands"], ["commands", "unreleased"])],
)
def test_a_finding_needs_a_feature_that_is_as_new_as_itself(finding, too_few, enough):
    findings = Findings("C11", "")
    findings.found(Anomaly(finding, Severity.VIOLATION, ""))
    assert_no_release_overlooks([findings.record()], enough)
    with pytest.raises(AssertionError, match=finding):
        assert_no_release_overlooks([findings.record()], too_few)
