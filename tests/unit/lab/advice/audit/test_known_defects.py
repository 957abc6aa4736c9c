"""The audit warns of a defect that breaks what the settings promise, and its advice names the defects that it adds."""

import re
from dataclasses import replace

import pytest

from checkers.declarations.remedy import MODE, Remedy
from lab.advice.assessment.patching import write_audit_patch
from lab.advice.audit.report import audit_text
from lab.advice.audit.version_rules import is_broken_promise
from lab.advice.events.added_defects import added_defects
from lab.plan.planfile import build_plan
from lab.systems.interface.known_losses import KnownLoss, Versions
from lab.systems.registry import driver_named
from lab.systems.rocketmq.availability import NO_AUTOMATIC_MODE
from tests.unit.lab.advice.audit.clusters import EXAMPLES, audit_of_folder, edited, regressions

SHRINK = "controller-unapproved-shrink"
BIT_FLIP = "known-defect-nats-bit-flip"
SYNC_FLUSH = ("*", "ASYNC_FLUSH", "SYNC_FLUSH")
ONE_REPLICA = ("orders.json", ": 3", ": 1")
CONTROLLERS = "enableControllerMode=true\ncontrollerAddr=c1:9878;c2:9878;c3:9878\n"
DLEDGER = (
    "enableDLegerCommitLog=true\ndLegerGroup=a\ndLegerPeers=n0-h0:40911;n1-h1:40911;n2-h2:40911\ndLegerSelfId=n{}\n"
)


def three_brokers(folder, settings):
    for number in range(3):
        common = f"brokerName=a\nbrokerIP1=h{number}\nnamesrvAddr=c1:9876;c2:9876;c3:9876\n"
        (folder / f"broker-{number}.conf").write_text(common + settings.format(number))
    return folder


def broken(audit):
    return {finding.kind.removeprefix("known-defect-") for finding in audit.findings if is_broken_promise(finding)}


def finding_of(audit, kind):
    (finding,) = (finding for finding in audit.findings if finding.kind == kind)
    return finding


@pytest.mark.parametrize(
    ("system", "version", "kind", "promising", "not_promising"),
    [
        ("rocketmq", "4.9.7", "known-defect-failed-sync", [SYNC_FLUSH], []),
        ("nats", "2.12.1", BIT_FLIP, [], [ONE_REPLICA]),
    ],
)
def test_a_defect_is_a_warning_only_with_the_promise(tmp_path, system, version, kind, promising, not_promising):
    levels = [
        finding_of(audit_of_folder(edited(tmp_path / name, system, *edits), version), kind).level
        for name, edits in (("promising", promising), ("other", not_promising))
    ]
    assert levels == ["warning", "note"]


@pytest.mark.parametrize(("edits", "levels"), [([], ["warning"]), ([("*", "=SYNC_MASTER", "=ASYNC_MASTER")], [])])
def test_the_return_of_a_master_is_one_warning_where_two_copies_are_promised(tmp_path, edits, levels):
    audit = audit_of_folder(edited(tmp_path / "conf", "rocketmq", *edits), "4.9.7")
    assert [finding.level for finding in audit.findings if finding.kind == "unsafe-operation"] == levels


def test_a_broken_promise_keeps_the_exit_code_and_withholds_the_all_clear():
    unsound = audit_of_folder(EXAMPLES / "nats", "2.14.10")
    sound = audit_of_folder(EXAMPLES / "rabbitmq")
    assert (unsound.exit_code, broken(unsound), broken(sound)) == (0, {"nats-bit-flip"}, set())
    assert ["no single point" in audit_text(audit) for audit in (unsound, sound)] == [False, True]


@pytest.mark.slow
def test_the_promise_to_a_topic_counts_although_another_is_worse(tmp_path):
    folder = edited(tmp_path / "conf", "nats")
    (folder / "logs.json").write_text('{"name": "logs", "subjects": ["logs.>"], "storage": "file", "num_replicas": 1}')
    audit = audit_of_folder(folder)
    assert audit.groups[0].judged.subject.claims.copies == 1
    assert finding_of(audit, BIT_FLIP).level == "warning"


@pytest.mark.parametrize(
    ("version", "waits_for_all", "is_broken"),
    [("5.5.1", "true", True), ("5.3.4", "true", False), ("5.5.1", "false", False)],
)
def test_the_controllers_regression_needs_its_versions_and_its_setting(tmp_path, version, waits_for_all, is_broken):
    audit = audit_of_folder(three_brokers(tmp_path, f"{CONTROLLERS}allAckInSyncStateSet={waits_for_all}\n"), version)
    assert ("controller-unapproved-shrink" in broken(audit)) is is_broken


