"""replicas-agree with dump files that are missing, replaced or large. Its other findings are in
tests/scripts/checks."""

import hashlib
from pathlib import Path
from typing import Any

import pytest

from checkers.checks.replication.replicas_agree import check_replicas_agree
from checkers.facts.facts import gather
from checkers.results.verdict import Record, Severity, Validity
from tests.unit.checkers.files import dump, records, write_lines
from tests.unit.checkers.story import GROUP, NODES, Story


def check(folder: Path, left: str, right: str, *, ready: bool = True, **options: Any) -> Record:
    story = Story(not_applicable={})
    for rule in ("D2", "D4", "D7", "D10"):
        story.step(rule, ok=ready or rule != "D4")
    dump(story, folder, NODES[0], left, **options)
    dump(story, folder, NODES[1], right, **options)
    return check_replicas_agree(gather(story.finish().history(), folder))


def types(record: Record, severity: Severity = Severity.VIOLATION) -> set[str]:
    return {anomaly.type for anomaly in record.anomalies if anomaly.severity is severity}


def test_a_record_its_queue_index_does_not_point_to(tmp_path: Path) -> None:
    assert types(check(tmp_path, "0:t1:A!", "0:t1:A")) == {"index-mismatch"}
    assert types(check(tmp_path, "0:t1:A!", "0:t1:A", ready=False), Severity.UNDECIDED) >= {"index-mismatch"}
    intact = " ".join(f"{place}:t1:m{place}" for place in range(50))
    torn = " ".join(f"{word}!" for word in intact.split())
    assert check(tmp_path, torn, intact).counts["index-mismatch"] == 50, "all are counted, though few are kept"


def test_two_records_that_claim_one_place_in_a_queue(tmp_path: Path) -> None:
    story = Story(not_applicable={})
    lines = records("0:t1:A 1:t1:B")
    lines[1]["k"] = 0
    write_lines(tmp_path / "x.jsonl", lines)
    for node in NODES:
        value = {"group": GROUP, "node": node, "file": "x.jsonl", "begin": 0, "end": 200, "commit": 0, "complete": True}
        story.add("lab", "info", "dump", value)
    assert types(check_replicas_agree(gather(story.finish().history(), tmp_path))) == {"index-mismatch"}


def test_a_missing_or_broken_dump_is_unknown(tmp_path: Path) -> None:
    story = Story(not_applicable={})
    dump(story, tmp_path, NODES[0], "0:t1:A")
    record = check_replicas_agree(gather(story.finish().history(), tmp_path))
    assert record.valid is Validity.UNKNOWN
    assert "no log dump of broker-a-1" in record.reasons[0]
    record = check(tmp_path, "0:t1:A", "0:t1:A", complete=False)
    assert record.valid is Validity.UNKNOWN
    story = Story(not_applicable={})
    dump(story, tmp_path, NODES[0], "0:t1:A", file="gone.jsonl.zst")
    dump(story, tmp_path, NODES[1], "0:t1:A")
    assert check_replicas_agree(gather(story.finish().history(), tmp_path)).valid is Validity.UNKNOWN


@pytest.mark.parametrize("changed", [b"", None])
def test_a_dump_file_that_is_not_the_recorded_one_proves_nothing(tmp_path: Path, changed: bytes | None) -> None:
    """Emptied, or another run's: what is not in it was not lost by the cluster."""
    (tmp_path / "other").mkdir()
    dump(Story(), tmp_path / "other", NODES[1], "0:t1:B")
    (other,) = (tmp_path / "other").iterdir()
    story = Story(not_applicable={})
    for rule in ("D2", "D4", "D7", "D10"):
        story.step(rule, ok=True)
    dump(story, tmp_path, NODES[0], "0:t1:A", commit=1)
    dump(story, tmp_path, NODES[1], "0:t1:A", commit=1, file="n.jsonl.zst")
    recorded = next(path for path in tmp_path.iterdir() if path.name.startswith(NODES[1])).read_bytes()
    story.events[-1].value["digest"] = hashlib.blake2b(recorded, digest_size=16).hexdigest()
    history = story.finish().history()

    def judged(data: bytes) -> Record:
        (tmp_path / "n.jsonl.zst").write_bytes(data)
        return check_replicas_agree(gather(history, tmp_path))

    assert judged(recorded).valid is Validity.VALID
    record = judged(other.read_bytes() if changed is None else changed)
    assert record.valid is Validity.UNKNOWN
    assert any("is not the file that was recorded" in reason for reason in record.reasons)
