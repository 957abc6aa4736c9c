r"""The Python interface of brokerlab: start a local cluster of message brokers, inject faults, and check the result.

    import brokerlab

    with brokerlab.cluster(topics=["orders"]) as cluster:      # your own program while brokers fail
        app = cluster.spawn("./order-service", acknowledged=r"placed (\S+)")
        with cluster.fault("kill:leader"):
            app.wait_for("200 orders placed")
        assert cluster.messages("orders").lost(app.acknowledged) == []

    assert brokerlab.assess("conf/")                           # your settings lose nothing in any failure
    assert brokerlab.run("demo").valid                         # a plan, carried out and judged
    assert brokerlab.check("queue.jsonl", "fifo-queue").valid  # a history of any system, judged

The names of ``__all__`` are the stable interface. They are imported at their first use.
"""

from types import LazyImportType
from typing import Any, Final

from brokerlab.neighbours import check_not_shadowed
lazy from checkers import History, Model, check
lazy from checkers.results.verdict import Verdict
lazy from lab.advice.assessment.assess import assess
lazy from lab.advice.assessment.result import Assessment
lazy from lab.apps.background.cluster import Cluster, Fault, cluster
lazy from lab.apps.background.differences import CompatibilityWarning
lazy from lab.apps.programs.messages import Lost, Messages
lazy from lab.apps.programs.program import Program
lazy from lab.batch.process import run
lazy from lab.errors import LabError, PlanError, ProgramError, SetupError, UnprovenError
lazy from nodes.client.admin import AdminClient
lazy from nodes.client.client import Client
lazy from nodes.client.config import ClientConfig
lazy from nodes.client.consumer_config import ConsumeResult, PushConfig, StartFrom
lazy from nodes.client.messages import Message
lazy from nodes.client.producer import Producer
lazy from nodes.client.pull_consumer import PullConsumer
lazy from nodes.client.push_consumer import PushConsumer
lazy from nodes.client.results import SendFailed, SendResult, SendStatus

__all__ = [
    "AdminClient",
    "Assessment",
    "Client",
    "ClientConfig",
    "Cluster",
    "CompatibilityWarning",
    "ConsumeResult",
    "Fault",
    "History",
    "LabError",
    "Lost",
    "Message",
    "Messages",
    "Model",
    "PlanError",
    "Producer",
    "Program",
    "ProgramError",
    "PullConsumer",
    "PushConfig",
    "PushConsumer",
    "SendFailed",
    "SendResult",
    "SendStatus",
    "SetupError",
    "StartFrom",
    "UnprovenError",
    "Verdict",
    "assess",
    "check",
    "cluster",
    "run",
]

_LAZY_IMPORTS: Final = {name: globals().pop(name) for name in __all__}
"""Taken out of the module, so that a project's own `lab` or `nodes` is noticed before one of them is resolved."""


def __getattr__(name: str) -> Any:
    if name not in _LAZY_IMPORTS:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    check_not_shadowed()
    found = _LAZY_IMPORTS[name]  # Python binds a name at once if its module is loaded already
    return found.resolve() if isinstance(found, LazyImportType) else found


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
