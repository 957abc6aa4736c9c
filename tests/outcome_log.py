"""A pytest plugin that appends a word to a file for each collected test and each outcome, for `tests.quick_run`."""

import pytest

COLLECTED = "collected"
FINISHED = "finished"
PROCESS_BEGAN = "began"
PROCESS_ENDED = "ended"


def pytest_addoption(parser):
    parser.addoption("--outcome-log", metavar="FILE", help="append a word for each collected test and each outcome")


def pytest_configure(config):
    config.pluginmanager.register(OutcomeLog(config.getoption("--outcome-log")))


class OutcomeLog:
    """A file that several processes append to."""

    def __init__(self, path):
        self._file = open(path, "ab", buffering=0)  # noqa: SIM115 - it stays open, since tests may replace `open`
        self._append(PROCESS_BEGAN)

    def _append(self, word, count=1):
        self._file.write(f"{word}\n".encode() * count)

    def pytest_collection_finish(self, session: pytest.Session):
        self._append(COLLECTED, len(session.items))

    def pytest_collectreport(self, report: pytest.CollectReport):
        if not report.passed:
            self._append(report.outcome)

    def pytest_runtest_logreport(self, report: pytest.TestReport):
        if report.when == "call" or not report.passed:
            self._append(report.outcome)

    def pytest_runtest_logfinish(self):
        self._append(FINISHED)

    def pytest_unconfigure(self):
        self._append(PROCESS_ENDED)
        self._file.close()
