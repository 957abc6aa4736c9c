"""Draws the first event of a history: the cluster, its claims, and the plan's demands."""

from tests.drawn.run import CONTROLLERS, NAME_SERVERS, SECOND, THREADS, THREADS_BY_HOST

ROCKETMQ = "acknowledgements_name_node dense_positions has_name_servers consumers_read_in_order dumps_logs"
ROCKETMQ += " reads_wait_for_messages ready_when_answering steady_without_faults"
RAFT = "reports_terms commits_by_majority reads_committed keeps_consumer_offsets owes_progress"
ABILITIES = {
    "raft": f"{ROCKETMQ} {RAFT} one_leader_per_term durable_terms acknowledgements_name_term",
    "promoted": f"{ROCKETMQ} acknowledgements_name_term",
    "controller": f"{ROCKETMQ} one_leader_per_term durable_terms",
    "file": "reports_terms owes_progress",
    "work queue": "reports_terms owes_progress",
}
SUCCESSORS = {"raft": "majority", "promoted": "by-hand", "controller": "in-sync"}
BOUNDS = {
    "rto_s": (0.5, 1, 2, 4),
    "consumer_rto_s": (0.5, 1, 2, 4),
    "rpo_count": (0, 1, 2),
    "rpo_s": (0, 0.5, 2),
    "detect_s": (0.5, 1, 2),
    "lost_weak": (0, 1),
    "never_handled": (1, 2),
    "redelivered": (0, 1, 3),
    "timer_lateness_s": (0, 1, 2),
    "repairs": (0, 1),
    "send_ms": ({"p50": 125, "p99": 250}, {"max": 500, "p7": 1}),
    "delivery_ms": ({"p50": 1000, "max": 3000},),
}
CLAIMS = {
    "resends": (True, False, False),
    "written": (False,),
    "synced": (True,),
    "all_in_sync": (True,),
    "may_split": (True, False),
    "restarted_need_leader": (True,),
    "recovery_s": (1, 6),
    "redelivery_s": (1, 3, 20),
    "metadata_synced": (True, False),
    "groups_expire": (True,),
    "differences": ([], [], [], [], ["another image"]),
    "pops_singly": (True,),
    "storing_roles": (["broker"], ["broker", "controller"]),
    "retention_setting": ("keep",),
    "cleanup": ({"age_s": 20}, {"age_s": 99, "disk_share": 0.85}),
    "to_acknowledge_late": ({"ack": "late"},),
    "to_stop_eviction": ({"evict": "no"}, {}),
    "to_sync": ({"because": " because sync=no"},),
    "transactions": ("checked-back", "not-atomic"),
    "repairs": (
        [{"sign": sign, "procedure": "repair", "source": "manual", "after_kill": True} for sign in ("other", "torn")],
    ),
}
GATES = dict.fromkeys(("send_ok", "deliveries", "warm_send_ok", "recovered_send_ok", "attempts_per_fault"), (0, 2, 9))
OPTIONS = {
    "late_threads": ([2], []),
    "hosts": ({"a-1": "a-0", "ns-2": "spare"}, {}),
    "apart": (True,),
    "skip_missed": (True,),
    "simulated": (True, False, False),
    "start_s": (1, 2),
    "handling_ns": (SECOND // 4, SECOND),
    "offsets": ({"durable": True}, {"durable": False}, {"max_rollback": 1}),
    "required": (["C8"], ["C15"], ["C18", "C11"], ["C12", "C4"], ["C25"]),
    "not_applicable": ({"C7": "no dumps", "C15": "no promise"},),
}


def _some_of(chance, choices, share=0.5):
    return {name: chance.pick(name, *options) for name, options in choices.items() if chance.has(f"has {name}", share)}


def _group(run, group):
    chance = run.chance
    copies = len(group.nodes) // 2 + 1 if run.system == "raft" else chance.pick("copies", 1, 2, 2, 3)
    fields = {"nodes": group.nodes, "copies": min(copies, len(group.nodes))}
    fields["flush"] = chance.pick("flush", "SYNC_FLUSH", "ASYNC_FLUSH")
    if run.system == "controller":
        fields |= _some_of(chance, {"unclean": (True,), "partial": (True,)})
    if not run.is_rocketmq:
        fields |= _some_of(chance, {"needed_replicas": (1, 2), "needed_roles": ({"proxy": 1, "controller": 2},)})
        fields["elects"] = run.meta["claims"]["successor"]
    if chance.rare_flaw("odd quorum"):
        fields["quorum"] = chance.pick("quorum", 0, 1, 2, 5)
    return fields


def _claims(run):
    chance = run.chance
    abilities = ABILITIES[run.system].split()
    if not run.is_rocketmq:
        abilities += chance.some("abilities", ["reads_committed", "one_leader_per_term", "stores_need_evidence"])
    successors = ("majority", "majority", "in-sync", "any", "by-hand", "leaderless")
    claims = {
        "by": "" if run.is_rocketmq else "mine.py",
        "abilities": dict.fromkeys(abilities, True) | {"has_positions": run.system != "work queue"},
        "successor": SUCCESSORS.get(run.system) or chance.pick("successor", *successors),
        "replicas": len(run.groups[0].nodes),
        "copies": chance.pick("claimed copies", 1, 2),
        "written": True,
        "transactions": "atomic",
        "consuming_removes": run.system == "work queue" and bool(run.consumer_groups),
    }
    if chance.has("limits", 0.2):
        limits = [{"setting": "age=4", "age_s": 4}, {"setting": "length=5", "messages": 5}]
        claims["limits"] = chance.some("which limits", limits) or limits
    return claims | _some_of(chance, CLAIMS, 0.4)


def draw_meta(run):
    """Fill `run.meta`, and record it."""
    chance = run.chance
    run.meta["claims"] = _claims(run)
    run.meta |= {
        "run": "r",
        "workload": run.workload,
        "groups": {group.name: _group(run, group) for group in run.groups},
        "topics": {"t": {group.name: len(group.queues) + chance.rare_flaw("unused queue") for group in run.groups}},
        "consumer_groups": run.consumer_groups,
        "name_servers": NAME_SERVERS if run.is_rocketmq else [],
        "clients": list(THREADS_BY_HOST),
        "roles": {"broker": [*run.nodes, "spare"], "controller": CONTROLLERS, "proxy": ["proxy-1"]},
        "addresses": {f"{node}:1": node for node in run.nodes},
        "supervised": chance.some("supervised", run.nodes),
        "words": {"acknowledgement": "SEND_OK", "position": "offset"} if run.is_rocketmq else {},
        "threads": THREADS,
        "rate": chance.pick("rate", 0, 1, 2, 4) * SECOND / run.tick,
        "operation_timeout_ns": run.span("timeout", 1, 2, 6),
        "time_limit_ns": chance.pick("time limit", 0, run.ticks, run.ticks - 4) * run.tick,
        "progress": {"grace_s": chance.pick("grace", 0, 0.5, 1, 1, 2), "window_s": chance.pick("window", 0.5, 1, 2)},
        "routing": {"register_s": 0.5, "refresh_s": 0.5, "expiry_s": 0.5, "scan_s": 0.5, "slack_s": 0},
        "bounds": _some_of(chance, BOUNDS),
        "gates": _some_of(chance, GATES | {"faults_with_risk": (1, 2, 9), "info_ratio": (0, 0.5)}, 1),
        "expected_faults": _some_of(chance, {"kill": (1, 2), "pause": (1,), "roll": (1,)}, 0.2),
        "delay_ns": 2 * SECOND * (run.workload == "timers"),
        "invisible_ns": chance.pick("invisible", 1, 2, 3) * SECOND * run.uses_grpc,
        **_some_of(chance, OPTIONS, 0.3),
    }
    for key in ("groups", "topics", "clients", "threads", "addresses", "name_servers"):
        if chance.has(f"lacks {key}", 0.015):
            del run.meta[key]
    if chance.rare_flaw("odd progress", 1):
        run.meta["progress"] |= chance.pick(
            "progress", {"grace_s": 6}, {"grace_s": 6, "because": "x"}, {"window_s": 0}, {"grace_s": 5}, {"grace_s": -1}
        )
    run.note("meta", run.meta, at=0)
    if chance.has("client threads", 0.85):
        run.note("client-threads", chance.damaged("threads", THREADS_BY_HOST, 0.5), at=0)
