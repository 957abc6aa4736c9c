"""`lab audit --prove` and `--save`: rebuilds an audited cluster of RocketMQ in the lab, and lets each part of it fail.

`request` carries out both options. `failure_domains` lists what can fail and makes the plans, `runs` runs them, `rows`
turns each outcome into a row, `advice` says what would have helped, and `rendering` writes the table and the pages.
"""

from checkers.module_aliases import lazy_exports

__getattr__ = lazy_exports(
    __name__,
    {
        "advice": "suggest_remedy",
        "rows": "FAULT HEAD MOMENT_S NOTHING_LOST Row build_row describe_outage",
        "runs": "FILE add_queue_counts prove",
    },
)
