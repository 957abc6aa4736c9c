"""An explanation that crashes costs only its sentences: no result changes, and no loss passes as expected."""

import errno
import functools
import inspect
import tarfile
from dataclasses import replace
from pathlib import Path
from unittest import mock

import pytest
from msgspec import structs

from checkers.checks.messages.loss_per_fault import check_loss
from checkers.facts.facts import gather
from checkers.history.builder import load_history
from checkers.history.meta import Bounds
from checkers.judging import judgement, run_verdict, server_evidence
from checkers.report.html import render_html
from checkers.results.reasons import SentenceKind
from checkers.results.verdict import Validity
from lab.recording.rundir import RunDir
from lab.stages.results.expectation import is_expected
from lab.stages.results.judged_run import judge_run
from lab.stages.results.outcome import decode_outcome
from lab.stages.results.stored_verdict import store_first_verdict
from lab.stages.results.trusted_code import NO_CODE
from tests.unit.checkers.check_scripts import Script

TESTS = Path(__file__).parents[2]
RUN = TESTS / "released" / "recordings" / "invalid"
ATTRIBUTION = "checkers.explanation.losses.loss_faults.explain_loss"
MISTAKE = "a mistake in an explanation"
GUARDED_BY_ITSELF = "remarks_of"
STEPS = [
    ATTRIBUTION,
    "lab.stages.results.judged_run.with_candidates",
    *(
        f"{module.__name__}.{name}"
        for module in (judgement, run_verdict, server_evidence)
        for name, function in inspect.getmembers(module, inspect.isfunction)
        if function.__module__.startswith("checkers.explanation.") and name != GUARDED_BY_ITSELF
    ),
]
"""Every function of the explanations that the judging calls, and the innermost one."""


@functools.cache
def history():
    return load_history(RUN / "history.jsonl.zst", folder=RUN)


def judged():
    return judge_run(RUN, NO_CODE, history=history())


@functools.cache
def sound_verdict():
    return judged()


def results_of(verdict):
    checks = [
        (record.checker, record.valid, record.counts, [(one.type, one.severity, one.ops) for one in record.anomalies])
        for record in verdict.records
    ]
    return verdict.valid, verdict.summary.lost, checks


def test_the_recorded_loss_is_blamed_on_a_fault():
    verdict = sound_verdict()
    assert (verdict.valid, verdict.summary.lost) == (Validity.INVALID, 2)
    assert all(finding.fault for finding in verdict.record("acknowledged-survive").anomalies)


@pytest.mark.parametrize("step", STEPS)
def test_a_crash_in_an_explaining_step_changes_no_result(step):
    expected = results_of(sound_verdict())
    with mock.patch(step, side_effect=RuntimeError(MISTAKE)) as broken:
        verdict = judged()
    assert results_of(verdict) == expected
    assert (MISTAKE in verdict.encode().decode()) == broken.called


@pytest.mark.parametrize("step", [ATTRIBUTION, "checkers.judging.judgement.with_blamed_faults"])
@pytest.mark.parametrize("expect", ["lost", "acknowledged-survive"])
def test_a_loss_whose_attribution_has_crashed_is_not_the_expected_one(step, expect, tmp_path):
    script = Script(tmp_path, "acknowledged-survive")
    script.do("run cut-destroy-promote; at 1 s; c0 sends a b: SEND_OK at 0 1")
    script.do("at 7 s; c0 sends c d: SEND_OK at 2 3; at 8 s")
    script.do("inject power broker-a-0; at 9 s; heal power; at 10 s; c2 sends e: SEND_OK at 2; at 12 s")
    script.do("drain top=3: a@0 b@1 e@2")
    assert is_expected(decode_outcome(script.verdict("").encode()), expect)
    with mock.patch(step, side_effect=RuntimeError(MISTAKE)):
        verdict = script.verdict("")
    assert (verdict.valid, verdict.summary.lost) == (Validity.INVALID, 2)
    assert not is_expected(decode_outcome(verdict.encode()), expect)


@pytest.mark.parametrize("step", [ATTRIBUTION, "checkers.judging.judgement.with_blamed_faults"])
def test_a_loss_whose_attribution_has_crashed_is_not_accepted_as_a_known_defect(step, tmp_path):
    defect = "valkey-torn-transaction"
    with tarfile.open(TESTS / "inputs" / "recorded-harms" / f"{defect}.tar.xz") as archive:
        archive.extractall(tmp_path)
    assert decode_outcome(judge_run(tmp_path, NO_CODE).encode()).failures_beside([defect]) == ()
    with mock.patch(step, side_effect=RuntimeError(MISTAKE)):
        outcome = decode_outcome(judge_run(tmp_path, NO_CODE).encode())
    assert "acknowledged-survive" in outcome.failures_beside([defect])


def test_the_page_shows_a_loss_whose_attribution_has_crashed():
    with mock.patch(ATTRIBUTION, side_effect=RuntimeError(MISTAKE)):
        assert MISTAKE in render_html(judged(), history(), RUN)


@pytest.mark.parametrize(("bound", "result"), [(0, "invalid"), (1, "unknown"), (2, "valid")])
def test_without_blamed_faults_a_bound_is_decided_only_if_the_total_proves_it(bound, result):
    meta = structs.replace(history().meta, bounds=Bounds(rpo_count=bound))
    assert check_loss(gather(replace(history(), meta=meta), RUN)).valid.word == result


def test_operations_stay_not_linearizable_if_their_counter_example_crashes(tmp_path):
    script = Script(tmp_path, "operations-linearizable")
    script.do("run declared; workload cas-register read; calls until 6 s")
    script.do("call write value=1; call write value=2: failed; read back; call read result=2; end")
    step = "checkers.checks.order.calls.judged_calls.counter_example"
    with mock.patch(step, side_effect=RuntimeError(MISTAKE)):
        verdict = script.verdict("")
    assert verdict.valid is Validity.INVALID
    assert verdict.summary.sentences_of(SentenceKind.CRASH)


def test_a_run_ends_with_its_verdict_if_its_page_crashes(tmp_path):
    folder = RunDir.create(tmp_path, "run")
    with mock.patch("checkers.report.html.write_report", side_effect=RuntimeError(MISTAKE)):
        verdict = store_first_verdict(folder, sound_verdict(), history(), None)
    assert results_of(verdict) == results_of(sound_verdict())
    assert verdict.summary.sentences_of(SentenceKind.CRASH)
    assert folder.verdict.read_bytes() == verdict.encode()


def test_a_full_disk_is_no_crash_of_the_page(tmp_path):
    full = OSError(errno.ENOSPC, "No space left on device")
    with mock.patch("checkers.report.html.write_report", side_effect=full), pytest.raises(OSError, match="No space"):
        store_first_verdict(RunDir.create(tmp_path, "run"), sound_verdict(), history(), None)
