"""Each system has one default release, stored runs keep theirs, and advice names only releases that the lab has run."""

import re
import tomllib
from pathlib import Path

import pytest

from lab.advice.audit.sources import AuditOptions, audit_source
from lab.advice.discovery.reading import read_configuration
from lab.apps.background.cluster_arguments import tables_of_arguments
from lab.cli.fetch import DOWNLOADS
from lab.cli.options.plan_with_options import plan_of, tables_of, tables_to_replay, tables_to_run
from lab.plan.planfile import build_plan
from lab.plan.system_names import ENTRIES, SHIPPED_SYSTEMS
from lab.stages.checking.options import RunOptions
from lab.systems.interface.changes import changes_of
from lab.systems.interface.versions import version_numbers
from lab.systems.registry import driver_named
from lab.systems.system_files.templates import plan_for
from lab.version import ROOT
from tests.unit.lab.advice.audit.clusters import EXAMPLES, audit_of_folder
from tools.campaigns.partitions import COLUMNS

DEFAULTS = {name: entry.default_release for name, entry in ENTRIES.items() if entry.default_release}
RELEASE = re.compile(r"(?<![\d.])\d+\.\d+\.\d+(?!\.?\d)")


def release_that_runs(tables):
    plan = build_plan(tables, "plan")
    driver = driver_named(plan.cluster.system)
    return (driver.with_versions(plan) if plan.cluster.has_system_file else plan).cluster.version


@pytest.mark.parametrize(("system", "release"), DEFAULTS.items())
def test_all_commands_take_the_same_release(system, release, tmp_path):
    (plan := tmp_path / "plan.toml").write_text(f'[cluster]\nsystem = "{system}"\n')
    taken = {
        "fetch": DOWNLOADS[system].default_version,
        "options": release_that_runs(tables_to_run(None, RunOptions(system=system))[0]),
        "plan": release_that_runs(tables_to_run(plan, RunOptions())[0]),
        "up": release_that_runs(tables_of(None, RunOptions(system=system))[0]),
        "pytest": release_that_runs(tables_of_arguments(None, None, (), {}, {"system": system})[0]),
        "new": tomllib.loads(plan_for(plan, system))["cluster"]["version"],
        "assess": read_configuration(None, system=system, with_server=False).tables["cluster"]["version"],
        "audit": audit_of_folder(EXAMPLES / system).version,
    }
    assert taken == dict.fromkeys(taken, release)
    assert driver_named(system).declared_settings().version == version_numbers(release)
    assert release in ENTRIES[system].tested


def test_the_tables_and_the_manual_have_the_default_releases():
    measured = {re.search(r"--system (\S+) --version (\S+)", options).groups() for _, options in COLUMNS.values()}
    assert measured == DEFAULTS.items()
    pages = [(ROOT / name).read_text("utf-8").lower() for name in ("README.md", "README.zh-CN.md", "docs/machines.md")]
    for system, release in DEFAULTS.items():
        assert all(re.search(rf"\| {system} (\| )?{re.escape(release)}\b", page) for page in pages), system


@pytest.mark.parametrize(
    ("system", "named", "release"),
    [("nats", "", "2.12.1"), ("kafka", "", "4.1.0"), ("rabbitmq", "", "3.10.8"), ("nats", "2.10.22", "2.10.22")],
)
def test_a_stored_plan_keeps_the_release_that_ran(system, named, release, tmp_path):
    stored = f'[cluster]\nsystem = "{system}"\nversion = "{named}"\n[versions]\nbrokerlab = "0.10.0"\n'
    (tmp_path / "plan.toml").write_text(stored)
    assert release_that_runs(tables_to_replay(tmp_path / "plan.toml")[0]) == release


@pytest.mark.parametrize("system", SHIPPED_SYSTEMS)
def test_the_plan_of_a_known_loss_runs_a_release_that_has_shown_it(system):
    for loss in driver_named(system).known_losses():
        if " " not in loss.run:  # else its options name the release
            plan = plan_of(Path(loss.run), RunOptions())
            releases = {plan.cluster.version, *(change.version for _, change in changes_of(plan))}
            assert releases & {*loss.seen_in}, loss.id


@pytest.mark.parametrize(
    ("system", "older"), [("nats", "nats-kills"), ("kafka", "kafka-missing-topic-id"), ("rocketmq", "failed-sync")]
)
def test_only_an_audit_that_knows_no_version_names_the_defects_of_older_releases(system, older):
    (of_options,) = audit_source(None, AuditOptions(system=system)).clusters
    audits = (audit_of_folder(EXAMPLES / system), of_options, audit_of_folder(EXAMPLES / system, DEFAULTS[system]))
    assert [older in " ".join(audit.conditions) for audit in audits] == [True, True, False]


@pytest.mark.parametrize("system", DEFAULTS)
def test_the_remedies_of_known_losses_name_only_releases_that_have_run(system):
    for loss in driver_named(system).known_losses():
        advised = {remedy.version for remedy in loss.remedies} | {*RELEASE.findall(loss.procedure)}
        assert advised - {""} <= {*ENTRIES[system].tested}, loss.id


@pytest.mark.slow
@pytest.mark.parametrize("system", DEFAULTS)
def test_no_audit_advises_a_release_that_has_not_run(system):
    tested = ENTRIES[system].tested
    for mode in driver_named(system).modes() or [None]:
        for version in (version for version in tested if not (mode and mode.version_refusal(version))):
            options = AuditOptions(system=system, version=version, mode=mode and mode.name)
            for finding in audit_source(None, options).findings:
                advised = re.findall(rf"(?:version|none in) ({RELEASE.pattern})", finding.change)
                assert {*advised} <= {*tested}, (version, finding.kind)
