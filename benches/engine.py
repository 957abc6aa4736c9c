"""`make bench-checkers`: measures the linearizability engine, and compares it with Porcupine if Go is installed."""

import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, Final

import click
import numpy as np

from benches import generated_histories, knossos
from benches.bench import Bench, Session
from benches.harnesses import harnesses
from benches.porcupine import Porcupine, driver_input
from benches.register_batch import decide_registers
from benches.support.figures import Figure, shortest_time
from checkers.linearizability.checker import decide
from checkers.linearizability.encoding import ENCODERS
from checkers.linearizability.formats.read import read_operations
from checkers.linearizability.operations import Operations
from lab.interpreter import ROOT

Named = tuple[str, Operations]
"""The name of a history and its operations."""
MILLION: Final = 1_000_000
WAIT_S: Final = 30.0
"""Time limit of Porcupine for one history."""


@dataclass(frozen=True, slots=True)
class HistoryTimes:
    """The shortest times for one history, ours and Porcupine's; None if Porcupine is absent or did not finish."""

    name: str
    ours_s: float
    theirs_s: float | None


@cache
def _porcupine(folder: Path) -> Porcupine | None:
    """Build the driver for Porcupine once in a session. Prints the reason and returns None if that fails."""
    built = Porcupine.build(folder)
    if isinstance(built, str):
        click.echo(f"without Porcupine: {built}", err=True)
        return None
    return built


def compare_times(
    session: Session, model: str, histories: Sequence[Named], *, repeat: int = 20, alone: bool = False
) -> list[HistoryTimes]:
    """Measure each history with our engine and, unless `alone`, with Porcupine. Exits if the verdicts differ.

    Our engine is measured before and after Porcupine, since the speed of a machine changes over time.
    """

    def ours() -> list[float]:
        return [shortest_time(lambda ops=ops: decide(model, ops), repeat) for _, ops in histories]  # type: ignore[misc]

    first_times = ours()
    porcupine = None if alone else _porcupine(session.folder)
    checks = (
        porcupine.check(model, [driver_input(ops) for _, ops in histories], seconds=WAIT_S, repeat=repeat)
        if porcupine
        else None
    )
    porcupine_times: list[float | None] = [None] * len(histories)
    for index, ((name, ops), check) in enumerate(zip(histories, checks or (), strict=False)):
        if check.verdict != "Unknown":
            porcupine_times[index] = check.least
            verdict = decide(model, ops).verdict
            if verdict != {"Ok": "valid", "Illegal": "invalid"}[check.verdict]:
                raise SystemExit(f"{name}: we say {verdict}, Porcupine {check.verdict}")
    names = [name for name, _ in histories]
    return [
        HistoryTimes(*row)
        for row in zip(names, map(min, first_times, ours(), strict=False), porcupine_times, strict=True)
    ]


def speedup(name: str, timed: Sequence[HistoryTimes], comment: str = "") -> Figure:
    """Return how many times faster our engine is for all histories together; only our time if Porcupine has none."""
    our_time = sum(history_times.ours_s for history_times in timed)
    porcupine_times = [history_times.theirs_s for history_times in timed if history_times.theirs_s is not None]
    if len(porcupine_times) < len(timed):
        return Figure(name, our_time * 1e3, "ms", compared_to=f"{comment}; no time of Porcupine".lstrip("; "))
    text = f"ours {our_time * 1e3:.3g} ms, Porcupine {sum(porcupine_times) * 1e3:.3g} ms"
    return Figure(name, sum(porcupine_times) / our_time, "x", 2.0, True, f"{text}; {comment}".rstrip("; "))


def _time_valid_history(model: str, ops: Operations, *, repeat: int = 5, **options: Any) -> float:
    """Return the shortest time for a generated, valid history. Exits if the verdict is not valid."""
    decision = decide(model, ops, **options)
    if decision.verdict != "valid":
        raise SystemExit(f"a legal history of {model} is {decision.verdict}: {decision.reasons}")
    return shortest_time(lambda: decide(model, ops, **options), repeat)


def _recorded_histories(session: Session, model: str, porcupine_pattern: str, test_pattern: str) -> list[Named]:
    """Return the recorded histories of Porcupine's module; without Porcupine, those of our tests."""
    porcupine = _porcupine(session.folder)
    paths = sorted(path for path in porcupine.data.glob(porcupine_pattern) if path.stat().st_size) if porcupine else []
    paths = paths or sorted(Path(ROOT, "tests", "golden", "linearizability").glob(test_pattern))
    return [(path.stem, ENCODERS[model](list(read_operations(path, model).operations), None)) for path in paths]


