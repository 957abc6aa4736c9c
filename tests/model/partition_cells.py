"""Runs `lab run --cuts` on the model broker, and compares each cell with the model's record, and the answer with the
cells."""

import contextlib
import json
import re
from concurrent.futures import Future
from contextvars import copy_context
from dataclasses import replace

from click.testing import CliRunner

from checkers.results.fault_course import NOTABLE_S
from lab.batch.process import outcome_of
from lab.cli.main import main
from lab.plan.planfile import tables_text
from lab.plan.schedules.randomness import random_stream
from lab.stages.checking.checked_plan import check_plan
from tests.model.answer import answer_about
from tests.model.courses import POLL_S, wrong_courses
from tests.model.downtime import (
    TOLERANCE_S,
    WAIT_S,
    impaired_periods,
    longest_consumer_outage_s,
    longest_outage_s,
    standstills_of,
)
from tests.model.power_cut import POWER_CUT
from tests.model.scenario import STALL, STANDSTILL, TIMEOUT_S, Defect
from tests.model.truth import Truth
from tests.model.virtual_run import recorded_plan, replaced, write_system_file

MAJORITY = replace(
    POWER_CUT,
    shape=replace(POWER_CUT.shape, replicas=3, readers=0),
    settings=POWER_CUT.settings | {"sync": "true", "copies": "majority"},
    faults=(),
    sends=80,
)
CUTS = (
    *("isolate-leader", "split-clients", "isolate-follower", "leader-follower", "leader-followers", "replication"),
    *("leader-clients", "one-way-in", "one-way-out"),
)
SLACK_S = TIMEOUT_S + WAIT_S + TOLERANCE_S
"""A figure is a lower bound that rests on single sends, so it may differ from the record by about one of them."""


class ModelExecutor(contextlib.AbstractContextManager):
    """Carries out the runs of a matrix in virtual time. `truths` has the truth about each by its folder."""

    slots = 1

    def __init__(self, scenario):
        self._scenario = scenario
        self.truths = {}

    def opened(self, jobs, out, examine):
        self._out, self._examine = out, examine
        return self

    def __exit__(self, *_):
        return None

    def submit(self, plan, name):
        run, record = recorded_plan(self._scenario, check_plan(plan), self._out)
        truth = Truth(self._scenario, record)
        assert list(wrong_courses(truth, answer_about(run))) == []
        outcome = self._examine(outcome_of(run.folder))
        self.truths[outcome.folder] = truth
        future = Future()
        future.set_result(outcome)
        return future


def drawn_matrix(seed):
    """Return the broker and the cut of a seed."""
    rng = random_stream(seed, "model", "matrix")
    replicas, needs_operator = rng.choice([(2, True), (3, False), (3, False)])
    shape = replace(MAJORITY.shape, replicas=replicas, needs_operator=needs_operator, consumers=rng.choice([0, 1, 2]))
    behaviour = replace(
        MAJORITY.behaviour,
        batch=8,
        deposed_goes_on=rng.random() < 0.6,
        rerouting_s=0.0 if needs_operator else rng.choice([0.0, 0.0, 6.0]),
        challenge_s=0.0 if needs_operator else rng.choice([0.0, 0.0, 2.0]),
    )
    kind = rng.choice([None, None, None, STALL, STANDSTILL if shape.consumers else None])
    defects = (Defect(kind, rng.uniform(6, 12), rng.choice([3.0, 12.0])),) if kind else ()
    scenario = replace(MAJORITY, seed=seed, shape=shape, behaviour=behaviour, defects=defects)
    return scenario.with_settings({"copies": rng.choice(["one", "majority"])}), rng.choice(CUTS)


def matrix_of(scenario, folder, *cuts):
    """Return the JSON of a matrix, and the truth about each of its runs."""
    executor = ModelExecutor(scenario)
    replacements = {
        "lab.batch.suite.LocalExecutor": executor.opened,
        "lab.cli.batches.comparison_run.enter_namespace": lambda: None,
        "lab.cli.batches.partitions_run.refuse_lacking": lambda plan: None,
    }

    def invoke():
        tables = scenario.plan_tables(write_system_file(scenario, folder))
        (plan := folder / "plan.toml").write_text(tables_text({"cuts": list(cuts), **tables}))
        with replaced(replacements):
            return CliRunner().invoke(main, ["run", str(plan), "--jobs", "1", "--json", "--out", str(folder)])

    result = copy_context().run(invoke)
    assert result.stdout, (result.stderr, result.exception)
    return json.loads(result.stdout), executor.truths


