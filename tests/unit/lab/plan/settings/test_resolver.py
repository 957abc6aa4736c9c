"""The value in force, on a user's system file that declares its settings."""

import tomllib
from pathlib import Path

import pytest
from msgspec.structs import replace

from lab.advice.assessment.chosen_candidates import read_candidates
from lab.advice.discovery.reading import read_configuration
from lab.cli.options.plan_with_options import tables_of
from lab.errors import PlanError
from lab.plan.planfile import write_plan
from lab.plan.settings.assignments import Layer, Origin, assignments_in
from lab.plan.settings.declared import Declarations, Scope, Setting
from lab.plan.settings.resolved import differences
from lab.plan.settings.sentences import shadowed_sentences, shown_settings
from lab.stages.checking.checked_plan import NOWHERE, check_tables
from lab.stages.checking.options import RunOptions
from lab.stages.journaling.meta_event import meta_value
from lab.stages.preview import checked_preview
from lab.systems.registry import driver_of
from nemesis.injectors.planned_restarts import Change
from tests.unit.lab.file_clusters import checked, with_cluster

DECLARING = {
    "    def promise": """\
    declared_settings = Declarations(
        Setting("client.acks", "all", spellings=["client.acks", "acks"]),
        Setting("copies", ByVersion({(): "1", (2,): "2"}), role="keeper", meaning=int),
        Setting("topic.copies", overrides="copies"),
        Setting("limit"),
        Setting("topic.limit", overrides="limit", prevails=lambda _, own, other: int(own) < int(other)),
        Setting("threads", "8", lab=Deviation("2", "to fit on one machine"), deciding=False),
        Setting("pin", spellings=["code"], secret=True, deciding=False),
    )
    def promise""",
    "restarts=True": "restarts=True, reports_settings=True",
}


def plan_with(folder, plan="", *options):
    return checked(folder, DECLARING, plan, settings=options)


@pytest.mark.parametrize(
    ("plan", "options", "key", "text", "origin"),
    [
        ("", (), "acks", "all", Origin(Layer.DEFAULT)),
        ("", (), "threads", "2", Origin(Layer.LAB)),
        ('version = "2.1"', (), "topic.copies", "2", Origin(Layer.DEFAULT)),
        ("[client]\nacks = 2", (), "acks", "2", Origin(Layer.PLAN, "mine.toml", 4)),
        ("[client]\nacks = 2", ("acks=1",), "client.acks", "1", Origin(Layer.OPTION)),
        ("", ("client.acks=2", "acks=1"), "acks", "1", Origin(Layer.OPTION)),
        ("[role.keeper]\ncopies = 3", (), "copies", "3", Origin(Layer.PLAN, "mine.toml", 4)),
        ("[role.keeper]\ncopies = 3", ("copies=2",), "copies", "2", Origin(Layer.OPTION)),
        ("[topic]\nlimit = 9", (), "limit", "9", Origin(Layer.PLAN, "mine.toml", 4)),
    ],
)
def test_a_value_has_its_origin_and_stays_in_the_stored_plan(tmp_path, plan, options, key, text, origin):
    result = plan_with(tmp_path, plan, *options)
    value = result.settings.in_force(key)
    assert (value.text, value.origin) == (text, origin)
    assert list(result.settings.shadowed()) == []
    assert check_tables(tomllib.loads(write_plan(result.plan)), NOWHERE).settings[key] == text


@pytest.mark.parametrize(
    ("plan", "options", "ignored", "in_force"),
    [
        ("[client]\nacks = 2\n[broker]\nacks = 1", (), ("acks", "1"), ("client.acks", "2")),
        ("[topic]\ncopies = 1", ("copies=3",), ("copies", "3"), ("topic.copies", "1")),
        ("[role.server]\ncopies = 3", (), ("copies", "3"), ("copies", "1")),
        ("[broker]\ncopies = 3\n[role.keeper]\ncopies = 2", (), ("copies", "3"), ("copies", "2")),
        ("[topic]\nlimit = 9\n[broker]\nlimit = 5", (), ("topic.limit", "9"), ("limit", "5")),
    ],
)
def test_a_value_without_effect_is_named(tmp_path, plan, options, ignored, in_force):
    result = plan_with(tmp_path, plan, *options)
    assert [[(one.key, one.text) for one in pair] for pair in result.settings.shadowed()] == [[ignored, in_force]]
    assert list(result.remarks) == shadowed_sentences(result.settings)
    assert result.settings.key_to_change(ignored[0]) == in_force[0]


@pytest.mark.parametrize("more", ["", '[broker]\nacks = "1"'])
def test_a_dry_run_prints_only_the_value_of_the_option(tmp_path, more):
    plan_with(tmp_path, f"[client]\nacks = 2\n{more}")
    path = tmp_path / "mine.toml"
    options = ("acks=1",)
    of_run = tomllib.loads(checked_preview(*tables_of(path, RunOptions(settings=options))))
    for tables in (of_run, read_configuration(path, settings=options).tables):
        assert [(one.key, one.text) for one in assignments_in(tables)] == [("acks", "1")]


def test_a_value_that_a_command_adds_is_the_labs(tmp_path):
    plan_with(tmp_path)
    tables, source = tables_of(tmp_path / "mine.toml", RunOptions())
    result = check_tables(tables, source, lambda plan: replace(plan, broker={"threads": "3"}))
    assert result.settings.in_force("threads").origin == Origin(Layer.LAB)


