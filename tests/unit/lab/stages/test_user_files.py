"""Users' own faults and checks: their places in a plan, and the proofs of a fault."""

import asyncio
import dataclasses
from pathlib import Path

import pytest

from lab.batch.repeatable_plans import repeatable_plan
from lab.cli.options.plan_with_options import tables_to_run
from lab.errors import PlanError
from lab.plan.planfile import write_plan
from lab.recording.rundir import RunDir
from lab.stages.checking.checked_plan import check_plan, check_tables
from lab.stages.checking.options import RunOptions
from lab.stages.extensions.faults import FileFault
from lab.stages.extensions.loading import UserFile, files_of
from lab.stages.foreign_programs import render_foreign_programs
from lab.stages.journaling.run_recording import with_copied_system_file
from lab.stages.results.settings import stored_plan
from nemesis.injectors.custom_injectors import UserFaults
from tests.transcripts import save_files
from tests.unit.nemesis.fake_world import FakeWorld
from tests.unit.nemesis.fault_runs import run
from tests.unit.tools.reference.documents import ROOT

FAULT = """class Fault:
    def inject(self, node): {inject}
    def is_active(self, node): return {is_active}
    def heal(self, node): {heal}
"""
WORKING = {"inject": "node.append('hurt')", "is_active": "node[-1:] == ['hurt']", "heal": "node.append('healed')"}


class ListFaults(UserFaults):
    """Runs a fault whose node is the list `calls`."""

    def __init__(self, **bodies):
        self.file = UserFile(Path("/mine.py"), FAULT.format(**WORKING | bodies).encode())
        self.calls = []

    def code_for(self, file_name, node):
        return FileFault(self.file, lambda: self.calls, lambda: None)


@pytest.mark.parametrize(
    ("bodies", "proofs", "reason", "calls"),
    [
        ({}, [True, True], "", ["hurt", "healed"]),
        ({"inject": "pass"}, [False, True], "still False", ["healed"]),
        ({"inject": "self.on = 1", "is_active": "hasattr(self, 'on')"}, [False, True], "still False", ["healed"]),
        ({"is_active": "True"}, [False, True], "before inject()", []),
        ({"is_active": "None"}, [False, True], "mine.py:3", []),
        ({"inject": "node.append('hurt'); 1 / 0"}, [False, True], "mine.py:2", ["hurt", "healed"]),
        ({"heal": "pass"}, [True, False], "still True", ["hurt"]),
        ({"heal": "node.append('healed'); raise SystemExit"}, [True, False], "mine.py:4", ["hurt", "healed"]),
    ],
)
def test_a_fault_is_proven_only_by_its_effect(bodies, proofs, reason, calls):
    fake, faults = FakeWorld(), ListFaults(**bodies)
    patience = dataclasses.replace(fake.world.patience, user_probe_s=0.01)
    fake.world = dataclasses.replace(fake.world, user_faults=faults, patience=patience)
    records = run(fake, "mine.py:master")
    assert [record.verified.value for record in records] == proofs
    assert reason in "".join(record.evidence.get("reason", "") for record in records)
    assert faults.calls == calls


def test_a_cancelled_injection_is_healed_once():
    faults = ListFaults()

    async def interrupt():
        code = faults.code_for("mine.py", "broker-a-0")
        injection = asyncio.ensure_future(code.inject())
        await asyncio.sleep(0)
        injection.cancel()
        assert code.needs_healing
        await asyncio.gather(code.heal(), code.heal())
        assert not code.needs_healing

    asyncio.run(interrupt())
    assert faults.calls == ["hurt", "healed"]


@pytest.fixture
def examples(tmp_path, monkeypatch):
    """A folder with the manual's files, whose name looks like a fault's options. It is not the current one."""
    monkeypatch.chdir(tmp_path)
    (folder := tmp_path / "a:leader,when=b").mkdir()
    save_files((ROOT / "docs/your-faults-and-checks.md").read_text(), folder)
    return folder


def checked(path=None, **options):
    return check_tables(*tables_to_run(path, RunOptions(**options))).plan


def test_a_run_keeps_its_files_as_they_were_at_its_start(examples, tmp_path):
    plan = checked(examples / "stall.toml")
    originals = {path.name: path.read_bytes() for path in examples.glob("*.py")}
    for name in originals:
        (examples / name).unlink()
    folder = RunDir(tmp_path)
    folder.write_plan(write_plan(with_copied_system_file(plan, folder)))
    repeated = check_plan(repeatable_plan(folder)).plan
    assert {name: file.source for name, file in files_of(repeated).items()} == originals
    assert len(render_foreign_programs(stored_plan(folder))) == 2


@pytest.mark.parametrize("addition", ['judge.add = ["other.py"]', 'fault = [{kind = "other.py", at = "1s"}]'])
def test_a_schedule_cannot_add_a_file_to_the_plan_that_the_user_has_seen(addition, tmp_path):
    folder = RunDir(tmp_path)
    folder.write_plan("nemesis.adaptive = true")
    folder.schedule.write_text(addition)
    with pytest.raises(PlanError, match="nothing was run"):
        repeatable_plan(folder)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"nemesis": ("none.py",)}, "cannot read"),
        ({"nemesis": ("steady.py",)}, "no class Fault"),
        ({"nemesis": ("stall.py:leadr",)}, "leader"),
        ({"nemesis": ("stall.py",), "simulated": True}, "cannot be simulated"),
        ({"checkers": ("stall.py",)}, "no function check"),
        ({"checkers": ("steady.py", "../steady.py")}, "the same name"),
        ({"workload": "mine.py"}, "lab try"),
    ],
)
def test_a_wrong_file_is_refused_before_the_start(options, words, examples, monkeypatch):
    Path("steady.py").write_text("def check(rows, faults): return []")
    monkeypatch.chdir(examples)
    with pytest.raises(PlanError, match=words):
        checked(**options)


@pytest.mark.parametrize(("declaration", "may_exit"), [("", True), ("\n    targets_may_exit = False", False)])
def test_the_proof_says_whether_the_target_may_exit(declaration, may_exit):
    fake = FakeWorld()
    fake.world = dataclasses.replace(fake.world, user_faults=ListFaults(heal=WORKING["heal"] + declaration))
    injection, _ = run(fake, "mine.py:master")
    assert injection.evidence["broker-a-0"]["may_exit"] is may_exit
