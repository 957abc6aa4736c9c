"""Lines of keys and values in TOML: everything that `tomllib` reads has a line, and it is the right one."""

import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.plan.mistakes import Place
from lab.plan.shipped_plans import SHIPPED
from lab.plan.toml_positions import lines_of

HARD = '''# nothing here
a = 1 # one
"quoted key" = "it has # and \\" and ]"
b.c.d = [1,
  [2, 3], # ]
  { x = "}", y.z = 'a"' },
]
long = """
kind = "kill"
five quotes""\\""""""
raw = \'\'\'
[no.table]\'\'\'\'
when = 1979-05-27 07:32:00 # a day
[table]
k = { }

  [[list]] # first
  at = 1
  [list.below]
  deep = true
[[list]]
at = 2
[[list.more]]
n = 0
[[list.more]]
n = 1
["x.y".'z']
last = -1.5e3'''


def places(value: Any, place: Place = ()) -> Iterator[Place]:
    if place:
        yield place
    for key, below in value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ():
        yield from places(below, (*place, key))


@pytest.mark.slow
@pytest.mark.parametrize("path", sorted(SHIPPED.rglob("*.toml")), ids=lambda path: path.stem)
def test_everything_in_a_plan_has_a_line(path: Path) -> None:
    text = path.read_text()
    assert set(lines_of(text)) == set(places(tomllib.loads(text)))


def test_hard_text() -> None:
    lines = lines_of(HARD)
    assert set(lines) == set(places(tomllib.loads(HARD)))
    expected = {
        ("a",): 2,
        ("quoted key",): 3,
        ("b", "c", "d", 1): 5,
        ("b", "c", "d", 2, "y", "z"): 6,
        ("long",): 8,
        ("raw",): 11,
        ("when",): 13,
        ("table", "k"): 15,
        ("list", 0): 17,
        ("list", 0, "below", "deep"): 20,
        ("list", 1, "at"): 22,
        ("list", 1, "more", 1, "n"): 26,
        ("x.y", "z", "last"): 28,
    }
    assert {place: lines[place] for place in expected} == expected


KEYS = st.text("ab_-", min_size=1, max_size=3)
VALUES = st.recursive(
    st.sampled_from(["1", "true", '"a"', "'#'", '"]"', '"""x\ny"""', "''", "1.5"]),
    lambda below: st.lists(below, max_size=3).map(lambda all_: "[\n " + " ,\n".join(all_) + " ]"),
    max_leaves=5,
)


@pytest.mark.slow
@given(st.dictionaries(KEYS, st.dictionaries(KEYS, VALUES, max_size=3), max_size=3), st.booleans())
def test_any_text(tables: dict[str, dict[str, str]], many: bool) -> None:
    """Each key is in a line of its own, whatever comes before it."""
    text = ""
    expected = {}
    for name, table in tables.items():
        text += f"[[{name}]]\n" if many else f"[{name}]\n"
        for key, value in table.items():
            expected[(name, 0, key) if many else (name, key)] = text.count("\n") + 1
            text += f"{key} = {value} # [\n"
    lines = lines_of(text)
    assert set(lines) == set(places(tomllib.loads(text)))
    assert {place: lines[place] for place in expected} == expected
