"""The keys that a query of an application's database returns, and the answers that prove nothing."""

import os
import sqlite3
import threading
import time
from contextlib import closing
from uuid import UUID

import pytest

from lab.apps.programs import database as module
from lab.apps.programs.database import CommandQuery, Database, keys_of
from lab.errors import UnprovenError


@pytest.fixture(autouse=True)
def _no_retries(monkeypatch):
    monkeypatch.setattr(module, "RETRY_S", 0)


def answering(*answers):
    """Return a database that has been asked once for each answer but the last, and the list of its new rows."""
    remaining = list(answers)
    database = Database(lambda: remaining.pop(0), "billing")
    rows = []
    database.add = lambda key, t_ns: rows.append((key, t_ns))
    for _ in answers[1:]:
        database.ask()
    return database, rows


def shell(script):
    return CommandQuery(["sh", "-c", script], os.environ, ["s3cr3t-word"])


def test_keys_may_be_values_or_rows_of_one_column():
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.row_factory = sqlite3.Row
        row = connection.execute("SELECT 4").fetchone()
    assert [*keys_of(lambda: ["a", 1, b"b", (2,), row, UUID(int=0)])] == ["a", "1", "b", "2", "4", str(UUID(int=0))]
    assert keys_of(shell(r"printf ' a \r\n\na\nb'")) == {"a": 2, "b": 1}


@pytest.mark.parametrize(
    ("query", "words"),
    [
        (lambda: None, "returned NoneType"),
        (lambda: "123", "returned str"),
        (lambda: 3, "TypeError"),
        (lambda: [(1, "paid")], "2 columns"),
        (lambda: [(None,)], "NoneType in place of a key"),
        (lambda: [True], "bool in place of a key"),
        (lambda: (1 // number for number in (1, 0)), "ZeroDivisionError"),
        (lambda: pytest.fail("no table"), "no table"),
        (shell("echo 1; echo s3cr3t-word is wrong >&2; exit 2"), r"exit code 2: \*\*\* is wrong"),
    ],
)
def test_an_answer_without_keys_proves_nothing(query, words):
    database = Database(query, "billing")
    with pytest.raises(UnprovenError, match=words):
        database.confirm()
    assert not database.keys


def test_a_query_that_hangs_proves_nothing(monkeypatch):
    monkeypatch.setattr(module, "ANSWER_S", -1)
    released = threading.Event()
    with pytest.raises(UnprovenError, match="no answer"):
        keys_of(released.wait)
    released.set()


def test_each_row_counts_once_and_is_dated_from_the_last_answer_without_it():
    database, rows = answering([1], None, [1, 2, 1])
    before_ns = time.monotonic_ns()
    database.confirm()
    assert [key for key, _ in rows] == ["1", "1", "2"]
    assert rows[0][1] < rows[1][1] < before_ns


@pytest.mark.parametrize(("last", "words"), [(None, "failed"), ([2, 3], r"disappeared .*\(1\)"), ([], "disappeared")])
def test_earlier_answers_do_not_replace_the_last(last, words):
    with pytest.raises(UnprovenError, match=words):
        answering([1, 2], last)[0].confirm()


@pytest.mark.parametrize(
    ("answers", "words"),
    [((None, [1, 2]), r"before they were acknowledged \(2\)"), (([], ["1|paid"]), "none of the acknowledged keys")],
)
def test_old_rows_and_other_texts_are_no_handled_keys(answers, words):
    acknowledged_ns = {"1": time.monotonic_ns(), "2": time.monotonic_ns() + 600 * 10**9}
    sound, _ = answering([1], [1, 2])
    sound.confirm()
    sound.refuse_foreign_rows(acknowledged_ns)
    database, _ = answering(*answers)
    database.confirm()
    with pytest.raises(UnprovenError, match=words):
        database.refuse_foreign_rows(acknowledged_ns)


def test_old_rows_do_not_count_and_their_keys_cannot_be_used_again():
    database = Database(lambda: ["1", "2", "3"], "billing", old=["1", "2"])
    database.confirm()
    assert list(database.keys) == ["3"]
    database.refuse_foreign_rows({"3": 0})
    with pytest.raises(UnprovenError, match=r"had keys before they were acknowledged \(2\)"):
        database.refuse_foreign_rows({"2": 0, "3": 0})
