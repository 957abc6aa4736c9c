"""Which failed starts and vanished topics after a crash are findings, and what the verdict shows of them."""

from datetime import UTC, datetime

import pytest

from checkers.checks.soundness.processes_healthy import check_process_health
from checkers.declarations.claims import Claims, Limit, Repair
from checkers.facts.facts import gather
from checkers.facts.faults.crash_outcomes import Exemption, crash_outcomes
from checkers.judging.judgement import judge
from checkers.node_logs.traces import AFTER_CRASH, Recognized
from checkers.report.terminal import render_text
from checkers.results.reasons import SentenceKind
from checkers.results.summary import LeftFile
from checkers.results.verdict import Severity, Validity
from tests.unit.checkers.story import NODES, QUEUE, Story

NODE, OTHER = NODES
DURABLE = {"written": True, "synced": True}
REPAIR = Repair(sign="bad tail", procedure="cut it", source="the manual")
EFFECTS = {
    "kill": ["ends-process"],
    "power": ["ends-process", "loses-unsynced"],
    "destroy": ["ends-process", "loses-store"],
    "corrupt": ["corrupts-store"],
    "disk": ["fails-disk"],
    "add": ["adds-member"],
    "pause": ["freezes-process"],
    "command": ["runs-command"],
}
START = datetime(2026, 1, 1, tzinfo=UTC)


def story_with(claims=DURABLE, **meta):
    started = {"utc": START.isoformat()}
    return Story(claims=Claims(**claims).to_json(), started=started, **meta).at(1)


def fault(story, kind, node=NODE, *, is_recorded=True):
    """Inject and heal a fault within two seconds, and return its id."""
    name = f"f{len(story.events)}"
    story.fault(name, kind, targets=[node])
    story.events[-1].value["effects"] = EFFECTS[kind]
    story.at(story.now / 1e9 + 1)
    if "ends-process" in EFFECTS[kind] and is_recorded:
        crash = {"node": node, "fault": name, "operation": "rename db/meta", "files": [["db/meta.tmp", 16]]}
        story.add("lab", "info", "crash", crash)
    story.fault(name, kind, action="heal", targets=[node])
    story.at(story.now / 1e9 + 1)
    return name


def fail_to_start(story, name, line="cannot read"):
    story.add("lab", "info", "node-exit", {"node": NODE, "pid": 5, "code": 1, "expected": False})
    story.add("lab", "info", "failed-start", {"node": NODE, "pid": 5, "fault": name, "ending": "code 1", "line": line})


def repair(story, kind, repaired=NODE, answering=NODE):
    """Have `NODE` refuse to start after a fault, repair a node, and have a node answer."""
    name = fault(story, kind)
    fail_to_start(story, name, REPAIR.sign)
    story.add("lab", "info", "repair", {"node": repaired, "fault": name, "sign": REPAIR.sign, "exit_code": 0})
    story.at(story.now / 1e9 + 1)
    story.add("lab", "info", "status", {"node": answering, "answered": True, "role": "leader", "t_asked": story.now})


def vanish(story, missing="vanished-topic"):
    story.add("lab", "info", "vanished", {"node": NODE, "missing": missing, "name": "t"})


def findings(story):
    record = judge(story.finish().events).record("processes-healthy")
    return {anomaly.type: anomaly.severity for anomaly in record.anomalies}


def excuses(story):
    return [outcome.exemption for outcome in crash_outcomes(gather(story.history()))]


@pytest.mark.parametrize(
    ("claims", "kinds", "line", "exemption"),
    [
        ({}, ["kill"], "", None),
        ({}, ["power"], "", Exemption.NO_SYNC),
        ({}, ["power", "kill"], "", Exemption.NO_SYNC),
        (DURABLE, ["power"], "", None),
        ({"metadata_synced": True}, ["power"], "", None),
        (DURABLE | {"metadata_synced": False}, ["power"], "", None),
        (DURABLE | {"repairs": [REPAIR]}, ["power"], "a bad tail", Exemption.REPAIR),
        (DURABLE | {"repairs": [REPAIR]}, ["power"], "a bad head", None),
        (DURABLE | {"repairs": [REPAIR]}, ["kill"], "a bad tail", None),
        (DURABLE, ["corrupt", "kill"], "", Exemption.PLAN),
        (DURABLE, ["disk", "kill"], "", Exemption.PLAN),
        (DURABLE, ["destroy"], "", Exemption.PLAN),
        (DURABLE, ["pause", "kill"], "", None),
    ],
)
def test_a_failed_start_is_a_violation_unless_it_has_an_excuse(claims, kinds, line, exemption):
    story = story_with(claims)
    fail_to_start(story, [fault(story, kind) for kind in kinds][-1], line)
    assert excuses(story) == [exemption]
    assert findings(story) == {"failed-start": Severity.UNDECIDED if exemption else Severity.VIOLATION}


