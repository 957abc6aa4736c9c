"""The page of client libraries: how it counts, how it resumes, and that it agrees with the audit's assumptions."""

import tomllib
from pathlib import Path

import pytest
from msgspec.structs import replace

from lab.advice.advisors import advisor_named
from lab.errors import PlanError, SetupError
from tools.campaigns.libraries import building
from tools.campaigns.libraries.__main__ import chosen_libraries, open_clusters
from tools.campaigns.libraries.catalogue import EXAMPLES, Case, Defaults, Setting, read_libraries
from tools.campaigns.libraries.page import NOT_RUN, result_text
from tools.campaigns.libraries.results import Counts, Result, counts_of, read_results

RESULTS = Path(__file__).parents[4] / "docs/measured/libraries.json"
LIBRARIES = {library.name: library for library in read_libraries()}
EACH_LIBRARY = pytest.mark.parametrize("library", LIBRARIES.values(), ids=LIBRARIES)
BUILD_FILES = ("go.mod", "package.json", "requirements.txt", "pom.xml")
SENDS = {
    ("acks", "0"): "unconfirmed",
    ("acks", "1"): "leader",
    ("acks", "all"): "replicas",
    ("client.confirms", "false"): "unconfirmed",
    ("client.awaits_ack", "false"): "unconfirmed",
    ("wait", "0"): "leader",
    ("client.checks_result", "false"): "status-ignored",
}
STARTS = {
    ("auto.offset.reset", "earliest"): "oldest",
    ("auto.offset.reset", "latest"): "newest",
    ("client.consumeFromWhere", "CONSUME_FROM_LAST_OFFSET"): "newest",
}
ACKNOWLEDGES = {("enable.auto.offset.store", "true"): "early", ("client.auto_ack", "true"): "early"}


def assumed_by_audit(library):
    """Return the audit's assumptions for the measured version, in the words of the page."""
    system = tomllib.loads(library.plan_file.read_text())["cluster"]["system"]
    (known,) = (each for each in advisor_named(system).libraries if each.name == library.name)
    version = tuple(map(int, library.version.partition("-")[0].split(".")))
    if library.version_of:
        version = known.by_boot[max(boot for boot in known.by_boot if boot <= version)]
    settings = known.defaults(version).items()
    return Defaults(*(next(filter(None, map(words.get, settings)), None) for words in (SENDS, STARTS, ACKNOWLEDGES)))


def result_of(name, setting=Setting.DEFAULTS, **figures):
    return Result(library=name, version="1", setting=setting, **figures)


@EACH_LIBRARY
def test_each_default_on_the_page_is_the_audits_assumption(library):
    assert library.defaults == assumed_by_audit(library)


@EACH_LIBRARY
def test_what_was_measured_with_the_defaults_fits_the_audits_assumption(library):
    results = {(result.library, result.setting): result for result in read_results(RESULTS)}
    if (result := results.get((library.name, Setting.DEFAULTS))) is None or result.counts is None:
        pytest.skip("the page has no figures for it")
    counts = result.counts
    assumed = assumed_by_audit(library)
    assert not counts.lost or assumed.sends not in ("replicas", None)
    assert not counts.skipped or assumed.starts == "newest"
    if library.plan == "kafka":  # where each weak default shows in every run
        assert (bool(counts.lost), bool(counts.skipped)) == (assumed.sends != "replicas", assumed.starts == "newest")


@EACH_LIBRARY
def test_the_version_on_the_page_is_pinned_in_the_example(library):
    (build_file,) = (path for name in BUILD_FILES if (path := EXAMPLES / library.folder / name).exists())
    assert any(f"{before}{library.version}" in build_file.read_text() for before in (" v", '"', "==", "<version>"))


@pytest.mark.parametrize(
    ("missing_in_topic", "has_caught_up", "lost", "skipped"),
    [
        ({"c"}, True, 1, 1),
        (set(), True, 0, 2),
        ({"c"}, False, 1, None),
        (None, True, 2, None),
        (None, False, None, None),
    ],
)
def test_unhandled_keys_are_lost_or_skipped_only_where_the_run_shows_it(missing_in_topic, has_caught_up, lost, skipped):
    counts = counts_of("abcd", {"b": 3, "d": 1, "foreign": 2}, missing_in_topic, has_caught_up=has_caught_up)
    assert counts == Counts(acknowledged=4, lost=lost, skipped=skipped, duplicates=1)


def test_a_row_has_no_figure_that_was_not_measured():
    sarama = LIBRARIES["sarama"]
    assert result_text(sarama, None) == result_text(sarama, result_of("sarama", problem="no Go")) == NOT_RUN
    stuck = result_of("sarama", counts=Counts(9, 0, None, 0), sending_stall_s=2.0)
    assert result_text(sarama, stuck) == "**an unknown number skipped** of 9"


def test_only_what_has_no_figures_runs_again():
    done = [result_of("pika", counts=Counts(9, 0, 0, 0)), result_of("celery", problem="no broker")]
    chosen = chosen_libraries([*LIBRARIES.values()], ["rabbitmq", "nats.go"])
    clusters = open_clusters([Case(library, setting) for library in chosen for setting in Setting], done)
    assert [[case.name for case in sharing] for sharing in clusters] == [
        ["pika-safe", "celery-defaults", "celery-safe"],
        ["nats-go-defaults"],
        ["nats-go-safe"],
    ]
    with pytest.raises(PlanError):
        chosen_libraries([*LIBRARIES.values()], ["pica"])


def test_a_program_is_built_again_only_after_a_change_or_a_failure(tmp_path):
    library = replace(LIBRARIES["pika"], build=("cp shop.py copy.py",))
    copy = building.built_folder(library, tmp_path) / "copy.py"
    copy.unlink()
    building.built_folder(library, tmp_path)
    assert not copy.exists()
    for _ in range(2):
        with pytest.raises(SetupError):
            building.built_folder(replace(library, build=("false",)), tmp_path)
    building.built_folder(library, tmp_path)
    assert copy.exists()
