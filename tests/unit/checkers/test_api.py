"""The stable interface: its examples run, its names are light to import, and independent objects are judged apart."""

import doctest
import subprocess
import sys
import tempfile
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import numpy as np
import pytest

import checkers
from checkers import MODELS, History, HistoryError, Model, Operation, check, minimal, picture_of, witness_operations
from checkers.results.verdict import Validity

ROOT = Path(__file__).parents[3]


def test_the_examples_of_the_module_run() -> None:
    """Those in its docstring."""
    import checkers.api

    results = doctest.testmod(checkers.api)
    assert results.attempted > 6
    assert results.failed == 0


@pytest.mark.parametrize("name", ["linearizability.md"])
def test_the_examples_of_the_documentation_run(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """In a folder of their own, where they may write."""
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    results = doctest.testfile(str(ROOT / "docs" / name), module_relative=False, optionflags=doctest.ELLIPSIS)
    assert results.attempted > 2
    assert results.failed == 0


def test_importing_the_package_is_light() -> None:
    """Neither numpy nor msgspec until a name is used; every promised name is there."""
    code = (
        "import checkers, sys; assert not {'numpy', 'msgspec'} & set(sys.modules), 'heavy'; "
        "assert set(checkers.__all__) <= set(dir(checkers)); [getattr(checkers, name) for name in checkers.__all__]"
    )
    subprocess.run([sys.executable, "-c", code], check=True, cwd=ROOT)
    with pytest.raises(AttributeError, match="has no attribute 'nothing'"):
        checkers.nothing  # noqa: B018


def test_models_by_name_or_by_class() -> None:
    """What is neither is refused with what there is."""
    assert "fifo-queue" in MODELS
    with pytest.raises(HistoryError, match="fifo-queue"):
        check([_append("q", 0, 0, "a", 0)], "fifo")
    with pytest.raises(HistoryError, match="unknown model"):
        History.read("nothing.jsonl", "fifo")

    class Mine:
        def init(self) -> int:
            return 0

        def step(self, state: int, op: Operation) -> tuple[bool, int]:
            return True, state

    assert isinstance(Mine(), Model)


def _append(key: str | None, process: int, at: int, value: str, offset: int) -> Operation:
    return Operation(
        f="append", process=process, invoked=at, returned=at + 1, argument=[None, value], result=[offset, value],
        key=key, invoked_line=at + 1, returned_line=at + 2,
    )  # fmt: skip


def test_objects_with_keys_are_independent() -> None:
    """One offset in two queues is no clash; an anomaly names its queue; the rows are those of the whole."""
    good = [_append("q1", 0, 0, "a", 0), _append("q2", 1, 2, "b", 0), _append("q1", 0, 4, "c", 1)]
    decision = check(good, "append-log")
    assert decision.validity is Validity.VALID
    assert "2 independent objects" in decision.why
    order = decision.linearization()
    assert order is not None
    operations = [decision.operations.operation(row) for row in order]
    assert [operation.argument[1] for operation in operations if operation is not None] == ["a", "b", "c"]
    bad = [*good, _append("q2", 1, 6, "d", 2), _append("q2", 1, 8, "e", 1)]
    decision = check(bad, "append-log")
    assert decision.verdict == "invalid"
    assert decision.counts == {"order": 1}
    assert decision.witness is not None
    assert decision.witness.text.startswith("q2: ")
    assert [operation.argument[1] for operation in witness_operations(decision)] == ["d", "e"]
    assert [operation.argument[1] for operation in minimal(bad, "append-log").operations] == ["d", "e"]
    assert check([operation for operation in bad if operation.key == "q1"], "append-log").verdict == "valid"


def test_a_search_over_objects_keeps_the_failing_prefix_in_rows_of_the_whole() -> None:
    """The failing operation is the one that failed, whichever object it is of."""

    def op(f: str, at: int, key: str, argument: object = None, result: object = None) -> Operation:
        return Operation(f=f, process=at, invoked=at, returned=at + 1, argument=argument, result=result, key=key)

    history = [
        op("write", 0, "x", 1), op("cas", 2, "x", [1, 2], True), op("read", 4, "x", None, 2),
        op("write", 6, "y", 1), op("cas", 8, "y", [1, 2], True), op("read", 10, "y", None, 1),
    ]  # fmt: skip
    decision = check(history, "cas-register")
    assert decision.verdict == "invalid"
    assert decision.prefix is not None
    failing = decision.operations.operation(decision.prefix.failing)
    assert failing == history[5]
    assert set(decision.prefix.rows) <= {3, 4, 5}


def test_of_nothing_nothing_is_known() -> None:
    """And only what is invalid has a counter-example."""
    decision = check([], "register")
    assert (decision.verdict, decision.coverage, bool(decision), bool(decision.valid)) == ("unknown", 0.0, False, False)
    with pytest.raises(ValueError, match="this one is valid"):
        minimal([_append(None, 0, 0, "a", 0)], "append-log")


@pytest.mark.parametrize(
    "clock",
    [float, lambda at: at / 10, lambda at: datetime(2026, 12, 23, microsecond=at, tzinfo=UTC), np.int64],
    ids=["seconds", "tenths", "datetimes", "numpy"],
)
def test_operations_within_a_second_are_not_concurrent(clock: Callable[[int], Any]) -> None:
    """`time.monotonic()` counts in seconds; a read that misses what was written a moment before is stale."""
    written = Operation(f="write", process=0, invoked=clock(1), returned=clock(2), argument=1)
    stale = Operation(f="read", process=1, invoked=clock(3), returned=clock(4))
    late = Operation(f="read", process=2, invoked=clock(1), returned=clock(4))
    assert check([written, stale], "register").verdict == "invalid"
    assert check([written, late], "register").verdict == "valid"


def test_what_is_no_time_is_refused() -> None:
    for odd in ("12:00", float("nan")):
        with pytest.raises(HistoryError, match="a time is a number or a datetime"):
            check([Operation(f="write", process=0, invoked=odd, returned=None, argument=1)], "register")


def test_mistakes_in_a_model_are_told() -> None:
    """Its class in place of an object is understood."""

    class Flag:
        def init(self) -> Any:
            return 0

        def step(self, state: Any, op: Operation) -> Any:
            return {"pair": (True, state), "bare": True, "list": (True, [state])}[op.f]

    def done(f: str) -> list[Operation]:
        return [Operation(f=f, process=0, invoked=0, returned=1)]

    assert check(done("pair"), Flag).is_vacuous
    with pytest.raises(TypeError, match="returns a pair"):
        check(done("bare"), Flag())
    with pytest.raises(TypeError, match="a tuple or a frozenset, and no list"):
        check(done("list"), Flag())


def test_a_picture_of_operations() -> None:
    """Is an SVG document."""
    assert picture_of([_append("q", 0, 0, "a", 0)], "t").startswith("<svg ")
