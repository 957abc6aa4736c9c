"""Children that are forked for runs return their results, and none outlives an interruption."""

import multiprocessing.context
import os
import signal

import psutil
import pytest

from lab.batch.forked_children import ForkedChildren


def test_each_child_returns_its_result_or_says_how_it_ended():
    results = {}
    with ForkedChildren() as children:
        children.start("returns", lambda: 7)
        children.start("exits", lambda: os._exit(5))
        while children:
            results.update(children.ended())
    assert results["returns"] == 7
    assert str(results["exits"]) == "the process of the run ended with 5 and no result"


def test_an_interruption_directly_after_the_fork_leaves_no_child(monkeypatch):
    started = []
    start = multiprocessing.context.ForkProcess.start

    def start_and_interrupt(process):
        start(process)
        started.append(psutil.Process(process.pid))
        signal.raise_signal(signal.SIGINT)

    monkeypatch.setattr(multiprocessing.context.ForkProcess, "start", start_and_interrupt)
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's background job ignores it
    try:
        with pytest.raises(KeyboardInterrupt), ForkedChildren() as children:
            children.start("endless", signal.pause)
    finally:
        signal.signal(signal.SIGINT, previous)
    (child,) = started
    if is_left := child.is_running():
        child.kill()
    assert not is_left
