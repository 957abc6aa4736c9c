"""`make brokers` has plans that the lab accepts, continues after an interruption, and hides no missing cluster."""

import shutil
from dataclasses import replace

import pytest
from click.testing import CliRunner

from lab.advice.assessment.result import AdviceStep, Goal
from lab.advice.discovery.reading import read_configuration
from lab.advice.events.catalogue import EVENTS
from lab.advice.findings.forecast import Forecast, Loss, Service
from lab.batch.origin import Origin
from lab.errors import ExitCode, SetupError
from tests.assessments import LOSING, LUCKY, SAFE, UNDECIDED, UNTRIED, advised, assessment, candidate, row_with
from tools.campaigns.brokers import __main__ as program
from tools.campaigns.brokers import stalls
from tools.campaigns.brokers.clusters import CLUSTERS
from tools.campaigns.brokers.column import column_of, read_columns, write_columns
from tools.campaigns.brokers.page import NOT_ANNOUNCED, render_comparison, render_stalls
from tools.campaigns.forecast_fit import Fit, fit_of


@pytest.mark.parametrize("name", CLUSTERS)
def test_each_cluster_is_a_candidate_of_lab_assess(name, tmp_path):
    cluster = CLUSTERS[name]
    tables = read_configuration(cluster.write_plan(tmp_path / f"{name}.toml")).tables
    assert (tables["cluster"]["system"], tables["cluster"]["version"]) == (cluster.system, cluster.version)
    assert set(cluster.announcements) <= {event.name for event in EVENTS}


def make_brokers(tmp_path, monkeypatch, *options, errors=None):
    """Call the command with canned assessments; return its exit code and the clusters that it began to assess."""
    begun = []

    def assess(plan, advice, **_):
        assert advice == (plan.stem != "rabbitmq" and not plan.stem.endswith("-recommended"))
        begun.append(plan.stem)
        if plan.stem in (errors or {}):
            raise errors[plan.stem]
        return assessment(replace(advised(), version=CLUSTERS[plan.stem].version))

    monkeypatch.setattr(program, "assess", assess)
    arguments = ["--to", str(tmp_path / "brokers.json"), "--out", str(tmp_path / "runs"), *options]
    return CliRunner().invoke(program.main, arguments, catch_exceptions=False).exit_code, begun


def stored_text(tmp_path):
    """Return what the page of the measurements would say about the results in this folder."""
    path = tmp_path / "brokers.json"
    return f"{render_comparison(read_columns(path))}\n{render_stalls(stalls.read_stalls(stalls.stalls_file(path)))}"


def test_an_interrupted_call_stores_nothing_and_the_next_one_continues(tmp_path, monkeypatch):
    names = list(CLUSTERS)
    assert make_brokers(tmp_path, monkeypatch, errors={names[2]: KeyboardInterrupt()}) == (ExitCode.UNKNOWN, names[:3])
    assert not (tmp_path / "brokers.json").exists()
    assert make_brokers(tmp_path, monkeypatch) == (0, names[2:])
    assert make_brokers(tmp_path, monkeypatch, "--again", "--only", "nats") == (0, ["nats"])
    rows = stored_text(tmp_path).splitlines()
    assert [row[:4] for row in rows if f"`{LOSING.event}` (412)" in row] == ["| **"] * len(CLUSTERS)


def test_a_cluster_whose_server_is_missing_is_named(tmp_path, monkeypatch):
    code, begun = make_brokers(tmp_path, monkeypatch, errors={"kafka": SetupError("lab fetch kafka")})
    assert (code, begun) == (ExitCode.SETUP_FAILED, list(CLUSTERS))
    assert "Not assessed: Kafka.\n" in stored_text(tmp_path)


def test_one_cluster_is_assessed_anew_without_the_runs_of_the_others(tmp_path, monkeypatch):
    make_brokers(tmp_path, monkeypatch)
    shutil.rmtree(tmp_path / "runs")
    assert make_brokers(tmp_path, monkeypatch, "--only", "nats") == (0, ["nats"])
    assert stored_text(tmp_path).count(f"`{LOSING.event}` (412)") == len(CLUSTERS)


def test_the_column_of_another_version_is_not_kept(tmp_path, monkeypatch):
    make_brokers(tmp_path, monkeypatch)
    monkeypatch.setitem(CLUSTERS, "kafka", replace(CLUSTERS["kafka"], version="9.0.0"))
    make_brokers(tmp_path, monkeypatch, "--only", "nats")
    assert "Not assessed: Kafka.\n" in stored_text(tmp_path)
    assert make_brokers(tmp_path, monkeypatch) == (0, ["kafka"])


def test_a_repeated_event_replaces_its_cell_and_no_other(tmp_path, monkeypatch):
    make_brokers(tmp_path, monkeypatch)
    before = read_columns(tmp_path / "brokers.json")

    def assess(plan, *, only, advice, **options):
        assert (only, advice) == ((LOSING.event,), False)
        return assessment(candidate(row_with(LOSING, lost=7)))

    monkeypatch.setattr(program, "assess", assess)
    arguments = ["--to", str(tmp_path / "brokers.json"), "--out", str(tmp_path), "--only=nats", "--event", LOSING.event]
    assert CliRunner().invoke(program.main, arguments, catch_exceptions=False).exit_code == 0
    after = read_columns(tmp_path / "brokers.json")
    assert [name for name in before if after[name] != before[name]] == ["nats"]
    old = before["nats"]
    new = after["nats"]
    changed = {
        event: new.as_shipped[event].lost for event, cell in old.as_shipped.items() if new.as_shipped[event] != cell
    }
    assert (changed, new.with_advice, new.repeated) == ({LOSING.event: 7}, old.with_advice, [LOSING.event])


