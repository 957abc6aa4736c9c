"""The shell commands that `python -m benches against` times for each feature, and the inputs that they name."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final, Literal

from benches import feature_inputs as inputs


@dataclass(frozen=True, slots=True)
class Row:
    """Lines for a shell. A name in braces is a key of `FILES` or `RUNS`, or the folder `examples`."""

    script: str
    figure: Literal["cpu_s", "wall_s", "python_cpu_s"] = "cpu_s"
    """What the ratio compares. Beside a vendor's servers, the Python processes are the lab and its clients."""
    preparation: str = ""  # runs before each turn, and is not timed


FILES: Final[Mapping[str, Callable[[Path], None]]] = {
    "kafka": partial(inputs.kafka_topics, count=2000),
    "nats": partial(inputs.nats_streams, count=2000),
    "rabbitmq": partial(inputs.rabbitmq_queues, count=2000),
    "services": partial(inputs.spring_services, count=300),
    "small_jsonl_zst": partial(inputs.queue_history, count=1000),
    "large_jsonl_zst": partial(inputs.queue_history, count=1_000_000),
    "small_edn": partial(inputs.lossy_queue_history, count=1000),
    "large_edn": partial(inputs.lossy_queue_history, count=100_000),
    "transactions_edn": partial(inputs.transaction_history, count=50_000),
    "small_logs": partial(inputs.client_logs, count=1000),
    "large_logs": partial(inputs.client_logs, count=500_000),
    "small_toml": partial(inputs.plan_with_faults, count=2),
    "large_toml": partial(inputs.plan_with_faults, count=20),
    "huge_toml": partial(inputs.plan_with_faults, count=400),
}
"""What writes each file or folder. An underscore stands for a dot in its name."""

_README_RUN: Final = "lab run cut-destroy-promote --set brokerRole=ASYNC_MASTER"
RUNS: Final = {"small_run": f"{_README_RUN} --simulated", "large_run": "lab run {large_toml} --simulated"}
"""The command that records each stored run."""


def _both_sizes(name: str, script: str, preparation: str = "") -> dict[str, Row]:
    """Return two rows, in which SIZE is replaced with small and with large."""
    return {
        f"{name}-{size}": Row(script.replace("SIZE", size), preparation=preparation.replace("SIZE", size))
        for size in ("small", "large")
    }


_SEARCH: Final = "lab search search-dledger --keep-going --no-shrink --no-real --jobs 2 --seeds"
_COPIED_RUN: Final = "cp -r {SIZE_run} run"
_COPIED_RUNS: Final = "mkdir runs && for n in $(seq COUNT); do cp -rl {small_run} runs/run-$n; done"
_PYTHON: Final = "python -c 'import brokerlab, sys; brokerlab."
_PYTEST: Final = "python -m pytest -q -p no:cacheprovider"