def _measure_registers(session: Session, name: str, histories: Sequence[Named]) -> Iterator[Figure]:
    """Measure many short histories: with a call for each, the one with the worst ratio, and with one call for all."""
    columns: dict[str, Any]
    raw = [
        (history_name, Operations(call=ops.call, ret=ops.ret, f=ops.f, a=ops.a, b=ops.b))
        for history_name, ops in histories
    ]
    timed = compare_times(session, "cas-register", raw)
    yield speedup(f"{name}, one call each", timed, f"{len(raw)} histories")
    ratios = [
        (history_times.theirs_s / history_times.ours_s, history_times)
        for history_times in timed
        if history_times.theirs_s is not None
    ]
    if ratios:
        worst = min(ratios, key=lambda pair: pair[0])[1]
        yield speedup(f"{name}, least ratio", [worst], worst.name)
    columns = {key: np.concatenate([getattr(ops, key) for _, ops in raw]) for key in ("call", "ret", "f", "a", "b")}
    starts = np.concatenate([[0], np.cumsum([len(ops) for _, ops in raw])]).astype(np.int64)
    took = shortest_time(lambda: decide_registers(Operations(**columns), starts), 20)
    comment = f"{sum(history_times.ours_s for history_times in timed) * 1e3:.3g} ms by one call each"
    yield Figure(f"{name}, one batch", took * 1e3, "ms", compared_to=comment)


def etcd(session: Session) -> Iterator[Figure]:
    """Measure register histories of etcd, which Jepsen recorded."""
    files = _recorded_histories(session, "cas-register", "jepsen/etcd_*.log", "register-*.jsonl")
    yield from _measure_registers(session, "etcd", files)


def registers_of_knossos(session: Session) -> Iterator[Figure]:
    """Measure the register histories in Knossos' sources, and compare the verdicts with the labels there."""
    labelled = knossos.histories(session.options["knossos"], session.folder)
    if isinstance(labelled, str):
        session.notes.append(f"without Knossos' histories: {labelled}")
        return
    for name, expected, ops in labelled:
        if (verdict := decide("cas-register", ops).verdict) != expected:
            raise SystemExit(f"{name}: we say {verdict}, Knossos {expected}")
    yield from _measure_registers(session, "Knossos", [(name, ops) for name, _, ops in labelled])


def kv(session: Session) -> Iterator[Figure]:
    """Measure recorded histories of key-value stores."""
    for name, ops in _recorded_histories(session, "kv-append", "kv/c*.txt", "kv-*.jsonl"):
        yield speedup(
            f"key-value store {name}", compare_times(session, "kv-append", [(name, ops)]), f"{len(ops)} operations"
        )


def registers(session: Session) -> Iterator[Figure]:
    """Measure generated register histories.

    With --quick, those that take Porcupine over a second are measured alone.
    """
    for n, clients in ((1_000, 5), (10_000, 5), (100_000, 5), (10_000, 20), (1_000, 20), (1_000, 50)):
        for unknown in (0.0, 0.01, 0.05):
            name = f"register, {n:,} operations, {clients} clients, {unknown:.0%} unknown"
            ops = generated_histories.register(n, clients, unknown)
            _time_valid_history("cas-register", ops, repeat=1)
            alone = session.options["quick"] and (n > 10_000 or clients > 5)
            yield speedup(name, compare_times(session, "cas-register", [(name, ops)], repeat=5, alone=alone))


def seeds(session: Session) -> Iterator[Figure]:
    """Measure the same kind of history with ten seeds, since a single one could be much harder than the others."""
    for clients, unknown in ((10, 0.01), (10, 0.05), (20, 0.0), (20, 0.01), (20, 0.05)):
        times = {
            _time_valid_history(
                "cas-register", generated_histories.register(10_000, clients, unknown, seed=seed), repeat=3
            ): seed
            for seed in range(1, 11)
        }
        name = f"register, 10,000 operations, {clients} clients, {unknown:.0%} unknown, worst of 10"
        comment = f"seed {times[max(times)]}, best {min(times) * 1e3:.3g} ms"
        yield Figure(name, max(times) * 1e3, "ms", compared_to=comment)


MAKERS: Final[dict[str, Callable[..., Operations]]] = {
    "append-log": generated_histories.log,
    "fifo-queue": generated_histories.queue,
}


def linear(session: Session) -> Iterator[Figure]:
    """Measure logs and queues, from columns to the verdict, also without the compiled core."""
    name = "append-log, 100,000 operations"
    logs = [(name, generated_histories.log(100_000, 5, 0.0, raw=True))]
    yield speedup(name, compare_times(session, "append-log", logs, alone=session.options["quick"]))
    for model, make in MAKERS.items():
        for clients, unknown in ((5, 0.0), (20, 0.01), (50, 0.05)):
            for order_text, options in (("in order", {}), ("shuffled", {"raw": True, "shuffled": True})):
                took = _time_valid_history(model, make(MILLION, clients, unknown, **options))
                yield Figure(f"{model}, 1 M, {clients} clients, {unknown:.0%} unknown, {order_text}", took * 1e3, "ms")
        took = _time_valid_history(model, make(MILLION, 5, 0.01), repeat=3, engine="fallback")
        yield Figure(f"{model}, 1 M, by numpy alone", took * 1e3, "ms")


