"""Times the checking of histories in other test harnesses' formats, such as EDN, and compares with other checkers."""

import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path
from time import perf_counter, process_time
from typing import Any, Final

import msgspec

from benches.generated_histories import Run
from benches.porcupine import Porcupine
from benches.support.figures import Figure, shortest_time
from checkers import Operation, check

MIX: Final = 1_000_003
MASK: Final = (1 << 62) - 1
APPEND, COMPARE, ADD, WRITE = range(4)
"""Steps in the model of Porcupine's driver: append (a list is the hash of its values), compare, add, write."""

Generated = tuple[list[Operation], list[list[list[int]]]]


def _operations(run: Run, calls: Sequence[tuple[str, Any, Any]], keys: Sequence[Any] | None = None) -> list[Operation]:
    call, ret = run.times(raw=False)
    return [
        Operation(
            f=f, process=row, invoked=begin, returned=end, argument=argument, result=result,
            key=None if keys is None else keys[row],
        )
        for row, ((f, argument, result), begin, end) in enumerate(zip(calls, call.tolist(), ret.tolist(), strict=True))
    ]  # fmt: skip


def keyed(n: int, clients: int) -> tuple[Generated, list[int]]:
    """Generate a history of registers with five values under a hundred keys; also returns the key of each operation."""
    run = Run(n, clients, 0.0, 1)
    keys = run.rng.integers(0, 100, size=n).tolist()
    writes = (run.rng.random(n) < 0.5).tolist()
    values = run.rng.integers(0, 5, size=n).tolist()
    state: dict[int, int | None] = {}
    calls: list[Any] = [None] * n
    steps: list[Any] = [None] * n
    for row in run.order:
        key = keys[row]
        if writes[row] or key not in state:
            state[key] = values[row]
            calls[row] = ("write", values[row], None)
            steps[row] = [[WRITE, 0, values[row] + 1]]
        else:
            calls[row] = ("read", None, state[key])
            steps[row] = [[COMPARE, 0, (state[key] or 0) + 1]]
    return (_operations(run, calls, keys), steps), keys


def lists(n: int, clients: int) -> Generated:
    """Generate transactions of two steps on ten lists. A list that has become long is replaced by a new one."""
    run = Run(n, clients, 0.0, 2)
    picks = run.rng.integers(0, 10, size=(n, 2)).tolist()
    writes = (run.rng.random((n, 2)) < 0.5).tolist()
    state: dict[int, list[int]] = {}
    generation = dict.fromkeys(range(10), 0)
    hashes: dict[int, int] = {}
    calls: list[Any] = [None] * n
    steps: list[Any] = [None] * n
    for count, row in enumerate(run.order):
        results = []
        own_steps = []
        for position in (0, 1):
            if len(state.get(picks[row][position] + 10 * generation[picks[row][position]], ())) >= 30:
                generation[picks[row][position]] += 1
            key = picks[row][position] + 10 * generation[picks[row][position]]
            if writes[row][position]:
                value = 2 * count + position + 1
                state.setdefault(key, []).append(value)
                hashes[key] = (hashes.get(key, 0) * MIX + value) & MASK
                results.append(["append", key, value])
                own_steps.append([APPEND, key, value])
            else:
                results.append(["r", key, list(state.get(key, ()))])
                own_steps.append([COMPARE, key, hashes.get(key, 0)])
        calls[row] = ("txn", [[f, k, None if f == "r" else v] for f, k, v in results], results)
        steps[row] = own_steps
    return _operations(run, calls), steps


def bank(n: int, clients: int) -> Generated:
    """Generate a history of transfers between eight accounts and reads of all balances, half of each."""
    run = Run(n, clients, 0.0, 3)
    picks = run.rng.integers(0, 8, size=(n, 2)).tolist()
    moves = (run.rng.random(n) < 0.5).tolist()
    balances = [100] * 8
    calls: list[Any] = [None] * n
    steps: list[Any] = [None] * n
    for row in run.order:
        source, target = picks[row]
        if moves[row] and balances[source] > 0:
            balances[source] -= 1
            balances[target] += 1
            calls[row] = ("transfer", {"from": source, "to": target, "amount": 1}, None)
            steps[row] = [[ADD, source, -1], [ADD, target, 1]]
        else:
            calls[row] = ("read", None, {str(account): balance for account, balance in enumerate(balances)})
            steps[row] = [[COMPARE, account, balance - 100] for account, balance in enumerate(balances)]
    return _operations(run, calls), steps


def _events(operations: Sequence[Operation]) -> Iterator[tuple[int, str, str, Any]]:
    """Yield the events of complete operations in the order of time."""
    events = [(operation.invoked, "invoke", operation, operation.argument) for operation in operations]
    events += [
        (operation.returned or 0, "ok", operation, operation.argument if operation.result is None else operation.result)
        for operation in operations
    ]
    for _, kind, operation, value in sorted(events, key=lambda end: end[0]):
        yield int(operation.process), kind, operation.f, value


def _edn(value: Any) -> str:
    if value is None:
        return "nil"
    if isinstance(value, list):
        return f"[{' '.join(map(_edn, value))}]"
    return f":{value}" if isinstance(value, str) else str(value)


def write_edn(operations: Sequence[Operation], path: Path) -> None:
    """Write a history as EDN, in the format of Jepsen."""
    with path.open("w", encoding="utf-8") as file:
        for index, (process, kind, f, value) in enumerate(_events(operations)):
            file.write(f"{{:index {index}, :type :{kind}, :process {process}, :f :{f}, :value {_edn(value)}}}\n")


