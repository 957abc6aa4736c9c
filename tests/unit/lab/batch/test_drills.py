"""Each drill gives the answer that its page states, and `lab suite --drills` writes their table."""

from dataclasses import replace

import pytest
from click.testing import CliRunner

from checkers.declarations.check_names import CheckCode
from checkers.facts.service.downtime import Affected
from lab.batch.drills.catalogue import CHINESE, ENGLISH, PREFIX, catalogue, drills_named
from lab.batch.drills.figures import FILE, PUBLISHED, Column, Figures, figures_of, read_columns, store_column
from lab.batch.drills.rendering import render_figures, render_sections
from lab.cli.main import main
from lab.cli.options.plan_with_options import plan_of
from lab.cli.run_and_judge import carry_out
from lab.errors import PlanError
from lab.plan.judge_table import expected_verdict
from lab.plan.shipped_plans import shipped_plans
from lab.stages.checking.options import RunOptions
from lab.stages.results.outcome import Check, Fault, Outcome, read_outcome

DRILLS = {drill.name: drill for drill in catalogue().drills}
ONLY_REAL = ("monitoring", "monitoring-script")
SIMULATED = RunOptions(simulated=True)
QUICKER = replace(SIMULATED, rate=20, settings=("simulation.slower_polls=4", "load.poll_pause=500ms"))


def stops_topic(least_s):
    return lambda figures: figures.downtime.affected is Affected.TOPIC and figures.outage_s[0] >= least_s


def keeps_serving(figures):
    return figures.sends == figures.acknowledged and figures.outage_s[1] < 3


def stops_one_group(figures):
    return figures.avoided_outage.group == "broker-a" and figures.outage_s[1] < figures.avoided_outage.seconds / 2


ANSWERS = {
    "namesrv-down": lambda figures: keeps_serving(figures) and figures.new_clients_sent == (True,),
    "namesrvs-down": lambda figures: figures.sends - figures.acknowledged == 1 and figures.new_clients_sent == (False,),
    "master-down": stops_topic(9),
    "namesrv-silent": lambda figures: figures.outage_s[0] >= 10,
    "slave-reads": lambda figures: stops_topic(30)(figures) and figures.slave_reads >= 20,
    "master-silent": stops_topic(10),
    "two-pairs": stops_one_group,
    "broker-silent": lambda figures: 110 < figures.outage_s[0] < 165,
    "slave-down": stops_topic(9),
    "failover": stops_topic(9),
    "leader-killed": lambda figures: stops_topic(10)(figures) and figures.failover_s < 10,
    "leader-cut-off": stops_topic(10),
    "majority-lost": stops_topic(9),
    "power-async-flush": lambda figures: figures.lost > 0,
    "power-sync-flush": stops_topic(2),
    "disk-lost": stops_topic(2),
    "scaling": keeps_serving,
    "rolling-restart": lambda figures: keeps_serving(figures) and figures.duplicates > 0,
    "room-lost": stops_topic(14),
    "room-lost-of-three": lambda figures: keeps_serving(figures) and stops_one_group(figures),
}


def loses_messages(figures):
    return figures.lost > 0


def fails_sends(figures):
    return figures.acknowledged < figures.sends


def recovers_soon(figures):
    return figures.outage_s[1] < 12


def rare(*values):
    return pytest.param(*values, marks=pytest.mark.thorough)


VARIATIONS = [  # the options that a drill's texts name, with the harm that they add or remove
    ("disk-lost", "--set brokerRole=ASYNC_MASTER", loses_messages),
    ("majority-lost", "--replicas 5", keeps_serving),
    ("room-lost-of-three", "--set client.com.rocketmq.remoting.client.connect.timeout=3000", fails_sends),
    rare("room-lost-of-three", "--set client.sendMsgMaxTimeoutPerRequest=-1", fails_sends),
    rare("disk-lost", "--set inSyncReplicas=1", loses_messages),
    rare("slave-down", "--replicas 3", keeps_serving),
    rare("rolling-restart", "--set client.retryAnotherBrokerWhenNotStoreOK=false", fails_sends),
    *(rare(name, "--route-poll 2s", recovers_soon) for name in ("leader-killed", "leader-cut-off", "namesrv-silent")),
]


def test_the_catalogue_has_each_plan_with_its_question_in_both_languages():
    shipped = {name: text for name, text in shipped_plans().items() if name.startswith(PREFIX)}
    assert shipped == {f"{PREFIX}{name}": drill.texts[ENGLISH].question for name, drill in DRILLS.items()}
    assert all(drill.texts.keys() == {ENGLISH, CHINESE} for drill in DRILLS.values())


@pytest.mark.slow
@pytest.mark.parametrize("name", DRILLS)
def test_a_drill_is_accepted_for_apaches_servers_with_the_defaults_of_its_producer(name):
    plan = plan_of(DRILLS[name].plan, RunOptions(system="rocketmq"))
    assert (plan.load.routing, plan.load.retries, plan.load.route_poll.s) == ("as-java", 2, 30)
    assert DRILLS[name].needs_root == any(step.kind.startswith("power") for step in plan.fault)


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in DRILLS if name not in ONLY_REAL])
def test_a_simulated_drill_gives_its_answer(name, tmp_path):
    plan = plan_of(DRILLS[name].plan, QUICKER)
    outcome = read_outcome(carry_out(plan, tmp_path).folder.verdict)
    assert outcome.linearizable.sends == ("no" if outcome.lost else "yes")
    figures = figures_of(outcome)
    assert figures.verdict == expected_verdict(plan.judge.expect)
    assert ANSWERS[name](figures), figures


