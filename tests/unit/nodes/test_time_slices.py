"""Long computations take turns with everything else that an event loop has to do."""

import asyncio
import time

import pytest

from nodes.time_slices import SLICE_S, Steps, TimeSlicer, run_at_once, run_in_slices


def busy(steps: int, done: list[str], name: str = "") -> Steps[int]:
    """Compute for half a slice in each step."""
    for _ in range(steps):
        end = time.perf_counter() + SLICE_S / 2
        while time.perf_counter() < end:
            pass
        yield
    done.append(name)
    return steps


def failing() -> Steps[int]:
    yield
    raise OSError("unreadable")


def test_a_short_computation_is_done_at_once(monkeypatch) -> None:
    monkeypatch.setattr("nodes.time_slices.SLICE_S", 60.0)  # a busy machine may stop this process for a whole slice

    async def story() -> None:
        result = TimeSlicer().run(busy(1, []))
        assert result.done()
        assert result.result() == 1

    asyncio.run(story())


def test_other_work_goes_on_between_the_slices_of_a_long_computation() -> None:
    async def story() -> None:
        done: list[str] = []
        result = TimeSlicer().run(busy(40, done))
        turns = 0
        while not result.done():
            turns += 1
            await asyncio.sleep(0)
        assert await result == 40
        assert turns >= 10, "half a slice a step, and two slices a turn at most"
        turns = 0
        other = asyncio.ensure_future(run_in_slices(busy(40, done)))
        while not other.done():
            turns += 1
            await asyncio.sleep(0)
        assert turns >= 10

    asyncio.run(story())


@pytest.mark.slow
def test_a_short_computation_overtakes_long_ones() -> None:
    async def story() -> None:
        done: list[str] = []
        slicer = TimeSlicer()
        started = [slicer.run(busy(60, done, "long")) for _ in range(3)]
        started.append(slicer.run(busy(1, done, "short")))
        await asyncio.gather(*started)
        assert done[0] == "short"

    asyncio.run(story())


def test_errors_and_cancellation_end_one_computation_alone() -> None:
    async def story() -> None:
        done: list[str] = []
        slicer = TimeSlicer()
        other = slicer.run(busy(10, done, "other"))
        broken = slicer.run(failing())
        unwanted = slicer.run(busy(10, done, "unwanted"))
        unwanted.cancel()
        with pytest.raises(OSError, match="unreadable"):
            await broken
        assert await other == 10
        for _ in range(5):
            await asyncio.sleep(0)
        assert done == ["other"]
        with pytest.raises(OSError, match="unreadable"):
            await run_in_slices(failing())
        with pytest.raises(OSError, match="unreadable"):
            run_at_once(failing())

    asyncio.run(story())
