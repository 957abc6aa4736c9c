"""Decides which missing messages the consumer's log covers, so that their absence proves a loss.

A log may begin late, end early, or lack a partition. It covers a message if it has an earlier and a later message of
the same partition, and the order of that partition can be trusted at that place. For example, 1 2 4 5 covers 3. But
4 5 1 2 does not: the consumer may have gone back, or the producer's log may be two logs joined in the wrong order.
Where headers show that files were joined, one file must have both messages, since another may be missing between two.
"""

from typing import Final

import duckdb

COVERED: Final = "covered"
BEFORE_LOG: Final = "before-log"
IN_FLIGHT: Final = "in-flight"


def create_coverage_table(database: duckdb.DuckDBPyConnection, *, tolerance: int, delay_us: int | None) -> None:
    """Create the table `coverage` (k, place, named, disordered, between_files) for the missing messages of `matched`.

    `place` is COVERED, BEFORE_LOG or IN_FLIGHT. `tolerance` is how far two positions in the producer's log must differ
    to tell which came first. `delay_us` is the longest time that a message took; None if the logs cannot tell,
    or show that there are partitions.

    A message that overtook others by some distance shows that positions are uncertain by that much, so the earlier and
    the later message must be further away.

    If the producer's log does not name the partition, a missing message may wait in one that lags. Such a partition
    leaves messages out of order, or several missing. So these logs count as one partition only if all is in order,
    a single message is missing within them, and the consumer went on for longer than `delay_us` after it.
    """
    outlasted = "false" if delay_us is None else f"due_t + {delay_us} < last_t"
    database.execute(
        f"""CREATE TABLE coverage AS WITH
        missing AS (SELECT k, p, named, x, due, due_t FROM matched WHERE promised > 0 AND seen = 0),
        -- A send without an acknowledgement, or to a second partition, leaves open where a message was stored.
        witnesses AS (
            SELECT p, x, z, seen_t, file,
                max(x) OVER (PARTITION BY p ORDER BY y, x ROWS UNBOUNDED PRECEDING) AS reached
            FROM matched SEMI JOIN missing USING (p)
            WHERE seen > 0 AND promised > 0 AND promised = sent AND NOT scattered),
        spans AS (
            SELECT p, min(z) AS first, max(x) AS last, max(seen_t) AS last_t, greatest(max(reached - z), 0) AS disorder
            FROM witnesses GROUP BY p),
        steps AS (SELECT p, z, max(max(reached)) OVER (PARTITION BY p ORDER BY z) AS reached
            FROM witnesses GROUP BY p, z),
        file_spans AS (SELECT p, min(z) AS start, max(x) AS finish FROM witnesses GROUP BY p, file),
        files AS (SELECT p, start, max(finish) OVER (PARTITION BY p ORDER BY start) AS finish FROM file_spans),
        placed AS (
            SELECT missing.*, first, last, last_t, disorder, steps.reached > missing.x AS crossed,
                CASE WHEN due < last THEN steps.z END AS gap, finish
            FROM missing ASOF LEFT JOIN steps ON missing.p = steps.p AND missing.x > steps.z
                ASOF LEFT JOIN files ON missing.p = files.p AND missing.x > files.start
                LEFT JOIN spans ON missing.p = spans.p),
        gaps AS (SELECT p, count(gap) AS within FROM placed GROUP BY p)
        SELECT k, named, gap IS NOT NULL AND disorder > 0 AS disordered,
            gap IS NOT NULL AND finish <= due AS between_files, CASE
            WHEN x <= first + {tolerance} AND due < last THEN '{BEFORE_LOG}'
            WHEN first + disorder + {tolerance} < x AND due + disorder + {tolerance} < finish AND NOT crossed
                AND (named OR (disorder = 0 AND within = 1 AND {outlasted})) THEN '{COVERED}'
            ELSE '{IN_FLIGHT}' END AS place
        FROM placed JOIN gaps USING (p)"""
    )