@pytest.mark.slow
@pytest.mark.parametrize(("name", "options", "is_expected"), VARIATIONS)
def test_an_advised_setting_decides_whether_a_drill_does_harm(name, options, is_expected, tmp_path):
    assert all(f"`{options}`" in texts.answer + texts.advice for texts in DRILLS[name].texts.values())
    quicker = ["--simulated", f"--rate={QUICKER.rate}", *(f"--set={setting}" for setting in QUICKER.settings)]
    CliRunner().invoke(main, ["run", f"{PREFIX}{name}", *options.split(), *quicker, "--out", str(tmp_path)])
    figures = figures_of(read_outcome(next(tmp_path.rglob("verdict.json"))))
    assert is_expected(figures), figures


@pytest.mark.parametrize("name", ONLY_REAL)
def test_the_other_drills_cannot_be_simulated(name):
    with pytest.raises(PlanError, match="simulated"):
        plan_of(DRILLS[name].plan, SIMULATED)


@pytest.mark.slow
def test_the_suite_adds_its_figures_to_those_in_its_folder(tmp_path):
    store_column(tmp_path / FILE, Column(version="5.5.1", figures={"scaling": Figures(verdict="unknown")}))
    arguments = ["suite", "--drills", "--simulated", "--only", "namesrv-down,monitoring", "--out", str(tmp_path)]
    result = CliRunner().invoke(main, arguments)
    assert result.exit_code == 0, result.output
    ours, apaches = read_columns(tmp_path / FILE)
    assert (list(ours.figures), list(apaches.figures)) == (["namesrv-down"], ["scaling"])
    assert "Simulated in virtual time" in (tmp_path / "drills.md").read_text()
    assert "a new client could send" in (tmp_path / "drills.html").read_text()


@pytest.mark.parametrize("language", [ENGLISH, CHINESE])
def test_each_question_heads_a_section_with_its_own_command_and_figures(language):
    column = Column(figures={"scaling": Figures(verdict="invalid", lost=7, acknowledged=987)})
    sections = render_sections(column, language).split("### ")[1:]
    for drill, section in zip(DRILLS.values(), sections, strict=True):
        texts = drill.texts[language]
        assert section.startswith(f"{texts.question}\n\n```\n{drill.command()}\n```\n\n{texts.answer}")
        assert texts.advice in section
        assert ("987" in section) == (drill.name == "scaling")


def test_a_repeated_drill_replaces_only_its_own_figures(tmp_path):
    unknown = Figures(verdict="unknown")
    valid = Figures(verdict="valid")
    store_column(tmp_path / FILE, Column(figures={"scaling": unknown, "failover": unknown}))
    (column,) = store_column(tmp_path / FILE, Column(figures={"scaling": valid}))
    assert column.figures == {"scaling": valid, "failover": unknown}


@pytest.mark.parametrize("verdict", ["unknown", "invalid"])
def test_only_a_valid_run_says_that_nothing_is_lost(verdict):
    assert render_figures(Figures(verdict=verdict)) == verdict


def test_a_group_is_down_once_although_producers_have_noticed_a_part_of_that():
    text = render_figures(read_columns(PUBLISHED)[-1].figures["two-pairs"])
    assert (text.count("one group (broker-a) down"), text.count("some sends failed")) == (1, 1)


def test_a_fault_that_the_monitoring_has_missed_is_counted():
    check = Check(CheckCode.MONITORING_NOTICES, counts={"faults": 2}, metrics={"noticed a after s": [5.0, 6.0]})
    figures = figures_of(Outcome(verdict="valid", faults=(Fault("a"), Fault("b")), records=(check,)))
    assert figures.noticed_after_s == (6.0, None)
    assert render_figures(figures).startswith("1 of 2 faults")


def test_the_published_figures_decide_every_drill():
    columns = read_columns(PUBLISHED)
    assert [(column.version, column.java_client) for column in columns] == [("", ""), ("5.5.1", "5.5.1")]
    assert not any(column.simulated for column in columns)
    for column in columns:
        assert column.figures.keys() == DRILLS.keys()
        assert {figures.verdict for figures in column.figures.values()} <= {"valid", "invalid"}


@pytest.mark.parametrize("language", [ENGLISH, CHINESE])
def test_the_list_has_every_question_and_command(language):
    text = " ".join(CliRunner().invoke(main, ["drills", "--language", language]).output.split())
    for drill in DRILLS.values():
        assert f"{drill.texts[language].question} $ {drill.command()}" in text


def test_a_misspelt_drill_is_refused():
    with pytest.raises(PlanError, match="did you mean 'scaling'"):
        drills_named(["drills/two-pairs,scalng"])
