"""The timer slack of a node's process."""

import subprocess

from lab.hosts.processes.supervisor import timer_slack_for_children


def slack_of_child_ns():
    return int(subprocess.check_output(["cat", "/proc/self/timerslack_ns"]))


def test_only_the_children_of_the_block_get_the_slack():
    usual_ns = slack_of_child_ns()
    with timer_slack_for_children(20_000_000):
        assert slack_of_child_ns() == 20_000_000
    assert slack_of_child_ns() == usual_ns
