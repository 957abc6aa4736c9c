"""Where the inputs of tests are: ours in `tests/inputs`, and those of other projects beside the clone."""

import os
from pathlib import Path

import pytest

INPUTS = Path(__file__).resolve().parent / "inputs"
_PUBLIC_HISTORIES = Path(__file__).resolve().parents[2] / "shared" / "histories"


def public_histories() -> Path:
    """Return the folder of the histories that other projects recorded, or skip the calling test if it is missing.

    Call it in a test and never during collection, so that every machine collects the same cases.
    """
    __tracebackhide__ = True  # the summary then names the test that was skipped
    if named := os.environ.get("PORCUPINE_HISTORIES"):
        return Path(named).resolve(strict=True)
    if not _PUBLIC_HISTORIES.is_dir():
        pytest.skip("Porcupine's histories are missing; see tests/golden/linearizability/README.md")
    return _PUBLIC_HISTORIES