def line_of_page(start):
    lines = render_comparison({"kafka": column_of(assessment(advised()), "")}).splitlines()
    return next(line for line in lines if line.startswith(start))


def test_each_loss_says_whether_the_manual_announces_it():
    assert "Kafka's manual announces" in line_of_page("* `power-all`: ")
    assert NOT_ANNOUNCED in line_of_page("* `isolate-leader`: ")


def test_the_table_names_every_event_that_was_not_survived():
    _, _, _, losses, others, _ = line_of_page("| **Kafka** (4.4.0)").split("|")
    assert losses.count("(") == 2
    assert "undecided" in others
    with_advice = line_of_page("| with the advice")
    assert "not tried" in with_advice
    assert "no recovery" in with_advice


def test_a_cautious_forecast_is_not_counted_as_exactly_right():
    safe = Forecast("", Loss.NONE, Service.CONTINUES)
    lossy = Forecast("", Loss.BOUNDED, Service.CONTINUES)
    cases = [
        (row_with(SAFE, forecast=safe), Fit.EXACT),
        (row_with(LOSING, forecast=lossy), Fit.EXACT),
        (row_with(SAFE, forecast=lossy), Fit.COMPATIBLE),
        (row_with(SAFE, forecast=replace(safe, service=Service.STOPS)), Fit.COMPATIBLE),
        (row_with(LOSING, forecast=safe, against_forecast="It lost."), Fit.CONTRADICTED),
        (row_with(UNDECIDED, forecast=safe), None),
        (row_with(UNTRIED, forecast=safe), None),
    ]
    rows = [replace(row, event=str(number)) for number, (row, _) in enumerate(cases)]
    assert [*map(fit_of, rows)] == [fit for _, fit in cases]
    text = render_comparison({"kafka": column_of(assessment(candidate(*rows)), "")})
    assert "Of the 5 forecasts" in text
    assert "2 were exactly right and 1 were contradicted" in text


def test_steps_are_shown_and_the_wall_time_is_stored(tmp_path):
    one = advised()
    one = replace(one, steps=(AdviceStep(Goal.ONE_NODE, one.changes[:1], rows=one.advised_rows),))
    write_columns(tmp_path / "columns.json", {"kafka": column_of(assessment(one), "", 321.0)})
    text = render_comparison(read_columns(tmp_path / "columns.json"))
    assert "with the advice: `acks=all`" in text
    assert read_columns(tmp_path / "columns.json")["kafka"].wall_s == 321


def measure_kafka(tmp_path, monkeypatch, rows, *, is_quiet=True):
    """Call the command with --stalls and a canned assessment; return its exit code."""

    def assess(plan, only, jobs, fresh, **_):
        assert (only, jobs, fresh) == (("kill-leader", "isolate-leader"), 1, True)
        return assessment(candidate(*rows, version=CLUSTERS["kafka"].version))

    monkeypatch.setattr(stalls, "assess", assess)
    monkeypatch.setattr(stalls.OriginMeter, "origin", lambda _: Origin(is_quiet=is_quiet))
    return make_brokers(tmp_path, monkeypatch, "--stalls", "--only", "kafka")[0]


def test_only_stalls_that_were_measured_alone_are_shown(tmp_path, monkeypatch):
    make_brokers(tmp_path, monkeypatch)
    assert "12.2–12.4 s" not in stored_text(tmp_path)
    assert measure_kafka(tmp_path, monkeypatch, (LUCKY, LOSING)) == 0
    make_brokers(tmp_path, monkeypatch, "--again", "--only", "nats")
    assert "| Kafka | 9.1–9.3 s | 9.4–9.9 s | 12.2–12.4 s; lost messages | 9.4–9.9 s |" in stored_text(tmp_path)


def test_stalls_of_a_busy_machine_are_not_stored(tmp_path, monkeypatch):
    assert measure_kafka(tmp_path, monkeypatch, (LUCKY, LOSING), is_quiet=False) == ExitCode.SETUP_FAILED
    assert stalls.read_stalls(stalls.stalls_file(tmp_path / "brokers.json")) == {}


@pytest.mark.parametrize("flaw", [{"processor_wait_s": 6.2}, {"overload": "12 sends/s"}, {"verdict": "unknown"}])
def test_a_run_that_the_machine_may_have_distorted_gives_no_stall(tmp_path, monkeypatch, flaw):
    measure_kafka(tmp_path, monkeypatch, (row_with(LUCKY, **flaw), LOSING))
    assert "| Kafka | not measured | not measured | 12.2–12.4 s; lost messages |" in stored_text(tmp_path)


def test_a_continued_assessment_has_no_wall_time():
    assert column_of(assessment(candidate(replace(SAFE, is_resumed=True))), "", 5.0).wall_s is None
