"""Splits the lines of a producer's or consumer's log that have the ids of a whole batch in the place of one id.

A JSON array becomes one message for each element. Any other notation, such as `A1;A2`, may also be one id, so a message
that is found only in that way is undecided.
"""

from typing import Final

import duckdb

from checkers.log_comparison.log_text import LogError
from checkers.log_comparison.similar_ids import FOLDED

_IS_LIST: Final = "CASE WHEN starts_with(k, '[') THEN json_valid(k) ELSE false END"
_ELEMENTS: Final = "json_extract_string(k, '$[*]')"
_PUNCTUATION: Final = r"""[,;|\[\]{}()"''，；、]"""
_PIECES: Final = (
    rf"list_distinct(regexp_split_to_array(k, '\s*{_PUNCTUATION}\s*') "
    rf"|| regexp_split_to_array(k, '{_PUNCTUATION}|[\s=]'))"
)
"""The pieces of an id, both with and without blanks in them."""


def expand_lists(database: duckdb.DuckDBPyConnection, *, several_keys: bool, alike: bool) -> None:
    """Replace each row of the tables `sent` and `seen` whose id is a JSON array by a row for each element.

    If different arrays of the producer share an element, as ["eu", 1] and ["eu", 2] do, an array is one id and all stay
    whole. With `alike`, the elements are normalised. Raises LogError for an array in an id of `several_keys`.
    """

    def finds(query: str) -> bool:
        return database.execute(f"{query} LIMIT 1").fetchone() is not None

    if several_keys:
        parts = "SELECT unnest(string_split(k, chr(31))) AS k FROM (FROM sent UNION ALL FROM seen) WHERE '[' IN k"
        if finds(f"FROM ({parts}) WHERE {_IS_LIST}"):
            raise LogError("a column of the id holds a list: pass a single --key, or write a line for each message")
        return
    tables = [table for table in ("sent", "seen") if finds(f"FROM {table} WHERE {_IS_LIST}")]
    elements = f"SELECT k, unnest({_ELEMENTS}) AS element FROM sent WHERE {_IS_LIST}"
    if "sent" in tables and finds(f"SELECT element FROM ({elements}) GROUP BY element HAVING min(k) < max(k)"):
        return
    element = FOLDED.replace("{}", "element") if alike else "element"
    for table in tables:
        database.execute(
            f"""CREATE OR REPLACE TABLE {table} AS
            SELECT * EXCLUDE (line, ids, element, place) REPLACE (nullif({element}, '') AS k) FROM (
                SELECT *, unnest(ids) AS element, generate_subscripts(ids, 1) AS place FROM (
                    SELECT *, rowid AS line, CASE WHEN {_IS_LIST} THEN {_ELEMENTS} ELSE [k] END AS ids FROM {table}))
            ORDER BY line, place"""
        )


def create_listed_table(database: duckdb.DuckDBPyConnection) -> None:
    """Create the table `listed` (k) from the table `matched`.

    `k` was sent but not seen. It is a piece of an id that was seen but not sent, or has such an id as a piece, or both
    are lists with a piece in common that no id in both logs has.
    """
    database.execute(
        f"""CREATE TABLE listed AS WITH pieces AS (
            SELECT k, sent > 0 AS missing, unnest(list_append({_PIECES}, k)) AS piece,
                regexp_matches(k, '{_PUNCTUATION}') AS is_list
            FROM matched WHERE (sent = 0 OR seen = 0) AND EXISTS (FROM matched WHERE sent = 0)),
        strange AS (
            SELECT piece, bool_or(piece = k) AS is_whole, bool_or(is_list) AS in_list
            FROM pieces WHERE NOT missing AND piece <> '' GROUP BY piece),
        usual AS (SELECT unnest({_PIECES}) AS piece FROM matched
            WHERE sent > 0 AND seen > 0 AND regexp_matches(k, '{_PUNCTUATION}') AND EXISTS (FROM strange))
        SELECT DISTINCT k FROM pieces JOIN strange USING (piece)
        WHERE missing AND (piece = k OR is_whole OR (is_list AND in_list AND piece NOT IN (FROM usual)))"""
    )