@pytest.mark.parametrize(("kind", "exemption"), [("power", None), ("destroy", None), ("corrupt", Exemption.PLAN)])
def test_only_changed_bytes_excuse_a_node_that_has_served_since(kind, exemption):
    story = story_with({})
    fault(story, kind)
    status = {"node": NODE, "answered": True, "role": "leader", "ready": True, "t_asked": story.now}
    story.add("lab", "info", "status", status)
    fail_to_start(story, fault(story, "kill"))
    assert excuses(story) == [exemption]


@pytest.mark.parametrize(
    ("kind", "repaired", "answering", "bounds", "severity"),
    [
        ("power", NODE, NODE, {}, Severity.NOTE),
        ("power", NODE, OTHER, {}, Severity.UNDECIDED),
        ("power", OTHER, NODE, {}, Severity.UNDECIDED),
        ("power", NODE, NODE, {"repairs": 0}, Severity.VIOLATION),
        ("kill", NODE, NODE, {}, Severity.VIOLATION),
    ],
)
def test_a_repair_settles_an_excused_start_once_the_node_answers(kind, repaired, answering, bounds, severity):
    story = story_with(DURABLE | {"repairs": [REPAIR]}, bounds=bounds)
    repair(story, kind, repaired, answering)
    assert findings(story) == {"failed-start": severity}


@pytest.mark.parametrize(("left", "lost"), [("0:a", 0), ("", 1)])
def test_a_repair_is_reported_and_excuses_no_loss(left, lost):
    story = story_with(DURABLE | {"repairs": [REPAIR]}).tell("0>s(a) 0<s(a)@0")
    repair(story, "power")
    verdict = judge(story.drain(left).events)
    assert (verdict.summary.lost, verdict.valid is Validity.INVALID) == (lost, bool(lost))
    assert len(verdict.summary.sentences_of(SentenceKind.REPAIR)) == 1


def test_the_damaged_disk_of_another_node_excuses_no_failed_start():
    story = story_with()
    fault(story, "corrupt", OTHER)
    fail_to_start(story, fault(story, "kill"))
    assert excuses(story) == [None]


@pytest.mark.parametrize(
    ("meta", "is_recorded", "severity"),
    [
        ({"bounds": {"repairs": 0}}, True, Severity.VIOLATION),
        ({"bounds": {"repairs": 1}}, True, Severity.UNDECIDED),
        ({}, False, Severity.VIOLATION),
    ],
)
def test_a_bound_and_a_run_of_an_earlier_release_take_no_excuse(meta, is_recorded, severity):
    story = story_with({}, **meta)
    fail_to_start(story, fault(story, "power", is_recorded=is_recorded))
    assert findings(story) == {"failed-start": severity}


@pytest.mark.parametrize(
    ("claims", "kinds", "missing", "exemption"),
    [
        (DURABLE, ["kill"], "vanished-topic", None),
        (DURABLE, ["power"], "vanished-group", None),
        ({"written": True}, ["kill"], "vanished-topic", None),
        ({"written": True}, ["power", "kill"], "vanished-topic", Exemption.NO_SYNC),
        ({}, ["kill"], "vanished-topic", Exemption.NOT_DURABLE),
        ({"metadata_synced": False}, ["kill"], "vanished-topic", None),
        (DURABLE | {"metadata_synced": False}, ["power"], "vanished-topic", Exemption.NO_SYNC),
        ({"metadata_synced": True}, ["power"], "vanished-topic", None),
        (DURABLE | {"replicas": 3}, ["kill"], "vanished-group", Exemption.NOT_DURABLE),
        (DURABLE | {"idle_limit": Limit("expires", age_s=1)}, ["kill"], "vanished-topic", Exemption.NOT_DURABLE),
        (DURABLE | {"groups_expire": True}, ["kill"], "vanished-group", Exemption.NOT_DURABLE),
        (DURABLE | {"groups_expire": True}, ["kill"], "vanished-topic", None),
        (DURABLE, ["kill", "command"], "vanished-group", Exemption.COMMAND),
        (DURABLE, ["command", "kill"], "vanished-topic", None),
        (DURABLE, ["kill", "destroy"], "vanished-topic", Exemption.PLAN),
        (DURABLE, ["add", "kill"], "vanished-topic", Exemption.TOLERATED_FAULT),
    ],
)
def test_what_has_vanished_is_a_violation_unless_it_has_an_excuse(claims, kinds, missing, exemption):
    story = story_with(claims)
    for kind in kinds:
        fault(story, kind)
    vanish(story, missing)
    assert excuses(story) == [exemption]
    assert findings(story) == {missing: Severity.NOTE if exemption else Severity.VIOLATION}


