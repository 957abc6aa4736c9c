"""Requests that wait while a new master reads its journal."""

import asyncio
from types import SimpleNamespace

import msgspec
import pytest

from nodes import time_slices
from nodes.broker.header_fields import RequestError
from nodes.broker.visibility.journal import Journal
from nodes.remoting.command import request
from nodes.time_slices import TimeSlicer
from tests.unit.nodes.failover_support import run_virtually


def handler_of_new_master(monkeypatch):
    """Return a handler behind a journal that is loaded a few turns later, and the requests that it has got."""
    monkeypatch.setattr(time_slices, "SLICE_S", 0)
    core = SimpleNamespace(slicer=TimeSlicer(), serving=SimpleNamespace(failed=None), can_append=True)
    journal = Journal(core, "journal", msgspec.Struct)
    handled = []
    journal.load(lambda: (None for _ in range(3)))
    return journal.guard(lambda _, command: handled.append(command)), handled


def test_requests_that_have_waited_are_served_in_slices_and_in_order(monkeypatch):
    async def story():
        guarded, handled = handler_of_new_master(monkeypatch)
        commands = [request(code) for code in range(20)]
        for command in commands:
            guarded(None, command)
        for _ in range(40):
            before = len(handled)
            await asyncio.sleep(0)
            assert len(handled) - before <= 2
        assert handled == commands

    run_virtually(story())


def test_requests_that_wait_have_a_limit_in_bytes(monkeypatch):
    async def story():
        guarded, _ = handler_of_new_master(monkeypatch)
        command = request(1, {"exp": "x" * (6 << 20)}, bytes(6 << 20))
        guarded(None, command)
        guarded(None, command)
        with pytest.raises(RequestError, match="still reads"):
            guarded(None, command)

    run_virtually(story())
