"""Matches message ids that a producer's and a consumer's log spell differently, such as 007 and 7.

Spreadsheets, and programs that read an id as a number, make such spellings. Only ids without an exact partner in the
other log are tried. `lab audit-log` reports the pairs as undecided and counts two spellings as one id only if the user
says so (`--ids alike`).
"""

from typing import Final

import duckdb

SHORTENED: Final = r"-?\d([.,]\d+)?[eE]\+?\d+"
"""A long number as a spreadsheet displays it, such as 1.23457E+15: its last digits are lost."""

_PLAIN: Final = (
    r"regexp_replace(lower(regexp_replace(nfc_normalize({}), "
    r"'^=?\"+|[\s\x00\xa0\x{3000}\x{200b}-\x{200d}\x{2060}\x{feff}'']|\"+$', '', 'g')), "
    r"'^(-?)0+(\d)', '\1\2')"
)
"""Normalises the id `{}`: lower case, accents composed with their letters, and without blanks, the NUL bytes that log
rotation leaves, quotes as in ="007", and leading zeros."""

_THOUSANDS: Final = r"regexp_full_match(" + _PLAIN + r", '-?\d{1,3}([,.]\d{3})+')"
FOLDED: Final = (
    f"CASE WHEN {_THOUSANDS} THEN regexp_replace({_PLAIN}, '[,.]', '', 'g') "
    f"ELSE regexp_replace({_PLAIN}, '^(-?\\d+)[.,]0+$', '\\1') END"
)
"""Normalises the id `{}` further, as if it were a number: without thousands separators and without a fraction of
zeros."""

_KEPT: Final = (
    "CASE WHEN regexp_full_match(f, '\\d{16,}') THEN rpad(left(f, 15), CAST(length(f) AS INTEGER), '0') ELSE f END"
)
"""A normalised id as a spreadsheet stores it: the first fifteen digits of a number, and zeros for the others."""


def create_alike_table(database: duckdb.DuckDBPyConnection) -> None:
    """Create the table `alike` (k, other) from the table `matched`.

    `k` is an id that was sent but not seen, `other` a similar id that was seen but not sent.
    """
    folded = FOLDED.replace("{}", "k")
    database.execute(
        f"""CREATE TABLE alike AS WITH
        missing AS (SELECT k, f, {_KEPT} AS kept FROM (
            SELECT k, {folded} AS f FROM matched WHERE sent > 0 AND seen = 0)),
        strange AS (SELECT k, f, {_KEPT} AS kept FROM (SELECT k, {folded} AS f FROM matched WHERE sent = 0)),
        shortened AS (
            SELECT k, try_cast(replace(k, ',', '.') AS DOUBLE) AS number,
                length(regexp_extract(k, '^-?\\d[.,]?(\\d*)', 1)) AS digits
            FROM strange WHERE regexp_full_match(k, '{SHORTENED}'))
        SELECT k, min(other) AS other FROM (
            SELECT missing.k, strange.k AS other FROM missing JOIN strange USING (f)
            UNION ALL
            SELECT missing.k, strange.k FROM missing JOIN strange ON missing.kept = strange.f
            UNION ALL
            SELECT missing.k, strange.k FROM missing JOIN strange ON missing.f = strange.kept
            UNION ALL
            SELECT missing.k, shortened.k FROM missing JOIN shortened
                ON regexp_full_match(missing.f, '\\d{{12,}}')
                AND try_cast(printf('%.' || digits || 'E', try_cast(missing.f AS DOUBLE)) AS DOUBLE) = number
        ) GROUP BY k"""
    )