@pytest.mark.parametrize(
    ("step", "end", "kind", "holds"),
    [
        ("destroy", 5, "crash-damage", True),
        ("corrupt", 5, "crash-damage", False),
        ("command", 5, "command", False),
        ("command", 0, "command", True),
    ],
)
def test_a_command_excuses_a_vanished_group_only_if_it_has_deleted_the_topic(step, end, kind, holds):
    story = story_with(DURABLE)
    story.add("lab", "info", "extent", {"queue": QUEUE, "t_asked": story.now, "first": 0, "end": 5})
    fault(story, step)
    story.add("lab", "info", "extent", {"queue": QUEUE, "t_asked": story.now, "first": 0, "end": end})
    story.at(5)
    fault(story, "kill")
    vanish(story, "vanished-group")
    record = check_process_health(gather(story.history()))
    assert [(exemption.kind, exemption.holds) for exemption in record.excuses] == [(kind, holds)]
    assert bool(record.valid) is holds


@pytest.mark.parametrize(("lacks", "validity"), [([], Validity.VALID), (["vanished-group"], Validity.UNKNOWN)])
def test_a_fault_of_a_disk_does_not_excuse_what_was_missing_before_it(lacks, validity):
    story = story_with()
    fault(story, "kill")
    story.add("lab", "info", "status", {"node": NODE, "answered": True, "ready": True, "lacks": lacks})
    fault(story.at(5), "destroy", OTHER)
    vanish(story, "vanished-group")
    assert check_process_health(gather(story.history())).valid is validity


@pytest.mark.parametrize(("exits_meanwhile", "validity"), [(True, Validity.VALID), (False, Validity.UNKNOWN)])
def test_a_failing_disk_excuses_a_vanished_group_only_if_its_node_exited_meanwhile(exits_meanwhile, validity):
    story = story_with()
    story.fault("full", "disk", targets=[NODE])
    story.events[-1].value["effects"] = EFFECTS["disk"]
    if exits_meanwhile:
        story.at(2).add("lab", "info", "node-exit", {"node": NODE, "pid": 5, "code": 1, "expected": False})
    story.at(3).fault("full", "disk", action="heal", targets=[NODE])
    fault(story.at(5), "kill")
    vanish(story, "vanished-group")
    assert check_process_health(gather(story.history())).valid is validity


def test_the_crash_after_which_a_node_began_to_deny_its_topic_is_blamed():
    story = story_with()
    names = []
    for lacks in ([], ["vanished-topic"], ["vanished-topic"]):
        names.append(fault(story, "kill"))
        story.add("lab", "info", "status", {"node": NODE, "answered": True, "ready": True, "lacks": lacks})
    vanish(story)
    assert [outcome.crash.fault for outcome in crash_outcomes(gather(story.history()))] == [names[1]]


@pytest.mark.parametrize(
    ("steps", "severity"),
    [
        ("create poll kill create", Severity.VIOLATION),
        ("create poll exit create", Severity.VIOLATION),
        ("create kill create", Severity.VIOLATION),
        ("kill create poll", None),
        ("create poll kill poll create", Severity.UNDECIDED),
        ("create poll pause create", Severity.UNDECIDED),
    ],
)
def test_a_group_has_vanished_if_it_existed_before_a_crash_and_had_to_be_created_after_it(steps, severity):
    story = story_with()
    for step in steps.split():
        story.at(story.now / 1e9 + 1)
        if step == "create":
            story.add("lab", "info", "group-created", {"group": "g", "t_asked": story.now})
        elif step == "exit":
            story.add("lab", "info", "node-exit", {"node": NODE, "pid": 5, "signal": "SIGTERM", "expected": True})
        elif step == "poll":
            story.add(5, "invoke", "poll", None, mode="subscribe", group="g")
            story.add(5, "ok", "poll", {story.queue: []}, mode="subscribe", group="g")
        else:
            fault(story, step)
    assert findings(story) == ({"vanished-group": severity} if severity else {})


