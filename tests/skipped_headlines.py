"""A plugin of pytest: with `CI=true`, a headline test that is skipped fails, whatever it lacks.

A job that cannot have certain servers names them, as in `BROKERLAB_UNAVAILABLE=kafka,rabbitmq`.
"""

import os

import pytest


class ServerMissing(pytest.skip.Exception):
    """Skips a test because the server of a system cannot be downloaded."""

    def __init__(self, system, reason):
        super().__init__(reason, _use_item_location=True)
        self.system = system


def is_declared_unavailable(skip):
    unavailable = os.environ.get("BROKERLAB_UNAVAILABLE", "").replace(",", " ").split()
    return isinstance(skip, ServerMissing) and skip.system in unavailable


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    is_required = os.environ.get("CI") and item.get_closest_marker("headline")
    if is_required and report.skipped and not is_declared_unavailable(call.excinfo.value):
        report.outcome = "failed"
        report.longrepr = f"CI does not skip a headline test: {call.excinfo.value}"
    return report
