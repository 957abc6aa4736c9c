"""A patch has every setting that its findings name as their fix, and makes no forecast worse."""

import re
from dataclasses import replace

import pytest

from lab.advice.assessment.patching import write_audit_patch
from lab.advice.audit.sources import AuditOptions, audit_source
from lab.advice.discovery.shipped_examples import example_files
from lab.advice.findings.finding import Severity
from tests.unit.lab.advice.audit.clusters import SYSTEMS, edited
from tests.unit.lab.advice.audit.drawn import drawn
from tests.unit.lab.advice.audit.folders import written
from tests.unit.lab.advice.audit.weaker_clusters import WEAKER
from tests.unit.lab.advice.patches.patched_files import apply, in_own_folder  # noqa: F401
from tools.campaigns.forecasts.deployments import choices_of
from tools.campaigns.forecasts.deployments import edited as with_edit

pytestmark = pytest.mark.slow
SETTING = re.compile(r"(?<![\w.-])([a-zA-Z][\w.-]*)=([\w-]+)")
ALTERNATIVE = re.compile(r"[;.] | or |, or |\(but ")
ONLY_REDUCED = {("valkey", "failover-loses")}
"""No setting rules these out, and their findings say so."""
WITH_FIXES = {
    "kafka": {"single-copy", "failover-loses", "lone-leader", "unsynced", "fragile-quorum", "no-acknowledgement"},
    "nats": {"single-copy", "unsynced", "not-persistent", "early-acknowledgement"},
    "rabbitmq": {"single-copy", "late-disk-alarm"},
    "valkey": {"not-persistent", "eviction", "unsynced"},
    "rocketmq": {"async-master", "in-sync-replicas", "async-flush", "appointed-without-copy", "slave-refuses-reads"},
}


def losses(audit):
    topics = ((topic, group) for group in audit.groups for topic in group.topics or [None])
    return {(topic, forecast.event): forecast.loss for topic, group in topics for forecast in group.judged.forecasts}


def patched(folder, options):
    """Apply the patch of an audit, with the settings of its manual steps as options. Return the ids of the findings
    that this has fixed, and the second audit."""
    before = audit_source(folder, options).worst
    patch = write_audit_patch(before, folder.with_suffix(".patch"))
    if patch.path:
        apply(patch)
    name_of = before.groups[0].judged.subject.name_of if before.groups else str
    fixable = [finding for finding in before.findings if finding.fixes and finding.severity is not Severity.FACT]
    in_patch = {name_of(text.partition("=")[0]) for text in patch.settings}
    by_hand = {fix.setting: fix.value for finding in reversed(fixable) for fix in finding.fixes}
    steps = " ".join(f"{step.text} {step.command}" for step in patch.steps).lower()
    for finding in fixable:
        named = {key.rpartition(".")[2] for key, _ in SETTING.findall(ALTERNATIVE.split(finding.change)[0])}
        assert all(any(key in f"{fix.setting} {fix.typed}" for fix in finding.fixes) for key in named), finding.change
    advised = {*map(name_of, by_hand)}
    kept = [text for text in options.settings if name_of(text.partition("=")[0]) not in advised]
    in_steps = [key for key in by_hand if name_of(key) not in in_patch and key.rpartition(".")[2].lower() in steps]
    manual = [f"{key}={by_hand[key]}" for key in in_steps]
    after = audit_source(folder, replace(options, settings=(*kept, *manual))).worst
    remaining = {(finding.kind, finding.problem) for finding in after.findings if finding.severity is not Severity.FACT}
    for finding in fixable:
        assert (finding.kind, finding.problem) not in remaining or (before.system, finding.kind) in ONLY_REDUCED
    former = losses(before)
    assert {key: loss for key, loss in losses(after).items() if loss > former.get(key, loss)} == {}
    return {finding.kind for finding in fixable}, after


@pytest.mark.parametrize("system", SYSTEMS)
def test_the_patch_of_a_drawn_deployment_fixes_its_findings(system, tmp_path):
    fixed = set()
    for seed in range(8):
        folder = tmp_path / f"seed-{seed}"
        fixed |= patched(folder, drawn(system, seed, folder))[0]
    for number, (of_system, kind, _, _, *edits) in enumerate(WEAKER):
        if of_system == system and kind not in {"", *fixed}:
            fixed |= patched(edited(tmp_path / f"weaker-{number}", system, *edits), AuditOptions())[0]
    assert fixed >= WITH_FIXES[system]


def in_mode(mode, folder):
    files = example_files("rocketmq")
    for edit in choices_of("rocketmq").choice["mode"][mode].edits:
        files = with_edit(files, edit)
    return written(folder, files)


def test_a_defect_that_fails_the_patched_cluster_is_named_once(tmp_path):
    audit = audit_source(in_mode("controller", tmp_path / "conf"), AuditOptions(version="5.5.1")).worst
    steps = write_audit_patch(audit, tmp_path / "fixes.patch").steps
    assert sum("controller-unapproved-shrink" in step.text for step in steps) == 1


@pytest.mark.parametrize(
    ("mode", "lines"),
    [
        ("controller", {"allAckInSyncStateSet=true", "minInSyncReplicas=2"}),
        ("dledger", {"brokerRole=SLAVE", "brokerId=1", "recheckReputOffsetFromCq=true"}),
    ],
)
def test_the_patch_of_an_automatic_mode_has_the_whole_fix(mode, lines, tmp_path):
    folder = in_mode(mode, tmp_path / "conf")
    _, after = patched(folder, AuditOptions(version="5.5.1"))
    assert all(lines <= {*path.read_text().splitlines()} for path in folder.glob("*.conf"))
    assert write_audit_patch(after, tmp_path / "more.patch").path is None
    assert {finding.rule for finding in after.findings if finding.is_error} <= {
        "known-defect",
        "no-controller-to-spare",
    }


def test_a_patch_names_the_errors_that_no_setting_cures(tmp_path):
    compose = "services:\n  kafka:\n    image: apache/kafka:3.9.1\n    volumes: [data:/srv]\nvolumes: {data: {}}\n"
    audit = audit_source(written(tmp_path / "files", {"compose.yml": compose}), AuditOptions()).worst
    steps = write_audit_patch(audit, tmp_path / "fixes.patch").steps
    assert [step for step in steps if re.match("No patch cures `ephemeral-store`.* Fix: mount", step.text)]