def test_an_option_for_a_mistyped_role_is_refused_with_the_roles(tmp_path):
    with pytest.raises(PlanError, match="server, keeper"):
        plan_with(tmp_path, "", "role.keper.copies=2")


def test_each_role_gets_its_own_values_and_no_default_of_the_vendor(tmp_path):
    result = plan_with(tmp_path, "[role.server]\ncopies = 3\n[role.keeper]\nthreads = 4")
    common = {"file": "store/log", "coding": "plain"}
    assert result.settings.table(Scope.SERVER, "server") == common | {"copies": "3", "threads": "2"}
    assert result.settings.table(Scope.SERVER, "keeper") == common | {"threads": "4"}
    file = driver_of(result.plan).system_file(result.plan)
    assert [file.settings(result.plan, role)["threads"] for role in ("server", "keeper")] == ["2", "4"]


@pytest.mark.parametrize("plan", ["[role.keper]\ncopies = 2", "[role]\ncopies = 2", "[role.keeper]\nacks = 2"])
def test_a_setting_that_no_node_would_get_is_refused(tmp_path, plan):
    with pytest.raises(PlanError, match=r"mine\.toml:4: "):
        plan_with(tmp_path, plan)


def test_a_roll_replaces_every_spelling_for_every_role(tmp_path):
    plan = plan_with(tmp_path, "[client]\nacks = 2\n[role.server]\ncopies = 3").plan
    driver = driver_of(plan)
    rolled = driver.resolved_settings(driver.changed(plan, Change(settings={"acks": "1", "copies": "2"})))
    assert (rolled["acks"], rolled["copies"], list(rolled.shadowed())) == ("1", "2", [])


def rolled(folder, setting, plan=""):
    changes = {
        "def leads": "def read_settings(self, node, topic): return {}\n    def leads",
        'Setting("limit"),': 'Setting("limit"), Setting("level", "1", feature=True),',
    }
    return checked(folder, DECLARING | changes, plan, nemesis=(f"roll,set={setting}",), time_limit="300s")


@pytest.mark.parametrize("key", ["acks", "level", "role.server.level"])
def test_a_roll_is_refused_for_what_no_restart_changes(tmp_path, key):
    with pytest.raises(PlanError, match=f"roll: {key} is "):
        rolled(tmp_path, f"{key}=2")


@pytest.mark.parametrize(("table", "remarks"), [("topic", 1), ("broker", 0)])
def test_a_value_of_a_roll_that_has_no_effect_is_named(tmp_path, table, remarks):
    assert len(rolled(tmp_path, "copies=2", f"[{table}]\ncopies = 1").remarks) == remarks


def test_a_plan_is_assessed_whatever_the_case_of_its_extension(tmp_path):
    plan_with(tmp_path, "[client]\nacks = 2")
    assert read_configuration((tmp_path / "mine.toml").rename(tmp_path / "MINE.TOML")).tables["client"] == {"acks": 2}


def test_defaults_and_inherited_values_are_compared_with_the_report(tmp_path):
    settings = plan_with(tmp_path, "[role.server]\ncopies = 3").settings
    assert differences(settings, {"copies": "01", "topic.copies": 1, "limit": "", "undeclared": "x"}, "server") == []
    wrong = {"copies": "3", "limit": "10", "threads": "8", "topic.copies": None}
    assert {one.key: one.reported for one in differences(settings, wrong, "server")} == wrong


def test_every_reporting_role_must_confirm_a_default(tmp_path):
    async def story(cluster):
        return [len(await cluster.system.abilities.odd_settings(node)) for node in ("server-1", "keeper-1")]

    method = "def read_settings(self, node, topic): return {'copies': 1 + (node.role == 'keeper')}\n    def leads"
    assert with_cluster(tmp_path, story, DECLARING | {"def leads": method}) == [0, 1]


def test_the_history_has_the_values_in_force(tmp_path):
    async def story(cluster):
        return meta_value(cluster, "run", 1, 1)

    meta = with_cluster(tmp_path, story, DECLARING, "[broker]\nacks = 1")
    recorded = {one["name"]: (one["value"], one["origin"], one["line"]) for one in meta["started"]["settings"]}
    assert (recorded["client.acks"], recorded["copies"]) == (("1", "plan", 4), ("1", "default", None))
    assert meta["settings"]["client.acks"] == meta["settings"]["acks"] == "1"


def test_a_secret_is_in_no_sentence(tmp_path):
    settings = plan_with(tmp_path, '[broker]\npin = "MARK-1"\ncode = "MARK-2"').settings
    (sentence,) = shadowed_sentences(settings)
    assert "MARK" not in sentence + repr(shown_settings(settings))


@pytest.mark.parametrize("second", [Setting("b", spellings=["a"]), Setting("b", overrides="c"), Setting("a")])
def test_contradicting_declarations_are_refused(second):
    with pytest.raises(ValueError, match="declared"):
        Declarations(Setting("a"), second)


@pytest.mark.parametrize("sources", [[], [Path("planned.toml")]])
def test_an_option_for_an_unknown_candidate_is_refused(sources):
    with pytest.raises(PlanError, match="no candidate is called 'planned'"):
        read_candidates(sources, "valkey", None, ["planned:appendfsync=always"], None)