@pytest.mark.slow
def test_safer_settings_with_another_version_do_not_promise_less(tmp_path):
    old = audit_of_folder(edited(tmp_path / "old", "nats", ONE_REPLICA), "2.12.1")
    new = audit_of_folder(EXAMPLES / "nats", "2.12.2")
    assert (broken(old), broken(new), regressions(new, old)) == (set(), {"nats-bit-flip"}, ())


@pytest.mark.parametrize(("version", "has_shrink"), [("5.5.1", True), ("5.3.3", False)])
def test_no_automatic_mode_is_advised_since_each_adds_defects(version, has_shrink):
    audit = audit_of_folder(EXAMPLES / "rocketmq", version)
    added = [
        loss.id for loss in added_defects(audit.groups[0].judged.subject.plan, Remedy(topology={MODE: "controller"}))
    ]
    assert (SHRINK in added, "controller-lone-master" in added, "full-disk" in added) == (has_shrink, True, False)
    assert finding_of(audit, "manual-failover").change == f"rehearse the failover by hand. {NO_AUTOMATIC_MODE[:-1]}"


def test_the_advice_to_leave_dledger_leads_to_pairs_and_not_to_controllers(tmp_path):
    advice = finding_of(audit_of_folder(three_brokers(tmp_path, DLEDGER), "5.5.1"), "deprecated-mode").change
    assert ("two master-slave pairs" in advice, "No automatic mode has passed" in advice) == (True, True)


@pytest.mark.slow
def test_no_release_is_advised_that_only_trades_one_defect_for_another(monkeypatch):
    nats = driver_named("nats")
    kind = "known-defect-nats-catch-up"
    assert finding_of(audit_of_folder(EXAMPLES / "nats", "2.15.3"), kind).change == "version 2.14.10"
    losses = (*nats.known_losses(), KnownLoss("everything", "planted", ("2.14.1",), Versions("2.14", "2.14")))
    monkeypatch.setattr(type(nats), "known_losses", lambda self: losses)
    assert finding_of(audit_of_folder(EXAMPLES / "nats", "2.15.3"), kind).change.startswith("no release ")


@pytest.mark.slow
def test_a_patch_names_the_defects_that_break_its_new_promise(tmp_path):
    audit = audit_of_folder(edited(tmp_path / "conf", "rocketmq"), "5.3.3")
    steps = " ".join(step.text for step in write_audit_patch(audit, tmp_path / "fixes.patch").steps)
    assert ("known-defect-failed-sync" in steps, "known-defect-full-disk" in steps) == (True, False)


@pytest.mark.slow
def test_a_patch_has_the_setting_against_a_broken_promise_unless_that_is_accepted(tmp_path):
    (folder := tmp_path / "conf").mkdir()
    audit = audit_of_folder(three_brokers(folder, DLEDGER), "5.5.1")
    assert "+recheckReputOffsetFromCq=true" in write_audit_patch(audit, tmp_path / "fixes.patch").path.read_text()
    findings = tuple(replace(finding, is_accepted=is_broken_promise(finding)) for finding in audit.findings)
    assert write_audit_patch(replace(audit, findings=findings), tmp_path / "other.patch", ["known-defect"]).path is None


def listed_defects(audit):
    return {defect["id"]: defect["first_fixed"] for defect in audit.to_json()["known_defects"]}


@pytest.mark.parametrize(("version", "has_them"), [("2.12.1", True), ("2.15.4", False)])
def test_the_defects_of_a_release_are_named_with_their_fixes(version, has_them):
    audit = audit_of_folder(EXAMPLES / "nats", version)
    fixes = {("nats-orphaned-stream", "2.12.3"), ("nats-hidden-stream", "2.14.11")}
    assert fixes & listed_defects(audit).items() == (fixes if has_them else set())
    assert ("nats-orphaned-stream (fixed in 2.12.3)" in " ".join(audit_text(audit).split())) is has_them
    assert audit.exit_code == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("version", "snapshot_fix", "key_fix"),
    [
        ("2.10.27", None, "2.11.12"),
        ("2.11.12", "2.12.9", None),
        ("2.12.0", None, "2.12.4"),
        ("2.12.8", "2.12.9", None),
        ("2.12.15", None, None),
        ("2.14.0", "2.14.1", None),
    ],
)
def test_a_defect_with_a_backported_fix_is_named_only_in_its_intervals(version, snapshot_fix, key_fix):
    fixes = {"nats-unfinished-snapshot": snapshot_fix, "nats-replaced-key": key_fix}
    named = listed_defects(audit_of_folder(EXAMPLES / "nats", version))
    assert {name: named[name] for name in fixes if name in named} == {name: fix for name, fix in fixes.items() if fix}


