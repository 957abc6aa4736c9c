"""No check crashes on a drawn history, and none changes its result unnoticed."""

import re

import pytest

from tests.drawn.results import checksums_of, results_of, stored_checksums

pytestmark = pytest.mark.slow

STORED = stored_checksums()
CRASH = re.compile(rb"Error: [^\n]{0,200}?\.py:\d+\)")


@pytest.mark.parametrize("seed", STORED)
def test_the_results_are_the_stored_ones(seed, tmp_path):
    results = results_of(seed, tmp_path)
    assert CRASH.findall(b"\n".join(results.values())) == []
    changed = {checksum.partition("=")[0] for checksum in checksums_of(results) ^ STORED[seed]}
    assert not changed, (
        f"compare `python -m tests.drawn {seed}` with its output before your change; "
        "if the differences are intended, run `python -m tests.drawn --renew`"
    )
