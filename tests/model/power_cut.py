"""A scenario with a power cut, which many tests of the model vary."""

from dataclasses import replace

from tests.model.scenario import Behaviour, Fault, Scenario, Shape

POWER_CUT = Scenario(
    seed=1,
    shape=Shape(1, 1, has_positions=True, is_work_queue=False, consumers=0, readers=1, hosts=2, retention=None),
    behaviour=Behaviour(
        gap=1,
        batch=1,
        empties_partitions=False,
        busy_share=0.02,
        redelivery_s=1.0,
        names_partition=True,
        latency_s=0.001,
        join_s=0.01,
        flush_s=30.0,
        lag_s=0.0,
        is_written=True,
        deposed_goes_on=False,
        has_replica_method=False,
    ),
    time_limit_s=10,
    settings={"sync": "false", "copies": "one", "acknowledge": "late", "start": "earliest"},
    faults=(Fault("pause:producer", 1.0, 0.3), Fault("power:all", 4.0, 2.0)),
)


def with_summary(answer, **changes):
    return replace(answer, summary=replace(answer.summary, **changes))