def write_json(operations: Sequence[Operation], path: Path, *, indexed: bool = True) -> None:
    """Write a history as JSON lines, with an index or without."""
    with path.open("wb") as file:
        for index, (process, kind, f, value) in enumerate(_events(operations)):
            row = {"type": kind, "process": process, "f": f, "value": value}
            file.write(msgspec.json.encode({"index": index, **row} if indexed else row) + b"\n")


def _require_valid(operations: Sequence[Operation] | Path, model: str, init: Any = None) -> None:
    decision = check(operations, model) if init is None else check(operations, model, init=init)
    if decision.verdict != "valid":
        raise SystemExit(f"{model}: a legal history is {decision.verdict}: {decision.reasons}{dict(decision.counts)}")


def harnesses(porcupine: Porcupine | None, folder: Path, elle: Path | None, n: int) -> Iterator[Figure]:
    """Measure each kind of history with our engine and with Porcupine or elle-cli, in one run."""
    (registers, register_steps), keys = keyed(n, 5)
    calls = [msgspec.structs.replace(operation, key=None) for operation in registers if operation.f == "write"]
    # Without a read the history would be unknown. The write that began last may always be the last to take effect.
    last = max(calls, key=lambda write: write.invoked)
    over = max(write.returned or 0 for write in calls)
    calls.append(Operation(f="read", process=0, invoked=over + 1, returned=over + 2, result=last.argument))
    write_json(calls, folder / "register.jsonl")
    write_edn(calls, folder / "register.edn")
    lines, edn = (shortest_time(lambda end=end: _require_valid(folder / f"register.{end}", "register"), 5, process_time)  # type: ignore[misc]
                  for end in ("jsonl", "edn"))  # fmt: skip
    comment = f"{2 * len(calls)} events from file to verdict: {edn * 1e3:.3g} ms, JSON lines {lines * 1e3:.3g} ms"
    yield Figure("EDN against JSON lines", edn / lines, "x", 2.0, False, comment)
    yield _compare_without_index(folder, 5 * n)
    transactions = lists(n, 5)
    moved = bank(n, 5)
    balances = {str(at): 100 for at in range(8)}
    for name, model, (operations, steps), key_texts, init in (
        ("keyed registers", "register", (registers, register_steps), [str(key) for key in keys], None),
        ("list-append", "list-append", transactions, None, None),
        ("bank", "bank", moved, None, balances),
    ):
        our_time = shortest_time(lambda o=operations, m=model, i=init: _require_valid(o, m, i), 5, process_time)  # type: ignore[misc]
        rows = [[0, operation.invoked, operation.returned, 0, 0, 0] for operation in operations]
        history = {
            "ops": rows,
            "steps": steps,
            **({} if key_texts is None else {"keys": key_texts, "texts": [""] * len(key_texts)}),
        }
        checks = porcupine.check("steps", [history], seconds=30, repeat=3) if porcupine else None
        if checks and checks[0].verdict == "Illegal":
            raise SystemExit(f"{name}: Porcupine says Illegal of a legal history")
        comment = f"{len(operations)} operations in {our_time * 1e3:.3g} ms"
        if checks and checks[0].verdict == "Ok":
            comment += f", Porcupine {checks[0].busy * 1e3:.3g} ms"
            yield Figure(f"{name} against Porcupine", checks[0].busy / our_time, "x", 2.0, True, comment)
        else:
            reason = "no Porcupine here" if porcupine is None else "Porcupine did not finish in 30 s"
            yield Figure(f"{name}", our_time * 1e3, "ms", None, False, f"{comment}; {reason}")
    if elle is not None:
        yield _compare_with_elle(elle, folder / "lists.edn", transactions[0])


def _compare_without_index(folder: Path, n: int) -> Figure:
    """Compare JSON lines without an index with the same lines with one, from the file to the verdict."""
    operations = [
        Operation(f="write", process=at % 5, invoked=2 * at, returned=2 * at + 1, argument=at)
        if at % 2 == 0
        else Operation(f="read", process=at % 5, invoked=2 * at, returned=2 * at + 1, result=at - 1)
        for at in range(n)
    ]
    times = []
    for indexed in (True, False):
        write_json(operations, folder / "lines.jsonl", indexed=indexed)
        times.append(shortest_time(lambda: _require_valid(folder / "lines.jsonl", "register"), 5, process_time))
    comment = f"{n} operations: {times[1] * 1e3:.3g} ms, with an index {times[0] * 1e3:.3g} ms"
    return Figure("JSON lines without an index against those with one", times[1] / times[0], "x", 1.2, False, comment)


def _compare_with_elle(jar: Path, path: Path, operations: Sequence[Operation]) -> Figure:
    """Compare with elle-cli on the same file, from the file to the verdict."""
    write_edn(operations, path)
    our_time = shortest_time(lambda: _require_valid(path, "list-append"), 5)
    begin = perf_counter()
    command = ["java", "-jar", str(jar), "--model", "list-append", str(path)]
    process = subprocess.run(command, capture_output=True, text=True, check=False)
    took = perf_counter() - begin
    if not process.stdout.strip().endswith("true"):
        raise SystemExit(
            f"elle-cli does not call a legal history valid: {(process.stdout + process.stderr).strip()[-300:]}"
        )
    comment = f"{len(operations)} transactions: ours {our_time:.3g} s, elle-cli {took:.3g} s, with the start of its JVM"
    return Figure("list-append against elle-cli", took / our_time, "x", 1.0, True, comment)
