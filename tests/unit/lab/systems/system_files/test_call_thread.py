"""The thread of a system file's calls gets its event loop only from the first awaitable."""

import asyncio
import contextlib
import threading

import pytest

from lab.systems.system_files.load_clients.call_thread import CallThread, NoReturnError


@pytest.fixture
def thread():
    with contextlib.closing(CallThread()) as thread:
        yield thread


def test_a_background_task_goes_on_between_calls(thread):
    has_run = threading.Event()

    async def start():
        asyncio.get_running_loop().call_later(0.01, has_run.set)

    assert thread.submit(lambda: 1).result(60) == 1
    thread.submit(start).result(60)
    assert has_run.wait(60)
    assert thread.submit(lambda: asyncio.run(asyncio.sleep(0, 2))).result(60) == 2


@pytest.mark.parametrize("has_loop", [False, True])
def test_a_timeout_cancels_the_coroutine_of_its_own_call_and_no_other(thread, has_loop):
    is_over = threading.Event()

    def late_coroutine():
        is_over.wait(60)
        return asyncio.Event().wait()

    if has_loop:
        thread.submit(lambda: asyncio.sleep(0)).result(60)
    for call in (late_coroutine, lambda: None):
        with pytest.raises(NoReturnError):
            asyncio.run(thread.call(call, 0.001))
    following = thread.submit(lambda: asyncio.sleep(0.001, "answer"))
    is_over.set()
    assert following.result(60) == "answer"
