"""Where the inputs of tests are: ours in `tests/inputs`, and those of other projects in PORCUPINE_HISTORIES."""

import os
from pathlib import Path

import pytest

INPUTS = Path(__file__).resolve().parent / "inputs"


def public_histories() -> Path:
    """Return the folder of the histories that other projects recorded, or skip the calling test if it is missing.

    Call it in a test and never during collection, so that every machine collects the same cases.
    """
    __tracebackhide__ = True  # the summary then names the test that was skipped
    folder = os.environ.get("PORCUPINE_HISTORIES")
    if not folder:
        pytest.skip("Porcupine's histories are missing; see tests/golden/linearizability/README.md")
    return Path(folder).resolve(strict=True)
