"""Measures the page of `lab check --model --report` for long histories: its size, and how soon Chromium shows it."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from statistics import median
from time import process_time
from typing import Final

import numpy as np
import psutil
lazy from playwright.sync_api import sync_playwright

from benches import generated_histories
from benches.bench import Bench, Session
from benches.browser import QUIET, READY, chromium
from benches.history_file import write_history
from benches.support.figures import Figure
from checkers import write_report
from checkers.linearizability.operations import NEVER, Code, Operations
from checkers.report.history_page.viewer_data import OPERATIONS_MAX

MODEL: Final = "fifo-queue"
OPENINGS: Final = 5
OPEN_GOAL_S: Final = 2.0
SIZE_GOAL_MB: Final = 10.0


def _with_duplicate(operations: Operations) -> Operations:
    """Return a queue's history in which a dequeue in the middle repeats the value of an earlier one."""
    assert operations.a is not None
    dequeues = np.flatnonzero((operations.f == Code.DEQUEUE) & (operations.ret != NEVER))
    values = operations.a.copy()
    values[dequeues[len(dequeues) // 2]] = values[dequeues[len(dequeues) // 2 - 20]]
    return replace(operations, a=values)


def _processor_times() -> dict[int, float]:
    """Return the CPU time of each process that this one started, with all its threads."""
    times = {}
    for process in psutil.Process().children(recursive=True):
        with suppress(psutil.Error):
            times[process.pid] = sum(process.cpu_times()[:2])
    return times


def seconds_to_open(program: str, path: Path) -> float:
    """Return the CPU time of all of a running Chromium from a page's address until its history is drawn."""
    openings = []
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=program, args=list(QUIET))
        for _ in range(OPENINGS):
            page = browser.new_page(viewport={"width": 1280, "height": 800})
            before = _processor_times()
            page.goto(path.resolve().as_uri(), timeout=0)
            page.wait_for_selector(READY, timeout=0)
            openings.append(sum(spent - before.get(pid, 0) for pid, spent in _processor_times().items()))
            page.close()
        browser.close()
    return median(openings)


def pages(count: int, session: Session) -> Iterator[Figure]:
    """Measure the pages of a valid and an invalid history of a queue with 10 clients and random 60-bit values."""
    valid = generated_histories.queue(count, 10, 0.001)
    history = session.folder / "history.jsonl.zst"
    page = session.folder / "history.html"
    for verdict, operations in (("valid", valid), ("invalid", _with_duplicate(valid))):
        name = f"{count:,} operations, {verdict}"
        session.say(name)
        write_history(operations, MODEL, history)
        began = process_time()
        assert write_report(history, MODEL, page).verdict == verdict
        yield Figure(f"{name}: check and write the page", process_time() - began, "s of CPU time")
        assert ('id="left-out"' in page.read_text(encoding="utf-8")) == (count > OPERATIONS_MAX)
        yield Figure(f"{name}: size of the page", page.stat().st_size / 1e6, "MB", SIZE_GOAL_MB)
        if (program := chromium()) is None:
            session.notes.append(f"{name}: the page was not opened, because this machine lacks Chromium")
        else:
            yield Figure(f"{name}: open the page", seconds_to_open(program, page), "s of CPU time", OPEN_GOAL_S)


BENCH: Final = Bench(
    "history-page",
    "Measure the page of a long history: its size, and the time to write and to open it.",
    {"long": partial(pages, 100_000), "million": partial(pages, 1_000_000)},
    "bench-history-page.json",
)