def cells_of(scenario, folder, *cuts):
    """Return the JSON of each cell by the name of its cut, after checking that the matrix has no wrong statement."""
    matrix, truths = matrix_of(scenario, folder, *cuts)
    assert list(wrong_statements(matrix, truths)) == []
    return {cell["cut"]: cell for cell in matrix["cells"]}


def wrong_statements(matrix, truths):
    """Yield a text for each figure that the record refutes, and for each contradiction between answer and cells."""
    for cell in matrix["cells"]:
        (folder,) = cell["runs"]
        checks = _checks_of_figures(cell, truths[folder], truths.get(cell["failover_folder"]))
        yield from (
            f"{key} of {cell['cut']} is {cell[key]}, in truth {true}" for key, true, holds in checks if not holds
        )
    cells, conclusion = matrix["cells"], matrix["conclusion"]
    is_decided = any(cell["verdict"] != "unknown" for cell in cells)
    is_risky = any(cell["lost"] or cell["single_copies"] for cell in cells)
    has_outage = any(max(cell["sends_down_s"] or 0, cell["deliveries_down_s"] or 0) >= NOTABLE_S for cell in cells)
    claims = {
        r"lost [^;.]*\d messages?[;.]": any(cell["lost"] and not cell["lost_by_failover"] for cell in cells),
        "when the leader then failed": any(cell["lost_by_failover"] for cell in cells),
        "on one node only": any(cell["single_copies"] and not cell["lost"] for cell in cells),
        r"Messages: (none of|\S+ lost nothing)": all(cell["verdict"] == "valid" for cell in cells) and not is_risky,
        " stopped ": any(cell["stops_service"] for cell in cells),
        "the service went on": is_decided and not has_outage,
        "remained undecided": any(cell["verdict"] == "unknown" for cell in cells),
    }
    for words, holds in claims.items():
        if bool(re.search(words, conclusion)) != holds:
            yield f"{words!r} in {conclusion!r}"


def _checks_of_figures(cell, truth, of_failover):
    """Yield the key of each figure, what the record has, and whether they agree."""
    record = truth.record
    cut = record.hits[0]
    lost = max(sum(not one.is_readable for one in run.record.acknowledged) for run in (truth, of_failover) if run)
    yield "lost", lost, cell["lost"] == lost
    takeovers = [one for one in record.elections if one.leader != one.former and cut.at_s <= one.at_s < cut.until_s]
    if cell["takeover_s"] is None:
        yield "takeover_s", takeovers, all(one.at_s > cut.until_s - POLL_S for one in takeovers)
    else:
        after_s = [one.at_s - cut.at_s for one in takeovers]
        yield "takeover_s", after_s, any(-TOLERANCE_S <= cell["takeover_s"] - one <= POLL_S for one in after_s[:1])
    has_majority = not any(period.overlaps(cut.at_s + 1, cut.until_s - 1) for period in record.without_majority)
    is_copied = takeovers or (has_majority and truth.scenario.shape.replicas > 1)
    alone = (
        0
        if is_copied
        else sum(cut.at_s < one.sent_s and one.acknowledged_s < cut.until_s for one in record.acknowledged)
    )
    yield "single_copies", alone, abs(cell["single_copies"] - alone) <= 2
    needs_failover = bool(cell["single_copies"] and truth.scenario.shape.replicas > 1)
    yield "lost_by_failover", alone, not needs_failover or cell["lost"] > 0
    impaired = impaired_periods(record)
    yield from _checks_of_outage(cell, "sends", cut, longest_outage_s(truth), impaired)
    if truth.scenario.shape.consumers:
        waits = [*standstills_of(record, record.down.keys()), *impaired]  # reads also fail where sends do
        yield from _checks_of_outage(cell, "deliveries", cut, longest_consumer_outage_s(truth), waits)
    else:
        yield "deliveries_down_s", None, cell["deliveries_down_s"] is None


def _checks_of_outage(cell, what, cut, at_least_s, possible):
    """The outage must reach the longest certain one, and lie within one of the `possible` periods."""
    down_s, from_s = cell[f"{what}_down_s"] or 0.0, cell[f"{what}_down_from_s"]
    fitting = [period for period in possible if down_s <= period.length_s + SLACK_S]
    is_long_enough = max(down_s, NOTABLE_S) >= at_least_s - SLACK_S
    yield f"{what}_down_s", at_least_s, is_long_enough and bool(fitting or down_s < NOTABLE_S)
    if from_s is not None:
        begin_s = cut.at_s + from_s
        is_within = any(one.begin_s - SLACK_S <= begin_s <= one.end_s - down_s + SLACK_S for one in fitting)
        yield f"{what}_down_from_s", fitting, is_within