_LOADED: Final = """
import sys
import numpy as np
from time import process_time
from checkers.linearizability.checker import decide
from checkers.linearizability.operations import Operations
from lab.interpreter import ROOT
path, model, count, repeat = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
found = np.load(path)
many = [Operations(**{name.split("/")[1]: found[name] for name in found.files if name.startswith(f"{k}/")})
        for k in range(count)]
times = []
for _ in range(repeat):
    begin = process_time()
    verdicts = {decide(model, ops).verdict for ops in many}
    times.append((process_time() - begin) / len(many))
peak = next(line.split()[1] for line in open('/proc/self/status') if line.startswith('VmHWM'))
print(min(times), int(peak) / 1e3, *verdicts)
"""


def _run_script(*words: object) -> tuple[float, float]:
    """Run `_LOADED` in a new process.

    Returns its CPU seconds and peak megabytes; exits if a verdict is not valid.
    """
    argv = [sys.executable, "-P", "-c", _LOADED, *map(str, words)]
    process = subprocess.run(argv, capture_output=True, text=True, check=True)
    took, peak, *verdicts = process.stdout.split()
    if verdicts != ["valid"]:
        raise SystemExit(f"a legal history is {', '.join(verdicts)}: {words}")
    return float(took), float(peak)


def _measure_in_new_process(
    path: Path, model: str, histories: Sequence[Operations], repeat: int
) -> tuple[float, float]:
    """Return the seconds and megabytes that a new process needs for one history: the minimum of `repeat` rounds."""
    columns = ("call", "ret", "f", "a", *(() if model == "fifo-queue" else ("b",)))
    arrays = {
        f"{k}/{c}": getattr(ops, c) for k, ops in enumerate(histories) for c in columns if getattr(ops, c) is not None
    }
    np.savez(path, **arrays)
    return _run_script(path, model, len(histories), repeat)


def growth(session: Session) -> Iterator[Figure]:
    """Measure how the time grows with the number of operations; it should be linear."""
    for model, make in MAKERS.items():
        previous = 0.0
        for n in (1_000, 10_000, 100_000, MILLION, *(() if session.options["quick"] else (10 * MILLION,))):
            # alternate between small histories: the CPU's branch prediction adapts to a single one
            histories = [make(n, 5, 0.01, raw=True, seed=seed) for seed in range(1, 1 + max(1, min(64, 100_000 // n)))]
            took, peak = _measure_in_new_process(
                session.folder / "ops.npz", model, histories, 9 if n >= MILLION else 50
            )
            if previous:
                comment = f"{took * 1e3:.3g} ms of CPU time, {peak:.0f} MB"
                yield Figure(f"{model}, {n:,} operations against a tenth", took / previous, "x", 15, False, comment)
            previous = took


def memory(session: Session) -> Iterator[Figure]:
    """Measure the peak memory of a new process that loads the columns and checks them once."""
    for model, make, clients in (
        ("cas-register", generated_histories.register, 5),
        ("append-log", generated_histories.log, 50),
        ("fifo-queue", generated_histories.queue, 50),
    ):
        took, peak = _measure_in_new_process(
            session.folder / "ops.npz", model, [make(MILLION, clients, 0.05, raw=True)], 1
        )
        comment = f"{took:.2g} s of CPU time"
        yield Figure(f"{model}, 1 M, {clients} clients, 5% unknown: memory", peak, "MB", compared_to=comment)


BENCH: Final = Bench(
    "engine",
    "Measure the linearizability engine, and compare it with Porcupine if Go is installed.",
    {
        "etcd": etcd,
        "knossos": registers_of_knossos,
        "kv": kv,
        "registers": registers,
        "seeds": seeds,
        "linear": linear,
        "growth": growth,
        "memory": memory,
        "harnesses": lambda session: harnesses(
            _porcupine(session.folder), session.folder, session.options["elle"], session.options["operations"]
        ),
    },
    "bench-checkers.json",
    (
        click.Option(["--quick"], is_flag=True, help="Without Porcupine's slow runs and ten million operations."),
        click.Option(
            ["--knossos"],
            type=click.Path(exists=True, file_okay=False, path_type=Path),
            metavar="FOLDER",
            help="A checkout of Knossos, if its release cannot be downloaded.",
        ),
        click.Option(
            ["--elle"],
            type=click.Path(exists=True, dir_okay=False, path_type=Path),
            metavar="JAR",
            help="elle-cli, to compare its time for the same transactions.",
        ),
        click.Option(
            ["--operations"], default=20_000, show_default=True, help="Operations in each history of part harnesses."
        ),
    ),
)