def test_only_the_defects_of_the_mode_are_named_and_each_of_them_once(tmp_path):
    named = listed_defects(audit_of_folder(three_brokers(tmp_path, DLEDGER), "5.3.3"))
    assert {"dledger-woken-leader", "dledger-miscounted-log"} <= named.keys()
    assert named.keys().isdisjoint({"dledger-late-registration", "controller-woken-master", "slave-refuses-reads"})


@pytest.mark.slow
def test_a_defect_that_needs_tiny_files_is_no_finding(tmp_path):
    audit = audit_of_folder(three_brokers(tmp_path, f"{CONTROLLERS}flushDiskType=SYNC_FLUSH\n"), "5.5.1")
    assert "unsynced-queue-file" in listed_defects(audit)
    assert "known-defect-unsynced-queue-file" not in {finding.kind for finding in audit.findings}


@pytest.mark.parametrize("reads", ["true", "false"])
def test_a_defect_is_not_named_where_the_settings_have_its_remedy(tmp_path, reads):
    folder = edited(tmp_path / "conf", "rocketmq", ("*", "slaveReadEnable=true", f"slaveReadEnable={reads}"))
    assert ("slave-refuses-reads" in listed_defects(audit_of_folder(folder, "5.3.3"))) is (reads == "false")


def test_the_screen_names_each_warning_and_counts_the_rest_which_all_names():
    audit = audit_of_folder(EXAMPLES / "rocketmq", "5.3.3")
    short, full = (" ".join(audit_text(audit, shows_all=shows_all).split()) for shows_all in (False, True))
    hidden = [name for name in listed_defects(audit) if name not in short.partition("Known defects")[2]]
    assert f" and {len(hidden)} more." in short
    assert "full-disk" in broken(audit) - set(hidden)
    assert [name for name in hidden if name not in full.partition("Known defects")[2]] == []


def test_a_pitfall_is_not_called_a_defect():
    audit = audit_of_folder(EXAMPLES / "rocketmq", "5.3.3")
    names = " ".join(audit_text(audit, shows_all=True).split()).partition("Known defects and pitfalls: ")[2]
    assert "dead-host (pitfall)" in names
    assert "full-disk (pitfall)" not in names
    assert finding_of(audit, "known-defect-emptied-slave-lacks-files").problem.startswith("a pitfall ")
    assert finding_of(audit, "known-defect-full-disk").problem.startswith("a defect ")


@pytest.mark.parametrize("version", ["5.3.1", "5.3.2", "5.3.3", "5.3.4", "5.4.0"])
def test_an_audit_advises_at_most_one_release_and_warns_of_typed_topics_where_they_fail(tmp_path, version):
    audit = audit_of_folder(three_brokers(tmp_path, CONTROLLERS + "flushDiskType=SYNC_FLUSH\n"), version=version)
    advice = " ".join(finding.change for finding in audit.findings)
    assert len(set(re.findall(r"version (5\.\d\.\d)", advice))) <= 1
    kinds = {finding.kind for finding in audit.findings}
    assert ("known-defect-typed-topics" in kinds) == (version in ("5.3.2", "5.3.3"))


def test_advice_that_leads_into_a_lasting_outage_names_it():
    plan = build_plan({"cluster": {"system": "rocketmq", "version": "5.5.1"}}, "t")
    assert "typed-topics" in {loss.id for loss in added_defects(plan, Remedy(version="5.3.3"))}


@pytest.mark.parametrize("version", ["5.3.3", "5.4.0", "5.5.0", "5.5.1"])
def test_the_advised_release_does_not_trade_a_loss_in_a_failover_for_one_in_a_power_cut(tmp_path, version):
    audit = audit_of_folder(three_brokers(tmp_path, CONTROLLERS + "allAckInSyncStateSet=true\n"), version=version)
    advice = " ".join(finding.change for finding in audit.findings)
    advised = set(re.findall(r"(?:version|none in) (5\.\d\.\d)", advice))
    assert advised == ({"5.5.0"} if version == "5.4.0" else set())  # 5.4.0 loses in a failover already
