"""Checks the recorded history of a test run: did the cluster break a guarantee, for example by losing a message?

    from checkers import check
    check("queue.jsonl", "fifo-queue").verdict      # 'valid', 'invalid' or 'unknown'

The names below are the stable interface (see checkers/api.py); each is imported when it is first used. The checks only
read the history, and change nothing.

`history` reads the recording, and `facts` derives what several checks need: `facts/fates.py` detects lost messages.
`checks` has the checks, and `check_catalogue` finds them. `document` writes results of several runs.
`judging` runs them and makes the verdict, `explanation` explains it, and `report` renders it. `declarations` has
what systems and plans state about a run, and `results` the values that a verdict consists of. `cluster_state` tells the
roles of the nodes and the cuts at any instant, and `node_logs` reads what the servers logged. `programs` judges users'
own programs, `linearizability` histories of any system, and `log_comparison` the logs of a producer and a consumer.
`text` formats values for all of them. `recount` states what may become of a message, and checks the facts against
that. `export` has a row for each message.
"""

lazy from checkers.api import (
    Budget,
    Decision,
    FormatError,
    History,
    HistoryError,
    Minimal,
    Model,
    Operation,
    minimal,
    picture_of,
    witness_operations,
)
lazy from checkers.judging.run_logs import check, write_report
lazy from checkers.linearizability.models import NAMES as MODELS

__all__ = [
    "MODELS",
    "Budget",
    "Decision",
    "FormatError",
    "History",
    "HistoryError",
    "Minimal",
    "Model",
    "Operation",
    "check",
    "minimal",
    "picture_of",
    "witness_operations",
    "write_report",
]
