"""How much a test tries: few examples and cases by default, all of them in `make test-all`."""

import os
from collections.abc import Iterable

import pytest

THOROUGH = bool(os.environ.get("BROKERLAB_THOROUGH"))
"""Whether `make test-all` runs the tests."""


def examples(usual: int, thorough: int) -> int:
    """Return how many examples, seeds or rounds a test tries in this run; the first ones are the same in both."""
    return thorough if THOROUGH else usual


def thorough(*arguments: object, **options: str) -> object:
    """Return a case of `parametrize` that only `make test-all` runs."""
    return pytest.param(*arguments, marks=pytest.mark.thorough, **options)


def first_of_each(cases: Iterable[tuple[object, ...]]) -> list[object]:
    """Return cases of `parametrize`. Of those that begin with the same value, such as the variants of one flaw, only
    `make test-all` runs more than the first."""
    first_cases: dict[object, tuple[object, ...]] = {}
    return [case if first_cases.setdefault(case[0], case) is case else thorough(*case) for case in cases]


def sampled(seeds: Iterable[object], quick: int) -> list[object]:
    """Return seeds as cases of `parametrize`: the first `quick` for `make test`, and the others for `make test-slow`.
    This is only for random draws, where one is as good as another. A table of chosen cases is never split."""
    return [seed if at < quick else pytest.param(seed, marks=pytest.mark.slow) for at, seed in enumerate(seeds)]
