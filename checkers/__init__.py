"""Judges the history of a run: was any promise of the cluster broken? The checks only read the history, and change
nothing.

    from checkers import check
    check("queue.jsonl", "fifo-queue").verdict      # 'valid', 'invalid' or 'unknown'

The names below are the stable interface (see checkers/api.py); each is imported when it is first used.

`history` reads the recording, `facts` derives what several checks need, `checks` has the checks, `judgement` runs them,
`run_verdict` makes the verdict, `explanation` explains it, and `report` renders it. `linearizability` judges histories
of any system, and `audit` compares the logs of a producer and a consumer.
"""

from typing import TYPE_CHECKING, Any, Final

from checkers.module_aliases import lazy_exports, serve_benches, serve_moved, serve_paths

if TYPE_CHECKING:
    from checkers.api import (
        Budget,
        Decision,
        FormatError,
        History,
        HistoryError,
        Minimal,
        Model,
        Operation,
        check,
        minimal,
        picture_of,
        witness_operations,
    )
    from checkers.linearizability.models import NAMES as MODELS
    from checkers.report.history_page.page import write_report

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


_STABLE: Final = lazy_exports(
    __name__,
    {
        "api": " ".join(name for name in __all__ if name not in ("MODELS", "write_report")),
        "report.history_page.page": "write_report",
    },
)

serve_moved(
    __name__,
    {
        "history": "event meta files wrapping=compression plain=compiled_reader rare=rare_operations columns builder",
        "facts": "observations windows=fault_windows dumps=replica_dumps drain logs=queue_logs terms=term_leaders "
        "conditions=serving_conditions explain=text",
        "checks": "wellformed=history_sound fault_proof=faults_proven total_queue=acknowledged_messages_survive "
        "set_reads=linearizable_sets_and_registers fifo_queue=first_in_first_out append_log=log_follows_time "
        "queue_log=read_as_written queue_offsets=contradicting_offsets poll_order=poll_and_send_order "
        "replica_log=replicas_agree served_log=replicas_match_clients leaders=one_leader_per_term "
        "positions=positions_go_forward durability=acknowledgement_levels_hold "
        "consumer_offsets=consumer_offsets_kept dirty_reads=no_dirty_reads "
        "registers=linearizable_sets_and_registers availability=recovery_time departures=deregistration_time "
        "progress=progress_with_quorum catch_up=follower_catch_up loss=loss_per_fault latency "
        "routes=routes_lead_to_leaders disagreement=name_server_disagreement process_health=processes_healthy "
        "delivery=delivery_to_consumer_groups",
        "linearizability": "linearizability.members=grow_set linearizability.contracts=delivery_contracts "
        "linearizability.judges=log_checker linearizability.objects=partitions "
        "linearizability.offsets=log_reduction linearizability.order=event_order "
        "linearizability.queue_judge=queue_checker linearizability.registers=register_checker "
        "linearizability.schedule=linearizations linearizability.searched=searched_models "
        "linearizability.searching=search linearizability.steps=specifications "
        "linearizability.window=python_search",
        "linearizability.formats": "linearizability.formats.lab_columns=lab_history "
        "linearizability.formats.encode=recorded_columns "
        "linearizability.formats.scan=line_scanner linearizability.formats.values=value_columns",
    },
)
serve_paths(
    {
        "checkers.compose": "checkers.judgement",
        "checkers.names": "checkers.check_names",
        "checkers.checks.noticed": "checkers.checks.monitoring_notices",
        "checkers.checks.steadiness": "checkers.checks.nodes_stay_steady",
        "checkers.facts.windows": "checkers.facts.fault_windows",
        "checkers.facts.dumps": "checkers.facts.replica_dumps",
        "checkers.facts.general_words": "checkers.facts.text",
        "checkers.explanation.described_losses": "checkers.explanation.loss_explanations",
        "checkers.explanation.general_verdict": "checkers.explanation.explain_verdict",
    },
    {
        "checkers.facts.windows": "AILING=FAILING_DISK HURTING=MACHINE_FAULTS POWER=POWER_LOSS "
        "SPARED=TOLERATED_FAULTS NETWORK=NETWORK_FAULTS LASTING=NEVER_PERMANENT",
        "checkers.facts.dumps": "replicas_decide=values_on_replicas",
    },
)
serve_paths(
    {
        f"checkers.checks.{name}": f"checkers.checks.{subject}.{name}"
        for subject, names in (
            ("soundness", "history_sound faults_proven processes_healthy invariants_hold"),
            ("messages", "acknowledged_messages_survive acknowledgement_levels_hold loss_per_fault no_dirty_reads"),
            ("messages", "transactions_hold"),
            ("order", "contradicting_offsets first_in_first_out linearizable_sets_and_registers log_follows_time"),
            ("order", "poll_and_send_order read_as_written"),
            ("replication", "one_leader_per_term positions_go_forward replicas_agree replicas_match_clients"),
            ("consumers", "consumer_offsets_kept delivery_to_consumer_groups received_until_acknowledged redeliveries"),
            ("consumers", "unhandled_messages"),
            ("service", "progress_with_quorum follower_catch_up waiting_consumers recovery_time consumer_standstill"),
            ("service", "deregistration_time routes_lead_to_leaders name_server_disagreement monitoring_notices"),
            ("performance", "latency nodes_stay_steady cpu_shortage delivery_delay growth partial_slowdown"),
            ("performance", "replication_lag response_times"),
        )
        for name in names.split()
    }
)
serve_benches(
    {
        "checkers.bench": "benches.checks",
        "checkers.bench_all": "benches.checks",
        "checkers.linearizability.batch": "benches.register_batch",
    }
)


def __getattr__(name: str) -> Any:
    if name == "MODELS":
        from checkers.linearizability.models import NAMES

        return NAMES
    return _STABLE(name)


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