def create_groups(story, *groups):
    for group in groups:
        story.at(story.now / 1e9 + 1).add("lab", "info", "group-created", {"group": group, "t_asked": story.now})


def test_a_crash_accounts_for_each_group_that_it_took():
    story = story_with({"written": True})
    create_groups(story, "g", "h")
    fault(story, "power")
    create_groups(story, "g", "h")
    assert excuses(story) == [Exemption.NO_SYNC, Exemption.NO_SYNC]
    assert check_process_health(gather(story.history())).valid is Validity.VALID


@pytest.mark.parametrize(("existed_for_s", "validity"), [(1, Validity.VALID), (30, Validity.UNKNOWN)])
def test_an_excused_loss_of_a_group_hides_no_later_one(existed_for_s, validity):
    story = story_with({"written": True})
    create_groups(story, "g")
    fault(story, "power")
    create_groups(story, "g")
    story.at(story.now / 1e9 + existed_for_s).add(5, "invoke", "poll", None, mode="subscribe", group="g")
    story.add(5, "ok", "poll", {story.queue: []}, mode="subscribe", group="g")
    create_groups(story, "g")
    assert check_process_health(gather(story.history())).valid is validity


@pytest.mark.parametrize(
    ("claims", "kinds", "validity"),
    [({}, [], Validity.UNKNOWN), ({}, ["pause"], Validity.VALID), ({"groups_expire": True}, [], Validity.VALID)],
)
def test_weak_durability_excuses_a_vanished_group_only_after_a_fault(claims, kinds, validity):
    story = story_with(claims)
    create_groups(story, "g")
    for kind in kinds:
        fault(story, kind)
    create_groups(story, "g")
    assert check_process_health(gather(story.history())).valid is validity


def test_a_failed_start_names_the_crash_from_which_the_node_was_still_recovering():
    story = story_with()
    first = fault(story.at(5), "kill")
    second = fault(story, "kill")
    fail_to_start(story, second)
    (report,) = judge(story.at(20).finish().events).crashes
    assert (report.fault, report.earlier) == (second, (f"{first}, before rename db/meta",))


def test_the_verdict_has_the_operation_the_files_the_last_lines_and_the_known_defect(tmp_path):
    story = story_with()
    name = fault(story.at(5), "kill")
    fail_to_start(story.at(9), name)
    (folder := tmp_path / "nodes" / NODE).mkdir(parents=True)
    lines = {1: "[INF] first start", 7: "[ERR] no size", 8: "[INF] exits", 50: "[INF] a later start"}
    (folder / "stderr").write_text("".join(f"2026/01/01 00:00:{at:02} {text}\n" for at, text in lines.items()))

    def recognize(trace):
        is_known = trace.outcome == AFTER_CRASH and trace.crash.operation.startswith("rename")
        left = [(crash.node, crash.operation, crash.file_sizes) for crash in trace.crashes]
        is_known = is_known and left == [(NODE, "rename db/meta", {"db/meta.tmp": 16})]
        return [Recognized("torn-meta", ("It is known.",))] if is_known else []

    verdict = judge(story.at(10).finish().events, tmp_path, recognize=recognize)
    (report,) = verdict.crashes
    assert (report.finding, report.node, report.operation) == ("failed-start", NODE, "rename db/meta")
    assert (report.files, report.last_lines) == ((LeftFile("db/meta.tmp", 16),), ("[ERR] no size", "[INF] exits"))
    assert verdict.known_losses == ("torn-meta",)
    assert verdict.to_json()["crashes"][0]["files"][0] == {"path": "db/meta.tmp", "size": 16}
    assert all(part in render_text(verdict) for part in ("rename db/meta", "meta.tmp (16 B)", "[ERR] no size"))


@pytest.mark.parametrize("name", ["crash", "failed-start", "group-created", "hang", "roll", "vanished"])
def test_a_malformed_event_that_may_report_harm_leaves_the_run_unknown(name):
    story = story_with().tell("0>s(a) 0<s(a)@0")
    story.add("lab", "info", name, {"node": 5})
    story.drain("[a]")
    verdict = judge(story.events)
    assert verdict.valid is Validity.UNKNOWN
    assert verdict.record("history-sound").reasons == (f"1 {name} events could not be read",)
