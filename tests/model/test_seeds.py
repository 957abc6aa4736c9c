"""The lab makes no wrong statement about the first seeds of the model broker. `make model SEED=…` shows one of them."""

import zlib
from dataclasses import replace

import pytest

from checkers.results.reasons import SentenceKind
from tests.examples import sampled
from tests.model.scenario import scenario_of
from tests.model.trial import trial_of, trial_with

SEEDS = 300
SEEDS_OF_A_TEST = 20

RARE_SEEDS = {
    "unanswered sends before an early fault": 2582,
    "a standstill beside a busy partition": 3388,
    "a limit in a queue that only the replicas show": 3270,
    "copies count towards a limit": 2313,
    "a skip long before a fault of a consumer": 5122,
    "a limit and deliveries without a partition": 3464,
    "a limit after a power cut has reset the positions": 6534,
    "an acknowledgement that is on its way at a kill": 3455,
    "a work queue with a message that awaits its redelivery": 3288,
    "a backlog before the next fault": 5924,
    "a fault of a consumer just before one of the brokers": 1178,
    "a standstill that began before the previous fault": 1659,
    "a standstill in which messages expire": 2777,
    "a hang after a skip": 3356,
    "sends of a client that is cut off": 3989,
    "a restart before a power cut": 4969,
    "the last transaction fails alone": 3175,
    "a commit that is lost right after a takeover": 6907,
    "a standstill that a stall has hidden": 7574,
    "a drop beside a concurrent send, before a power cut": 8008,
    "an outage that begins during a fault of a client": 8293,
    "late messages that a limit has removed since": 9430,
}


@pytest.mark.parametrize("first", sampled(range(0, SEEDS, SEEDS_OF_A_TEST), 1))
def test_the_record_contradicts_no_statement_of_the_lab(first):
    wrong = {seed: trial_of(seed).wrong for seed in range(first, first + SEEDS_OF_A_TEST)}
    assert {seed: statements[0] for seed, statements in wrong.items() if statements} == {}


@pytest.mark.parametrize("case", RARE_SEEDS)
def test_the_lab_is_right_in_a_rare_case(case):
    assert trial_of(RARE_SEEDS[case]).wrong == ()


def test_the_rare_seeds_still_draw_their_cases():
    """If this fails, a change has given these seeds other scenarios. Keep them, or find seeds for the cases again."""
    drawn = [
        (one.shape.partitions, one.shape.consumers, one.shape.retention, one.behaviour.batch, one.faults, one.defects)
        for one in map(scenario_of, RARE_SEEDS.values())
    ]
    assert zlib.crc32(repr(drawn).encode()) == 1620267573


def test_consumers_that_empty_a_work_queue_late_hide_no_loss_and_do_not_pass():
    late = scenario_of(1825)
    _skip, standstill = late.defects
    assert trial_with(late).answer.summary.lost == 1
    assert trial_with(replace(late, defects=(standstill,))).answer.summary.verdict == "unknown"
    never_done = trial_with(replace(late, behaviour=replace(late.behaviour, busy_share=8))).answer.summary
    assert not never_done.sentences_of(SentenceKind.NOT_RECOVERED)
    assert "consume_within" in never_done.why[1]
