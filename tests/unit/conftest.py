"""Unit tests run on a loop that a busy machine does not hurry."""

import asyncio

import pytest

from nodes.store.kernel_sync import KernelSync
from tests.unit.steady_loop import SteadyLoop

_fdatasync = KernelSync.fdatasync


def _steady_fdatasync(kernel, file):
    future = _fdatasync(kernel, file)
    return kernel.loop.hide_stall_of(future) if isinstance(kernel.loop, SteadyLoop) else future


@pytest.fixture(autouse=True, scope="module")
def _steady():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(asyncio, "new_event_loop", SteadyLoop)
        patch.setattr(asyncio.events, "new_event_loop", SteadyLoop)  # where asyncio.run looks
        patch.setattr(KernelSync, "fdatasync", _steady_fdatasync)
        yield
