"""A fault declares its effects once, its events record them, and no other code keeps sets of fault names."""

import ast
import json
from compression import zstd
from pathlib import Path

import pytest

from checkers.facts.faults import fault_effects
from checkers.facts.faults.older_faults import effects_by_name
from checkers.judging.judgement import judge
from nemesis.catalogue import effects_of, parse
from nemesis.effects import Effect, Need
from nemesis.fault import Action, start_value
from nemesis.restarts.restart import EPHEMERAL_STEP
from nemesis.vocabulary import MODULES, all_kinds
from tests.unit.checkers.files import write_lines

ROOT = Path(__file__).parents[2]
KINDS = all_kinds()
EXAMPLES = [example for kind in KINDS for example in (kind.example, *(option.example for option in kind.options))]
EXAMPLES += ["kill:leader,when=log:how=slow", "disk:that-node,how=slow,when=behind", "power:elected,tail=torn,after=1s"]
RELEASED_KINDS = {"kill", "power", "destroy", "disk", "corrupt", "clock", "starve", "pause", "partition", "blackhole",
                  "line", "unplug", "promote", "transfer", "add", "remove"}  # fmt: skip
"""The kinds that were recorded without their effects."""
RECORDINGS = [
    *sorted(ROOT.glob("tests/released/recordings/*/history.jsonl.zst")),
    *sorted(ROOT.glob("tests/unit/checkers/recorded/*.jsonl.zst")),
]
NAMES = {*MODULES, "crash", "restart", "powerloss"}
MAY_NAME_FAULTS = {
    "nemesis/vocabulary.py": "names the module of each kind",
    "nemesis/parsing/suggest.py": "has the words that users write in place of a kind",
    "checkers/facts/faults/older_faults.py": "translates recordings without effects",
    "checkers/report/history_page/faults.py": "reads the words of other tools' nemeses",
    "lab/systems/rocketmq/built_in/variations.py": "lists whole faults, with their targets, for a simulated search",
}


def test_the_checkers_know_every_effect():
    assert {one.name: one.value for one in fault_effects.Effect} == {one.name: one.value for one in Effect}


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.word)
def test_every_kind_declares_effects_for_options_that_it_has(kind):
    assert kind.effects.does
    assert kind.effects.permanent == (not kind.healing)
    written = kind.effects_with.keys() - {EPHEMERAL_STEP}
    assert {word.partition("=")[0] for word in written} <= {option.word for option in kind.options}


@pytest.mark.parametrize("text", EXAMPLES)
def test_the_event_and_the_fault_agree_with_the_declaration(text):
    fault = parse(text).fault()
    declared = effects_of(text)
    event = start_value("f1", Action.INJECT, fault.kind, fault.asked)
    assert (set(event["effects"]), set(event["needs"])) == (declared.does, declared.needs)
    assert fault.permanent == declared.permanent


@pytest.mark.parametrize("text", [text for text in EXAMPLES if parse(text).kind in RELEASED_KINDS])
def test_the_translation_of_earlier_recordings_agrees_with_the_declaration(text):
    fault = parse(text).fault()
    assert effects_by_name(fault.kind, fault.asked) == effects_of(text).does


def test_effects_depend_on_options():
    assert effects_of("disk").does == effects_of("disk:leader,how=full").does == {Effect.FAILS_DISK}
    assert effects_of("disk,how=slow").does == {Effect.SLOWS_DISK}
    assert effects_of("power:all,state=7").has(Need.FAILING_DISK)
    assert not effects_of("power:all").has(Need.FAILING_DISK)
    assert effects_of("destroy").permanent
    assert not effects_of("destroy:one,rejoin=yes,every=3s").permanent
    assert not effects_of("no-such-fault").does


def renamed_recording(source, target, *, with_effects):
    """Write a recording in which each kind of fault has a name that the checkers have never heard of."""
    with zstd.open(source, "rt") as file:
        events = [json.loads(line) for line in file]
    for event in events:
        value = event.get("value")
        if event["f"] == "meta":
            value["expected_faults"] = {f"new{kind}": n for kind, n in value.get("expected_faults", {}).items()}
        elif str(event["process"]).startswith("nemesis"):
            if with_effects:
                value |= start_value(value["id"], Action(value["action"]), value["kind"], value["asked"])
            event["f"] = value["kind"] = f"new{value['kind']}"
    write_lines(target, events)
    return target


def results(history, recording):
    """Return the result of each check, with its findings and its figures."""
    replicas = recording.parent / "replicas"
    verdict = judge(history, replicas if replicas.is_dir() else None)
    return {
        record.checker: (record.valid, record.counts, [(one.type, one.severity, one.ops) for one in record.anomalies])
        for record in verdict.records
    }


@pytest.mark.parametrize("recording", RECORDINGS, ids=lambda path: f"{path.parent.name}/{path.name}")
def test_a_fault_of_an_unknown_kind_is_judged_by_its_recorded_effects(recording, tmp_path):
    renamed = renamed_recording(recording, tmp_path / "history.jsonl", with_effects=True)
    assert results(renamed, recording) == results(recording, recording)


def test_without_its_effects_a_fault_of_an_unknown_kind_is_judged_differently(tmp_path):
    recording = ROOT / "tests/unit/checkers/recorded/two-empty-disks.jsonl.zst"
    renamed = renamed_recording(recording, tmp_path / "history.jsonl", with_effects=False)
    assert results(renamed, recording) != results(recording, recording)


def is_name(node):
    return isinstance(node, ast.Constant) and node.value in NAMES


def lines_with_names(source, *, comparisons):
    """Return the lines that have a collection of several fault names and nothing else. With `comparisons` also those
    that compare a `kind` or a `family` with one name."""
    lines = []
    for node in ast.walk(ast.parse(source)):
        members = node.keys if isinstance(node, ast.Dict) else getattr(node, "elts", [])
        members = [member for member in members if isinstance(member, ast.Constant)]
        is_set = len(members) > 1 and all(map(is_name, members))
        asks_kind = isinstance(node, ast.Compare) and getattr(node.left, "attr", "") in ("kind", "family")
        if is_set or (comparisons and asks_kind and any(map(is_name, ast.walk(node)))):
            lines.append(node.lineno)
    return sorted(lines)


def test_the_search_for_names_finds_sets_tables_and_comparisons():
    source = 'A = {"kill", "pause"}\nB = {"line": 1, "disk": 2}\nw.family == "kill"\nC = ("add", "read")\n'
    assert lines_with_names(source, comparisons=True) == [1, 2, 3]
    assert lines_with_names(source, comparisons=False) == [1, 2]


@pytest.mark.parametrize("package", ["lab", "nemesis", "checkers"])
@pytest.mark.slow
def test_no_module_keeps_a_set_of_fault_names(package):
    """Ask `effects_of` or `RecordedFault.has` instead. The checkers do not ask for a single name either."""
    paths = [path.relative_to(ROOT) for path in sorted((ROOT / package).rglob("*.py"))]
    assert len(paths) > 20
    found = [
        f"{path}:{line}"
        for path in paths
        if str(path) not in MAY_NAME_FAULTS
        for line in lines_with_names((ROOT / path).read_text(), comparisons=package == "checkers")
    ]
    assert not found, " ".join(found)
