"""The pytest plugin of `make mutants`: in place of the usual test loop, it tests a random sample of mutants."""

import random
import zlib
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

import click
import msgspec
import pytest

from benches.mutants.changes import Mutant, mutants_of
from benches.mutants.reach import checksum_of, measure
from benches.mutants.selection import Selection
from benches.mutants.sources import Source, load_sources
from benches.mutants.trial import Outcome, Trials


def _stored_outcomes(file: Path) -> list[Outcome]:
    """Return the cached results of mutants from a JSON Lines file, or [] if it does not exist."""
    return msgspec.json.Decoder(Outcome).decode_lines(file.read_bytes()) if file.exists() else []


@dataclass
class Draw:
    """Tries `count` mutants of the files that match `patterns` and contain `only` in their path."""

    seed: int
    count: int
    cpu_s: float
    patterns: tuple[str, ...]
    only: str
    folder: Path
    sources: list[Source] = field(default_factory=list)
    outcomes: list[Outcome] = field(default_factory=list)

    def pytest_sessionstart(self) -> None:
        """Load the source files and their function objects. Raises UsageError if `only` matches no file.

        This must precede the collection of tests. The functions are found through the garbage collector, and after the
        collection the test suite hides all objects from it.
        """
        self.sources = load_sources(self.patterns)
        if not any(self.only in source.path for source in self.sources):
            raise pytest.UsageError(f"--only {self.only} names none of {', '.join(self.patterns)}")

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        """Run the tests against each of some random mutants, and print which test caught it.

        Outcomes are cached in a file, so a later call with the same sources and tests reuses them.
        """
        if session.testsfailed:
            raise session.Interrupted("some tests could not be collected")
        selection = self._load_test_selection(session.items)
        drawn = self._draw_mutants()
        cache_file = self._outcomes_file(session.items)
        cached_outcomes = {outcome.mutant: outcome for outcome in _stored_outcomes(cache_file)}
        trials = Trials(self.cpu_s)
        for number, mutant in enumerate(drawn, 1):
            outcome = cached_outcomes.get(str(mutant))
            if outcome is None:
                outcome = trials.outcome(mutant, selection.tests_for(mutant.place))
                selection.note_catch(outcome.path, outcome.caught_by)
                with cache_file.open("ab") as stored:
                    stored.write(msgspec.json.encode(outcome) + b"\n")
            self.outcomes.append(outcome)
            click.echo(f"{number:4} {outcome.path}:{mutant.before.lineno} {outcome.caught_by or 'SURVIVED'}")
        return True  # pytest then skips its own loop

    def _draw_mutants(self) -> list[Mutant]:
        """Return `count` random mutants of the files whose path contains `only`, and print how many there are."""
        mutants = [mutant for source in self.sources if self.only in source.path for mutant in mutants_of(source)]
        random.Random(self.seed).shuffle(mutants)
        drawn = mutants[: self.count]
        click.echo(f"Seed {self.seed} draws {len(drawn)} of {len(mutants)} mutants.")
        return drawn

    def _load_test_selection(self, items: list[pytest.Item]) -> Selection:
        """Return the object that chooses the tests for each mutant by their coverage.

        Missing coverage is measured first. Tests that have caught mutants in earlier calls get priority.
        """
        self.folder.mkdir(parents=True, exist_ok=True)
        selection = Selection(items, self.folder)
        if selection.unmeasured:
            click.echo(f"Measuring which statements {len(selection.unmeasured)} new or changed tests reach.")
            measure(selection.unmeasured, self.sources, self.folder)
            selection = Selection(items, self.folder)
        for item in selection.unmeasured:
            click.echo(f"Left out, since it fails without a mutant: {item.nodeid}")
        for file in self.folder.glob("outcomes-*.jsonl"):
            for outcome in _stored_outcomes(file):
                selection.note_catch(outcome.path, outcome.caught_by)
        return selection

    def _outcomes_file(self, items: list[pytest.Item]) -> Path:
        """Return the path of the cached outcomes. Its name changes with the sources, the tests and the CPU limit."""
        texts = [source.text for source in self.sources]
        texts += [path.read_text() for path in sorted({item.path for item in items})]
        checksum = zlib.crc32(msgspec.json.encode([self.cpu_s, texts, sorted(map(checksum_of, items))]))
        return self.folder / f"outcomes-{checksum:08x}.jsonl"


def render_outcomes(outcomes: list[Outcome]) -> str:
    """Render a report: the mutants that no test caught, and how many mutants of each kind were caught."""
    survivors = sorted((outcome for outcome in outcomes if not outcome.caught_by), key=lambda outcome: outcome.mutant)
    lines = []
    for survivor in survivors:
        passed = f"passed {survivor.tests_run} of the {survivor.tests_reaching} tests that reach it"
        lines += [survivor.mutant, f"    {passed if survivor.tests_reaching else 'no test reaches it'}"]
    survived = Counter(survivor.kind for survivor in survivors)
    for kind, drawn in sorted(Counter(outcome.kind for outcome in outcomes).items()):
        lines.append(f"{kind:18} {drawn - survived[kind]:4} of {drawn} caught")
    lines.append(f"The tests caught {len(outcomes) - len(survivors)} of {len(outcomes)} mutants.")
    return "\n".join(lines)
