"""`make brokers` has plans that the lab accepts, continues after an interruption, and hides no missing cluster."""

import pytest
from click.testing import CliRunner

from lab.assessment.reading import configuration_of
from lab.campaigns.brokers import __main__ as program
from lab.campaigns.brokers.clusters import CLUSTERS
from lab.errors import ExitCode, SetupError
from tests.assessments import advised, assessment


@pytest.mark.parametrize("name", CLUSTERS)
def test_each_cluster_is_a_candidate_of_lab_assess(name, tmp_path):
    cluster = CLUSTERS[name]
    tables = configuration_of(cluster.write_plan(tmp_path / f"{name}.toml")).tables
    assert (tables["cluster"]["system"], tables["cluster"]["version"]) == (cluster.system, cluster.version)


def make_brokers(tmp_path, monkeypatch, *options, errors=None):
    """Call the command with canned assessments; return its exit code and the clusters that it began to assess."""
    begun = []

    def assess(plan, **_):
        begun.append(plan.stem)
        if plan.stem in (errors or {}):
            raise errors[plan.stem]
        return assessment(advised())

    monkeypatch.setattr(program, "assess", assess)
    arguments = ["--page", str(tmp_path / "brokers.md"), "--out", str(tmp_path / "runs"), *options]
    return CliRunner().invoke(program.main, arguments, catch_exceptions=False).exit_code, begun


def test_an_interrupted_call_writes_no_page_and_the_next_one_continues(tmp_path, monkeypatch):
    names = list(CLUSTERS)
    assert make_brokers(tmp_path, monkeypatch, errors={names[2]: KeyboardInterrupt()}) == (ExitCode.UNKNOWN, names[:3])
    assert not (tmp_path / "brokers.md").exists()
    assert make_brokers(tmp_path, monkeypatch) == (0, names[2:])
    assert make_brokers(tmp_path, monkeypatch, "--again", "--only", "nats") == (0, ["nats"])
    shipped, _, with_advice = (tmp_path / "brokers.md").read_text().partition("## With the advice")
    assert shipped.count("loses 412 of 4,020") == len(CLUSTERS)
    assert "loses 412" not in with_advice
    assert "recommends replication" in with_advice


def test_a_cluster_whose_server_is_missing_is_named(tmp_path, monkeypatch):
    code, begun = make_brokers(tmp_path, monkeypatch, errors={"kafka": SetupError("lab fetch kafka")})
    assert (code, begun) == (ExitCode.SETUP_FAILED, list(CLUSTERS))
    assert "Not assessed: Kafka.\n" in (tmp_path / "brokers.md").read_text()
