"""Carries out a plan with each command and function that judges, in virtual time. They are the rows of a table.

Each takes a `Case`, works in the current folder, and returns an `Answer`.
"""

import json
import shutil
from dataclasses import dataclass, replace
from pathlib import Path

from click.testing import CliRunner

import brokerlab
from checkers.explanation.warnings import run_warnings
from checkers.judging.judgement import judge
from checkers.results.result_warnings import ResultWarning, WarningKind
from lab.advice.assessment.rendering import render_text
from lab.apps.background import trial as lab_trial
from lab.apps.background.trial import Application, checked_trial
from lab.cli.background_verdict import judge_and_stop
from lab.cli.main import main
from lab.plan.planfile import tables_text
from lab.stages.checking.checked_plan import NOWHERE
from tests.control_stand_ins import typed_ask
from tests.driven import driven_cluster
from tests.model import assessment
from tests.model.application import TOPIC, Shop
from tests.model.assessed_programs import PROGRAMS, SOUND
from tests.model.virtual_run import replaced, write_system_file
from tests.model.virtual_try import model_trial

WORDS = {0: "valid", 1: "invalid", 2: "refused", 3: "unknown"}
GATES = {
    "send_ok": 10,
    "deliveries": 10,
    "warm_send_ok": 1,
    "recovered_send_ok": 1,
    "attempts_per_fault": 0,
    "faults_with_risk": 0,
}
PAUSE = {"kind": "pause:leader", "at": "3s", "for": "2s"}
PLAN = {
    "name": "small",
    "seed": 1,
    "simulated": True,
    "time_limit": "10s",
    "cluster": {"namesrvs": 1, "replicas": 1},
    "load": {"rate": 8, "clients": 4, "hosts": 1, "consumers": 1, "queues": 1, "poll_pause": "500ms"},
    "drain": {"ready_for": "500ms"},
    "fault": [PAUSE],
}


@dataclass(frozen=True)
class Case:
    """The table [judge] of a plan, the file of that plan, and the folder of its `lab run`."""

    judge: dict
    plan: Path
    run: Path

    @property
    def checker_options(self):
        return [f"--checker={file}" for file in self.judge.get("add", ())]

    @property
    def stored(self):
        return json.loads((self.run / "verdict.json").read_text())


@dataclass(frozen=True)
class Answer:
    """A verdict or `refused`, and what was printed."""

    word: str
    text: str


def lab(*words):
    result = CliRunner().invoke(main, list(map(str, words)), catch_exceptions=False)
    assert result.exit_code in WORDS, result.output
    return Answer(WORDS[result.exit_code], result.output)


def of_verdict(verdict):
    return Answer(verdict.valid.word, str(verdict))


def recorded_case(demands, folder):
    """Write a plan with these demands into a folder, and carry it out with `lab run`."""
    table = {"gates": GATES, **demands}
    (plan := folder / "small.toml").write_text(tables_text({**PLAN, "judge": table}))
    answer = lab("run", plan, "--out", folder / "runs")
    return Case(table, plan, (folder / "runs" / "latest").resolve()), answer


def show(case):
    text = lab("show", case.run, *case.checker_options).text
    return Answer(next(word for word in text.lower().split() if word in WORDS.values()), text)


def report(case, *options):
    """Judge a copy again. The answer is the verdict that is stored afterwards."""
    copy = replace(case, run=Path(shutil.copytree(case.run, "copy")))
    text = lab("report", copy.run, *options).text
    return Answer(copy.stored["verdict"], text)


def compare(case):
    verdict, _ = json.loads(lab("compare", case.run, case.run, "--json").text)["figures"]["verdict"]
    return Answer(verdict, lab("compare", case.run, case.run).text)


def shrink(case):
    """The answer is `invalid` if the failure of the run comes again."""
    answer = lab("shrink", case.run, "--tries", 1, "--jobs", 1, "--yes")
    return replace(answer, word="invalid") if answer.word == "valid" else answer


def as_scenario(case, *words):
    cell = f'{{plan = "{case.plan}", expect = "{case.judge.get("expect", "valid")}"}}'
    scenario = f'{{name = "S", text = "", cells.any = {cell}}}'
    Path("catalogue.toml").write_text(f"scenarios = [{scenario}]\n[configurations.any]")
    with replaced({"lab.cli.batches.scenario_catalogue.CATALOGUE": Path("catalogue.toml")}):
        return lab(*words, "--simulated")