ROWS: Final = {
    "help": Row("lab --help"),
    "new": Row("lab new --example rocketmq conf\nlab new plan.toml"),
    "faults": Row("lab faults"),
    "docs": Row("lab docs tutorial"),
    "lists": Row("lab drills\nlab scenario list\nlab defects --list\nlab fetch"),
    "dry-run-small": Row(f"{_README_RUN} --dry-run"),
    "dry-run-large": Row("lab run {huge_toml} --dry-run"),
    "audit-small": Row("lab audit {examples}/audit/rocketmq"),
    **{
        f"audit-small-{name}": Row(f"lab audit {{examples}}/audit/{name}")
        for name in ("kafka", "nats", "rabbitmq", "valkey")
    },
    **{f"audit-large-{name}": Row(f"lab audit {{{name}}}") for name in ("kafka", "nats", "rabbitmq", "services")},
    "audit-patch": Row("lab audit {examples}/audit/kafka --patch fixes.patch --sarif findings.sarif"),
    "audit-baseline": Row("lab audit {services} --baseline {examples}/audit/kafka"),
    "assess-dry-run": Row("lab assess {examples}/audit/kafka --dry-run"),
    **_both_sizes(
        "audit-log", "lab audit-log --sent {SIZE_logs}/sent.csv --seen {SIZE_logs}/seen.jsonl --key id --drained"
    ),
    **_both_sizes("history", "lab check {SIZE_jsonl_zst} --model fifo-queue"),
    **_both_sizes("history-report", "lab check {SIZE_edn} --model fifo-queue --minimize --report page.html"),
    "history-transactions": Row("lab check {transactions_edn} --model list-append"),
    **_both_sizes("simulated", "lab run {SIZE_toml} --simulated"),
    **_both_sizes("check", "lab check run", _COPIED_RUN),
    **_both_sizes("report", "lab report run", _COPIED_RUN),
    **_both_sizes("show", "lab show {SIZE_run}"),
    **_both_sizes("export", "lab export {SIZE_run}"),
    **_both_sizes("compare", "lab compare {small_run} {SIZE_run}"),
    **_both_sizes("logs", "lab logs broker-a-0 {SIZE_run}"),
    "runs-small": Row("lab runs", preparation=_COPIED_RUNS.replace("COUNT", "5")),
    "runs-large": Row("lab runs", preparation=_COPIED_RUNS.replace("COUNT", "500")),
    "replay": Row("lab replay {small_run}"),
    "ci": Row("lab ci {small_toml} --simulated"),
    "search-small": Row(f"{_SEARCH} 2"),
    "search-large": Row(f"{_SEARCH} 20"),
    **_both_sizes("python-check", _PYTHON + "check(*sys.argv[1:])' {SIZE_jsonl_zst} fifo-queue"),
    **_both_sizes("python-run", _PYTHON + "run(sys.argv[1], simulated=True)' {SIZE_toml}"),
    "pytest-idle": Row(_PYTEST, preparation="echo 'def test_nothing(): pass' > test_nothing.py"),
}
"""The rows that need no cluster."""

_CELL: Final = "lab run partitions --cuts isolate-leader --seed 1 --system"
_ORDERS: Final = "{examples}/order-service"
_LONG_RUN: Final = "--set aging.messages=285000 --set aging.within=1h --set drain.budget=1h --rate 3000 --clients 128"

CLUSTER_ROWS: Final = {
    "doctor": Row("lab doctor", "wall_s"),
    "readme-run": Row(_README_RUN, "wall_s"),
    "long-run": Row(f"lab run {{small_toml}} {_LONG_RUN}"),
    "apache-run": Row("lab run {small_toml} --system rocketmq", "wall_s", "lab fetch rocketmq"),
    "nats-cell": Row(f"{_CELL} nats", "python_cpu_s", "lab fetch nats"),
    "valkey-cell": Row(f"{_CELL} valkey", "python_cpu_s", "lab fetch valkey"),
    "nats-matrix": Row("lab run partitions --seed 1 --system nats", "wall_s", "lab fetch nats"),
    "nats-assess": Row("lab assess --system nats", "wall_s", "lab fetch nats"),
    "which-mode": Row("lab run which-mode --simulated", "wall_s"),
    "suite": Row("lab suite --simulated", "wall_s"),
    "shrink": Row("lab shrink run", "wall_s", "cp -r {small_run} run"),
    "by-hand": Row("lab up --load\nlab status\nlab inject kill:leader\nlab heal\nlab down", "wall_s"),
    "try": Row(
        f"lab try --topic orders --acknowledged '^placed (\\S+)' -- python {_ORDERS}/order_service.py place 200",
        "wall_s",
    ),
    "try-system": Row("lab try-system nats", "wall_s", "lab fetch nats"),
    "python-assess": Row(_PYTHON + "assess(sys.argv[1])' {examples}/audit/nats", "wall_s"),
    "pytest-small": Row(f"{_PYTEST} {_ORDERS}/tests/test_orders.py -k killed_leader", "wall_s"),
    "pytest-large": Row(f"{_PYTEST} {_ORDERS}/tests/test_orders.py", "wall_s"),
}
"""The rows that start clusters, and the long batches of simulated ones."""
