"""What a plan's table [judge] means for the programs in an assessment."""

from dataclasses import replace

import pytest

from tests.model import assessment
from tests.model.application import STARTS_LATE
from tests.model.assessed_programs import SOUND, assessed_with

REJECTS_PROGRAMS = "def check(rows, faults):\n    return ['late'] * any(row.id.startswith('key-') for row in rows)\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("demands", "verdict"),
    [({"add": ["mine.py"]}, "unknown"), ({"add": ["progress-with-quorum"], "bounds": {"repairs": 0}}, "valid")],
)
def test_programs_must_meet_the_demands_that_they_can_show(demands, verdict, tmp_path, monkeypatch):
    """The accepted start of the consumer must not hide the user's check."""
    (tmp_path / "mine.py").write_text(REJECTS_PROGRAMS)
    users_tables = assessment._users_tables

    def with_demands(*given):
        tables = users_tables(*given)
        return tables | {"judge": tables["judge"] | demands}

    monkeypatch.setattr(assessment, "_users_tables", with_demands)
    flaw = "" if verdict == "valid" else STARTS_LATE
    result, _ = assessed_with(tmp_path, ("kill-leader",), flaw, accept=["consumer-start"])
    (row,) = result.rows
    assert (row.verdict, row.programs.gate, result.verdict) == ("valid", verdict, verdict)


@pytest.mark.slow
def test_an_accepted_start_covers_the_keys_that_a_work_queue_has_removed(tmp_path):
    queue = replace(SOUND, shape=replace(SOUND.shape, is_work_queue=True, readers=0))
    result, _ = assessed_with(tmp_path, ("kill-leader",), STARTS_LATE, queue, accept=["consumer-start"])
    assert result.verdict == "valid"