def down(case):
    with driven_cluster({**PLAN, "simulated": False, "fault": [], "judge": case.judge}, Path.cwd()) as cluster:
        cluster.do("load")
        cluster.wait(3)
        cluster.do("inject", fault=PAUSE["kind"])
        cluster.wait(2)
        cluster.do("heal")
        cluster.wait(3)
        stand_ins = {
            "lab.cli.background_verdict.ask": typed_ask(lambda _folder, command: cluster._ask(command)),
            "lab.cli.background_verdict.stop_cluster": lambda _folder: None,
        }
        with replaced(stand_ins):
            code, text = judge_and_stop(cluster.folder, Path.cwd(), as_json=False, verbose=False)
    return Answer(WORDS[code], text)


def _trial(case):
    tables = SOUND.plan_tables(write_system_file(SOUND, Path.cwd())) | {"judge": case.judge, "fault": [PAUSE]}
    application = Application(("true", "produce"), PROGRAMS["acknowledged"], TOPIC, PROGRAMS["key"])
    checked, written = checked_trial(tables, NOWHERE, application)
    return model_trial(Shop(SOUND), checked, application, Path.cwd(), written)[0]


def try_programs(case):
    trial = _trial(case)
    return Answer(trial.verdict, trial.explanation)


def judge_cluster(case):
    def as_a_test(cluster, *_):
        cluster.spawn("true", "produce", acknowledged=PROGRAMS["acknowledged"], topic=TOPIC)
        lab_trial.time.sleep(3)
        with cluster.fault(PAUSE["kind"]):
            lab_trial.time.sleep(2)  # in virtual time
        lab_trial.time.sleep(3)
        return cluster.judge(key=PROGRAMS["key"])

    with replaced({"lab.apps.background.trial._trial": as_a_test}):
        return of_verdict(_trial(case))


def assess(case):
    users_tables = assessment._users_tables
    planted = ResultWarning(WarningKind.UNTESTED, "No assessment has its own words for this.")
    with replaced(
        {
            "tests.model.assessment._users_tables": lambda *given: users_tables(*given) | {"judge": case.judge},
            "checkers.explanation.warnings.run_warnings._SOURCES": (*run_warnings._SOURCES, lambda *_: [planted]),
        }
    ):
        result, _ = assessment.assessed(
            assessment.Order(SOUND, ("pause-leader",), options={"advice": False}), Path.cwd()
        )
    screen = render_text(result, 120)
    assert screen.count(planted.text) == 1
    assert "plan: Model, 3 brokers" in screen  # in place of the warning on the system, which only the JSON has
    return Answer(result.verdict, screen + json.dumps(result.to_json()["typed_remarks"]))


ROWS = {
    "run --vary": lambda case: lab("run", case.plan, "--vary", "load.rate=8,9", "--seeds", 1),
    "replay": lambda case: lab("replay", case.run, "--yes"),
    "check": lambda case: lab("check", case.run),
    "check --checker": lambda case: lab("check", case.run, *case.checker_options),
    "show": show,
    "report": report,
    "report --checker": lambda case: report(case, *case.checker_options),
    "compare": compare,
    "ci": lambda case: lab("ci", case.plan, "--simulated"),
    "search": lambda case: lab("search", case.plan, "--as-written", "--seeds", 1, "--no-real", "--no-shrink"),
    "shrink": shrink,
    "bisect": lambda case: lab("bisect", case.run, "--offline"),
    "defects": lambda case: lab("defects", case.plan, "--offline"),
    "scenario": lambda case: as_scenario(case, "scenario", "run", "S"),
    "suite": lambda case: as_scenario(case, "suite", "--repeat", 1),
    "down": down,
    "try": try_programs,
    "assess": assess,
    "brokerlab.run": lambda case: of_verdict(brokerlab.run(case.plan)),
    "brokerlab.cluster": judge_cluster,
    "checkers.judging.judgement.judge": lambda case: of_verdict(judge(case.run / "history.jsonl.zst")),
}
