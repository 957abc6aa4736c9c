"""Chooses the tests for a mutant from the stored measurements, and orders them so that a failure comes early."""

from __future__ import annotations

import re
import zlib
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import msgspec
import pytest

from benches.mutants.reach import Reach, checksum_of
from benches.mutants.sources import Place

SETUP_S = 0.01
"""About what it costs to go from one file of tests to another."""


class _Masks:
    """The bits that stand for each statement, function and source file in one file of measurements."""

    def __init__(self, places: list[Place]) -> None:
        self.of_place: dict[Place, int] = defaultdict(int)
        self.of_function: dict[tuple[str, str], int] = defaultdict(int)
        self.of_file: dict[str, int] = defaultdict(int)
        for number, place in enumerate(places):
            self.of_place[place] |= 1 << number
            self.of_function[place.path, place.function] |= 1 << number
            self.of_file[place.path] |= 1 << number

    def nearest(self, place: Place) -> int:
        """Return the bits of a statement. If it is newer than the measurement, return those of its function, of its
        file, or all."""
        return self.of_place[place] or self.of_function[place.path, place.function] or self.of_file[place.path] or -1


@dataclass(frozen=True)
class MeasuredTest:
    """A collected test with its CPU time, and the bits of the statements that it reaches."""

    item: pytest.Item
    cpu_s: float
    statements: int
    masks: _Masks


def _words(name: str) -> set[str]:
    """Return the stems (the first five letters) of the words in a name that have at least four letters."""
    return {word[:5] for word in re.findall(r"[a-z]{4,}", name)}


def _stored_coverage(folder: Path) -> Iterator[tuple[Reach, _Masks]]:
    """Yield each stored measurement of a test, oldest first, with the masks that map statements to its bits."""
    for file in sorted(folder.glob("reach-*.jsonl")):
        header, *lines = file.read_bytes().splitlines()
        masks = _Masks(msgspec.json.decode(header, type=list[Place]))
        for line in lines:
            yield msgspec.json.decode(line, type=Reach), masks


class Selection:
    """The collected tests that have passed a measurement in `folder`, and have not been edited since."""

    def __init__(self, items: list[pytest.Item], folder: Path) -> None:
        """Load the stored coverage of each test that has passed and is unchanged; all others are `unmeasured`."""
        checksums = {item.nodeid: checksum_of(item) for item in items}
        by_name = {item.nodeid: item for item in items}
        self.tests: dict[str, MeasuredTest] = {}
        self._catches: Counter[tuple[str, str]] = Counter()  # by source file and test
        self._catches_of_file: Counter[str] = Counter()
        for coverage, masks in _stored_coverage(folder):
            name = coverage.test
            if coverage.passed and coverage.checksum == checksums.get(name):
                statement_bits = int.from_bytes(zlib.decompress(coverage.statements), "little")
                self.tests[name] = MeasuredTest(by_name[name], coverage.cpu_s, statement_bits, masks)
        self.unmeasured = [item for item in items if item.nodeid not in self.tests]

    def note_catch(self, source_path: str, test: str) -> None:
        """Let a test that has caught a mutant, and the other tests of its file, run earlier from now on."""
        self._catches[source_path, test] += 1
        self._catches_of_file[test.partition("::")[0]] += 1

    def _relevance(self, test: str, source_path: str, file_words: set[str]) -> int:
        """Return a heuristic score, at least 1, of how likely a test is to catch a mutant of a source file."""
        shared_words = sum(word in test for word in file_words)
        own_catches = min(self._catches[source_path, test], 3)
        test_file, _, _ = test.partition("::")
        catches_of_test_file = min(self._catches_of_file[test_file], 10)
        return 1 + 10 * shared_words**2 + 20 * own_catches + catches_of_test_file

    def tests_for(self, place: Place) -> list[MeasuredTest]:
        """Return the tests that reach a statement. A test comes early if it is cheap, is named like the source file,
        has caught mutants of it, or reaches other statements of it than the tests before."""
        file_words = _words(Path(place.path).stem)
        reaching = [test for test in self.tests.values() if test.statements & test.masks.nearest(place)]
        costs = {}
        for test in reaching:
            relevance = self._relevance(test.item.nodeid, place.path, file_words)
            costs[test.item.nodeid] = (test.cpu_s + SETUP_S) / relevance
        # Among tests that cover the same statements of the file, the second costs double, the third triple, and so on.
        tests_by_coverage: Counter[int] = Counter()
        for test in sorted(reaching, key=lambda test: costs[test.item.nodeid]):
            coverage = test.statements & test.masks.of_file[place.path]
            tests_by_coverage[coverage] += 1
            costs[test.item.nodeid] *= tests_by_coverage[coverage]
        return sorted(reaching, key=lambda test: costs[test.item.nodeid])
