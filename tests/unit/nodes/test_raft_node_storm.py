"""Whole groups in random weather: members lose power, are cut off, hand over and come back while producers send.

Afterwards every acknowledged message lies at the place that its acknowledgement named, queues have no gap, no refused
message is there, and all logs are the same byte for byte.
"""

import asyncio

import pytest

from tests.examples import examples
from tests.unit.nodes.group_storm import storm


@pytest.mark.slow
@pytest.mark.random
@pytest.mark.parametrize("seed", range(examples(1, 4)))
def test_promises_are_kept_in_any_weather(seed: int) -> None:
    asyncio.run(storm(seed))
