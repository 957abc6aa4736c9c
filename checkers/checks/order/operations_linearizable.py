"""The check operations-linearizable: are the operations of a register, lock or similar workload linearizable?"""

from typing import Final

from checkers.checks.declaration import AfterRestart, Checker
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.results.call_results import MODEL_MISMATCH, MODEL_MISSING, NOT_LINEARIZABLE, UNREAD_KEY, VACUOUS
from checkers.results.verdict import Findings, Record
lazy from checkers.checks.order.calls.judged_calls import judge_calls

NAME: Final = CheckCode.OPERATIONS_LINEARIZABLE
TITLE: Final = "operations are linearizable"


def check_operations(facts: Facts) -> Record:
    """Check that the recorded calls are linearizable under the workload's model, or under `facts.model` if set."""
    findings = Findings(NAME, TITLE)
    traits = facts.history.meta.traits.model
    if traits is None:
        findings.doubt("the workload of this run has no model")
    else:
        judge_calls(facts, traits, findings)
    return findings.record()


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_operations,
    question="Can the operations on each key be ordered so that the workload's model allows all answers?",
    runs="required with a workload without messages",
    applies=lambda facts: not facts.history.meta.traits.sends_messages,
    required_if=lambda meta: not meta.traits.sends_messages,
    after_restart=AfterRestart.ALWAYS,
    findings={
        NOT_LINEARIZABLE: "No such order exists, for example after a stale read or with two holders of a lock.",
        UNREAD_KEY: "Undecided: a key was written, and not read after the load and the faults.",
        MODEL_MISSING: "Undecided: the model is your own, and `--model` did not name it.",
        MODEL_MISMATCH: "Undecided: the model does not know an operation or its values, or raised an exception.",
        VACUOUS: "Undecided: no answer depended on what was stored.",
    },
    phrases={
        "not-linearizable": "violation of linearizability",
        "unread-key": "key without a final read",
        "model-missing": "missing model",
        "model-mismatch": "operation that the model does not know",
        "vacuous": "history that tests nothing",
    },
)
