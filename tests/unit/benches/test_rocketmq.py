"""The comparison with a release: medians beside each other, and what is missing named."""

from pathlib import Path

import pytest

from benches.java_load import JavaLoad
from benches.rocketmq import WARM_WINDOWS_MAX, Samples, figures, warm
from benches.support.figures import table
from benches.systems import PythonNodes, RocketMQRelease
from lab.systems.rocketmq.apache.release import Release


def samples(ours: list[float], theirs: list[float]) -> Samples:
    made = Samples()
    for side, values in (("ours", ours), ("theirs", theirs)):
        for value in values:
            made.add("sends", side, value, "acks/s", more_is_better=True)
    return made


def test_medians_stand_beside_each_other() -> None:
    """One wild run moves neither, and the other side's median is the goal."""
    (row,) = figures(samples([10, 500, 12], [8, 9, 1]), "ours", "theirs")
    assert (row.value, row.goal, row.met) == (12, 8, True)
    assert row.compared_to == "theirs: 8 acks/s; ours 1.50 times as good (3 and 3 runs)"
    (slower,) = figures(samples([4], [8]), "ours", "theirs")
    assert (slower.met, "0.50 times" in slower.compared_to) == (False, True)
    assert "NOT MET" in table([slower])


def test_a_side_that_could_not_be_measured_has_no_figure() -> None:
    """It is no zero, and no goal that is met."""
    found = figures(samples([10], []), "ours", "theirs")
    assert [(row.goal, row.met, row.compared_to) for row in found] == [(None, None, "theirs: not available")]
    assert figures(samples([], [8]), "ours", "theirs") == []


def test_a_release_promises_what_ours_does(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A SYNC_MASTER of 5.x waits for its slave only when it is told to; one of 4.9 always does."""
    monkeypatch.setattr("benches.systems.translated", lambda release, kind, settings: dict(settings))
    monkeypatch.setattr("lab.systems.toolchains.java_releases.java_program", lambda name: name)
    for version, waits in (("5.3.3", True), ("4.9.7", False)):
        folder = tmp_path / version
        folder.mkdir()
        program = RocketMQRelease(Release(version, Path("/jars"))).program(
            "broker", "master", folder, {"brokerRole": "SYNC_MASTER", "listenPort": 1}
        )
        conf = (folder / "master-files" / "broker.conf").read_text()
        assert ("inSyncReplicas=2" in conf) is waits
        assert "brokerRole=SYNC_MASTER" in conf
        assert program.argv[0] == "java"
    ours = PythonNodes().program("namesrv", "namesrv", tmp_path, {"listenPort": 7})
    assert " nodes namesrv " in " ".join(ours.argv)
    assert (tmp_path / "namesrv.conf").read_text() == "listenPort=7\nbindAddress=127.0.0.1\n"


def test_java_bench_clients_are_told_whom_and_how_long(tmp_path: Path) -> None:
    """All numbers of clients in one program, after one warm-up."""
    load = JavaLoad(Release("5.3.3", Path("/jars")), Path("/classes"), "java")
    argv = load.argv("127.0.0.1:1", "bench", (1, 16), 2.5, tmp_path)
    assert argv[argv.index("Load") :] == ["Load", "127.0.0.1:1", "bench", "2.5", "10.0", "1", "16"]


@pytest.mark.parametrize(
    ("windows", "used"),
    [
        ([1000.0, 2500.0, 4300.0, 5200.0, 4600.0, 4500.0], 6),
        ([9000.0, 9100.0, 8900.0], 3),
        ([9000.0, 8000.0, 9900.0, 9000.0, 9500.0], 5),
        ([100.0 * 2**n for n in range(20)], WARM_WINDOWS_MAX),
    ],
)
def test_a_side_is_loaded_until_it_gives_no_more(windows: list[float], used: int) -> None:
    """The first case is what a release's group in DLedger mode gave in windows of eight seconds."""
    given = iter(windows)
    assert warm(lambda: next(given)) == used
