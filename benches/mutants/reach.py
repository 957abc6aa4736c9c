"""Measures which statements each test executes, and stores that, so that `make mutants` can choose a mutant's tests.

Each statement sets a byte in shared memory. Unlike the tracer of coverage.py, this does not slow down the code of
other files, in which simulations spend most of their time.
"""

import ast
import functools
import inspect
import itertools
import mmap
import os
import time
import zlib
from collections.abc import Generator
from pathlib import Path

import msgspec
import numpy as np
import pytest

from benches.mutants.forks import exit_code_of, passes
from benches.mutants.sources import Place, Source

HITS_VARIABLE = "_reached_statements"
_source_of = functools.cache(inspect.getsource)


class Reach(msgspec.Struct):
    """The measurement of one test. `statements` has one bit for each place of its file of measurements, compressed."""

    test: str
    checksum: int
    passed: bool
    cpu_s: float
    statements: bytes


def checksum_of(test: pytest.Item) -> int:
    """Return a checksum of the test's function, and of the files among its parameters, such as a script."""
    assert isinstance(test, pytest.Function)
    checksum = zlib.crc32(_source_of(test.function).encode())
    parameters = test.callspec.params.values() if hasattr(test, "callspec") else ()
    for parameter in parameters:
        if isinstance(parameter, Path) and parameter.is_file():
            checksum = zlib.crc32(parameter.read_bytes(), checksum)
    return checksum


def _cpu_s() -> float:
    """Return the CPU seconds that this process and its finished children have used."""
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


class _Probes(ast.NodeTransformer):
    """Puts an assignment to the shared memory before each statement that has a number."""

    def __init__(self, numbers: dict[ast.AST, int]) -> None:
        self.numbers = numbers

    def visit(self, node: ast.AST) -> ast.AST | list[ast.AST]:
        """Return the node, preceded by the probe ``HITS_VARIABLE[number] = 1`` if it is a numbered statement."""
        if not isinstance(node, ast.expr):
            self.generic_visit(node)
        if node not in self.numbers:
            return node
        byte = ast.Subscript(ast.Name(HITS_VARIABLE, ast.Load()), ast.Constant(self.numbers[node]), ast.Store())
        return [ast.copy_location(ast.Assign([byte], ast.Constant(1)), node), node]


def _install_probes(sources: list[Source]) -> list[Place]:
    """Number all statements, put a coverage probe before each in the loaded code, and return their places in order."""
    places: list[Place] = []
    for source in sources:
        numbers: dict[ast.AST, int] = {}
        for place, statement in source.statements():
            numbers[statement] = len(places)
            places.append(place)
        _Probes(numbers).visit(source.tree)
        source.install()
    return places


class _Recorder:
    """Installs the probes, and appends the measurement of each test to a file that begins with the list of places."""

    def __init__(self, sources: list[Source], file: Path) -> None:
        """Instrument the sources for statement coverage, and begin the output `file` with the list of statements.

        When statement n runs, it sets byte n of `hits` to 1.
        """
        statement_locations = _install_probes(sources)
        shared_memory = mmap.mmap(-1, len(statement_locations))  # forked processes write to it too
        for source in sources:
            setattr(source.module, HITS_VARIABLE, shared_memory)  # the instrumented code writes to this global
        self.hits = np.frombuffer(shared_memory, np.uint8)
        self.hits_of_fixture: dict[str, np.typing.NDArray[np.uint8]] = {}  # a copy of `hits` by fixture name
        self.file = file
        file.write_bytes(msgspec.json.encode(statement_locations) + b"\n")

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef[object]) -> Generator[None, object, object]:
        """Save the coverage (`hits`) after the setup of a shared fixture, to credit it to each test that uses it."""
        value = yield
        if fixturedef.scope != "function":
            self.hits_of_fixture[fixturedef.argname] = self.hits.copy()
        return value

    def record(self, tests: list[pytest.Item]) -> int:
        """Run the tests, and append the measurement of each to the file. Return the exit code 0."""
        for test, next_test in itertools.zip_longest(tests, tests[1:]):
            measurement = self._measure(test, next_test)
            with self.file.open("ab") as file:
                file.write(msgspec.json.encode(measurement) + b"\n")
        return 0

    def _measure(self, test: pytest.Item, next_test: pytest.Item | None) -> Reach:
        """Run a test, and return its result, CPU time and coverage. Pytest keeps the fixtures of `next_test` alive."""
        self.hits[:] = 0  # each instrumented statement sets its byte when it runs
        before = _cpu_s()
        passed = passes(test, next_test)
        cpu_s = _cpu_s() - before
        self._add_hits_of_shared_fixtures(test)
        return Reach(test.nodeid, checksum_of(test), passed, cpu_s, statements=self._compressed_hits())

    def _add_hits_of_shared_fixtures(self, test: pytest.Item) -> None:
        """Count the statements that a test's shared fixtures ran, even if they were set up for an earlier test."""
        for name in getattr(test, "fixturenames", ()):
            if name in self.hits_of_fixture:
                self.hits |= self.hits_of_fixture[name]

    def _compressed_hits(self) -> bytes:
        """Return the hits as a compressed bit set, with one bit for each statement."""
        return zlib.compress(np.packbits(self.hits, bitorder="little").tobytes())


def measure(tests: list[pytest.Item], sources: list[Source], folder: Path) -> None:
    """Record in a new file in `folder` which statements of the `sources` each test executes.

    This happens in a fork, so that the code of the calling process stays uninstrumented.
    """
    exit_code = exit_code_of(functools.partial(_record_coverage, tests, sources, folder))
    if exit_code != 0:
        raise RuntimeError("the tests could not be measured")


def _record_coverage(tests: list[pytest.Item], sources: list[Source], folder: Path) -> int:
    """Instrument the sources, and run each file of tests in a fork of its own. Return the exit code 0."""
    recorder = _Recorder(sources, folder / f"reach-{time.time_ns()}.jsonl")
    tests[0].config.pluginmanager.register(recorder)
    for _, tests_of_file in itertools.groupby(tests, key=lambda test: test.path):
        exit_code_of(functools.partial(recorder.record, list(tests_of_file)))  # a crash only leaves tests unmeasured
    return 0
