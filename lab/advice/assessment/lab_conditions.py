"""For `lab assess`: records how the lab's machine, network and clients may affect a cluster's measurements."""

from collections.abc import Iterator
from dataclasses import replace

from lab.advice.advisors import advisor_of
from lab.advice.assessment.cluster_variant import OWN_LOAD
from lab.advice.config_parsing.configuration import Configuration
from lab.plan.plan import LINUX_TCP, Plan
from lab.stages.checking.checked_plan import NOWHERE, plan_to_show


def with_lab_conditions(configuration: Configuration, *, has_downtime_limit: bool) -> Configuration:
    """Return a cluster with the TCP that its runs get, and with an assumption for each of the lab's conditions that
    makes its figures differ from those in production. It needs no server, so a dry run shows the same.

    Downtimes that a limit judges are measured with Linux's own TCP, unless the user's plan names another.
    """
    tables = configuration.tables
    if has_downtime_limit and not tables.get("simulated"):
        tables = {**tables, "cluster": {"tcp": LINUX_TCP, **tables["cluster"]}}
    plan = plan_to_show({**tables, "load": {**OWN_LOAD, **tables.get("load", {})}}, NOWHERE)
    return replace(configuration, tables=tables, assumed=(*configuration.assumed, *_differences(plan)))


def _differences(plan: Plan) -> Iterator[str]:
    """Yield a sentence for each condition, with its effect on the figures."""
    yield (
        f"The lab's clients give up an operation after {plan.load.operation_timeout.s:g} s (`load.operation_timeout`). "
        "Clients that wait longer for a silent node may stall longer."
    )
    if plan.simulated:
        yield "The runs are simulated: computing takes no time, and TCP retransmits every second."
        return
    if plan.cluster.tcp == LINUX_TCP:
        yield "The hosts have Linux's own TCP, so downtimes include its back-off after a cut."
    else:
        yield (
            "The hosts' TCP retransmits every second (`cluster.tcp` is `fast-heal`), which shortens downtimes after a "
            "cut. Linux's own TCP is the default with --downtime."
        )
    yield (
        "All nodes run on one machine, without network delay, and their stores are small and may be in memory. Your "
        "replication, fsyncs and restarts probably take longer."
    )
    if advisor_of(plan).start_note:
        yield (
            "The servers' JVMs have a small heap, the serial collector and a class archive, so yours may start more "
            "slowly and pause differently."
        )
