"""Each cell of `lab run partitions` says what the model broker, a system file with known timers, was built to do."""

from dataclasses import replace

import pytest

from tests.examples import examples
from tests.model.partition_cells import MAJORITY, cells_of, drawn_matrix, matrix_of, wrong_statements
from tests.model.scenario import ELECTION_S, HANG, STANDSTILL, TIMEOUT_S, Defect

pytestmark = pytest.mark.slow

PAIR = replace(MAJORITY, shape=replace(MAJORITY.shape, replicas=2, needs_operator=True))


def with_behaviour(**changes):
    return replace(MAJORITY, behaviour=replace(MAJORITY.behaviour, **changes))


def kinds_of(cells):
    return {cut: (cell["course"]["kind"], cell["majority_unused"]) for cut, cell in cells.items()}


def test_a_broker_with_majorities_fails_over_within_its_election_time(tmp_path):
    cells = cells_of(MAJORITY, tmp_path, "roles")
    assert kinds_of(cells) == {
        "isolate-leader": ("failed-over", False),
        "split-clients": ("down-until-healing", False),  # for the clients beside the former leader
        "isolate-follower": ("kept-serving", False),
        "leader-follower": ("kept-serving", False),
        "leader-followers": ("failed-over", False),
        "replication": ("down-until-healing", False),
        "leader-clients": ("down-until-healing", True),
        "one-way-in": ("failed-over", False),
        "one-way-out": ("failed-over", False),
    }
    assert {cell["verdict"] for cell in cells.values()} == {"valid"}
    assert cells["isolate-leader"]["course"]["downtime_s"][0] <= ELECTION_S + TIMEOUT_S


def test_a_cut_outlasts_the_timer_for_rerouting_and_its_cell_names_it(tmp_path):
    (cell,) = cells_of(with_behaviour(rerouting_s=25.0), tmp_path, "isolate-leader").values()
    after = cell["course"]["after_election"]
    assert (cell["verdict"], cell["course"]["kind"], cell["majority_unused"]) == ("valid", "failed-over", True)
    assert after["after_election_s"] == pytest.approx(25, abs=2)
    assert [delay["name"] for delay in after["delays"]] == ["give_up_after"]
    assert (cell["sends_down_s"] > 2 / 3 * cell["lasted_s"], cell["stops_service"]) == (True, False)


def test_a_follower_that_deposes_every_leader_shows_only_under_a_partial_cut(tmp_path):
    cells = cells_of(with_behaviour(challenge_s=2.0), tmp_path, "leader-follower", "isolate-follower")
    assert {cut: kind for cut, (kind, _) in kinds_of(cells).items()} == {
        "leader-follower": "kept-electing",
        "isolate-follower": "kept-serving",
    }


def test_a_leader_that_acknowledges_alone_loses_what_its_own_clients_send(tmp_path):
    alone = with_behaviour(deposed_goes_on=True).with_settings({"copies": "one"})
    cells = cells_of(alone, tmp_path, "split-clients", "isolate-follower")
    assert {cut: (cell["verdict"], cell["lost"] > 0) for cut, cell in cells.items()} == {
        "split-clients": ("invalid", True),
        "isolate-follower": ("valid", False),
    }


def test_a_broker_that_hangs_is_not_back_after_the_healing(tmp_path):
    (cell,) = cells_of(replace(MAJORITY, defects=(Defect(HANG, 0.0, 1000.0),)), tmp_path, "isolate-leader").values()
    assert (cell["verdict"], cell["course"]["kind"], cell["stops_service"]) == ("invalid", "not-back", True)


@pytest.mark.parametrize("scenario", [PAIR, MAJORITY], ids=["promoted", "elected"])
def test_what_a_leader_acknowledges_alone_is_lost_by_cut_and_failover(scenario, tmp_path):
    alone = replace(scenario, behaviour=replace(scenario.behaviour, deposed_goes_on=True))
    (cell,) = cells_of(alone.with_settings({"copies": "one"}), tmp_path, "replication").values()
    assert (cell["verdict"], cell["lost_by_failover"], cell["remedy"]) == ("invalid", True, {"copies": "majority"})
    (tmp_path := tmp_path / "advised").mkdir()
    (cell,) = cells_of(alone.with_settings(cell["remedy"]), tmp_path, "replication").values()
    assert (cell["verdict"], cell["lost"], cell["single_copies"], cell["failover_folder"]) == ("valid", 0, 0, None)


def test_without_a_follower_the_cell_counts_the_single_copies(tmp_path):
    lone = replace(MAJORITY, shape=replace(MAJORITY.shape, replicas=1)).with_settings({"copies": "one"})
    (cell,) = cells_of(lone, tmp_path, "split-clients").values()
    assert (cell["verdict"], cell["single_copies"] > 0, cell["failover_folder"]) == ("valid", True, None)


def test_a_cut_under_which_nothing_is_delivered_stops_the_service(tmp_path):
    stalled = replace(MAJORITY, shape=replace(MAJORITY.shape, consumers=1), defects=(Defect(STANDSTILL, 12.0, 15.0),))
    (cell,) = cells_of(stalled, tmp_path, "leader-follower").values()
    assert (cell["sends_down_s"] < 1, cell["stops_service"]) == (True, True)
    assert cell["deliveries_down_s"] == pytest.approx(15, abs=1)
    assert cell["deliveries_down_from_s"] is not None


@pytest.mark.parametrize("seed", range(examples(6, 200)))
def test_each_figure_agrees_with_the_record_and_the_answer_with_each_cell(seed, tmp_path):
    scenario, cut = drawn_matrix(seed)
    cells_of(scenario, tmp_path, cut)


def test_a_wrong_figure_and_a_wrong_answer_are_caught(tmp_path):
    matrix, truths = matrix_of(MAJORITY, tmp_path, "isolate-leader")
    (cell,) = matrix["cells"]
    wrong = {"lost": 1, "single_copies": 9, "sends_down_s": 9.0, "takeover_s": 9.0, "deliveries_down_s": 9.0}
    for key, value in wrong.items():
        assert any(text.startswith(key) for text in wrong_statements(matrix | {"cells": [cell | {key: value}]}, truths))
    assert list(wrong_statements(matrix | {"conclusion": "isolate-leader lost 7 messages."}, truths))
