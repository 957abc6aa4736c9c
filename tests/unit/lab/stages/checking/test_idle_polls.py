"""Consumers of many queues poll less, unless the plan says how often, and the size of a run counts their polls."""

import tomllib

import pytest

from lab.plan.mistakes import ParsedToml
from lab.plan.planfile import write_plan
from lab.stages.checking.checked_plan import check_tables, plan_of_tables
from lab.stages.preview import checked_preview
from lab.stages.run_size import run_size

SOURCE = ParsedToml("test")


def checked(**load):
    """The plan goes through a file first, as that of a batch does."""
    text = write_plan(plan_of_tables({"time_limit": "1h", "simulated": True, "load": {"rate": 20, **load}}, SOURCE))
    return check_tables(tomllib.loads(text), SOURCE).plan


@pytest.mark.parametrize(
    ("load", "pause_s", "batch"),
    [
        ({}, 0.02, 1),
        ({"queues": 40}, 0.2, 20),
        ({"queues": 40, "consumers": 10}, 0.02, 1),
        ({"queues": 40, "consume": "push"}, 0.02, 1),
        ({"queues": 40, "poll_pause": "20ms"}, 0.02, 1),
        ({"queues": 40, "poll_batch": 1}, 0.2, 1),
    ],
)
def test_only_an_absent_pause_follows_the_queues(load, pause_s, batch):
    plan = checked(**load)
    assert (plan.load.poll_pause.s, plan.load.poll_batch) == (pause_s, batch)


def test_the_size_counts_empty_polls():
    recorded_mb = 6.7 * 360  # ten seconds of this plan write 6.7 MB
    assert recorded_mb / 2 < run_size(checked(queues=40, poll_pause="20ms")).disk_mb < recorded_mb * 2
    assert run_size(checked(queues=40)).disk_mb < recorded_mb / 3


def test_consumers_that_wait_on_the_server_add_little_to_the_size():
    def memory_mb(consumers):
        load = {"consumers": consumers, "handling": "5ms"}
        return run_size(
            plan_of_tables({"time_limit": "8h", "cluster": {"system": "nats"}, "load": load}, SOURCE)
        ).memory_mb

    assert memory_mb(8) - memory_mb(1) < 200  # each has two empty answers a second at most


def test_a_dry_run_shows_the_pause_of_the_run():
    shown = tomllib.loads(checked_preview({"simulated": True, "load": {"queues": 40}}, SOURCE))
    assert shown["load"]["poll_pause"] == "200ms"


@pytest.mark.parametrize(("bound_s", "pause_s"), [(0.1, 0.02), (1, 0.1), (30, 0.2)])
def test_the_pause_is_short_enough_to_measure_a_bound(bound_s, pause_s):
    tables = {"simulated": True, "load": {"queues": 40}, "judge": {"bounds": {"consumer_rto_s": bound_s}}}
    assert check_tables(tables, SOURCE).plan.load.poll_pause.s == pause_s


@pytest.mark.parametrize(("queues", "count"), [(4, 0), (40, 1)])
def test_the_result_says_that_deliveries_include_the_pause(queues, count):
    caveats = check_tables({"load": {"queues": queues}}, SOURCE).caveats
    assert sum("load.poll_pause" in text for text in caveats) == count
