"""Reproduces a user's setup mistakes, such as repeated node ids, in the cluster of `lab assess`, or refuses to run.

It refuses where the test cluster would silently repair the mistake.

The lab builds a repeated `sentinel myid`, NATS `server_name` or id of Kafka brokers that do not vote; Kafka brokers
that look for separate controllers on the loopback; Valkey's passwords, protected mode and renamed commands; and NATS'
route passwords and missing routes. It runs without `force_boot` and a delayed exchange, and then promises nothing for
their events. RabbitMQ nodes without any cookie get one, which is listed as an assumption. All other mistakes are
refused, except in a folder with a compose.yaml, whose containers then run.
"""

from typing import Final

from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.inventory import Guess
from lab.advice.findings.setup_mistakes import Damage
from lab.plan.node_values import NO_FAILOVER
from lab.plan.settings.formats.text_files import places_text

ADMISSION_ASSUMED: Final = (
    "Where the files do not show otherwise, the nodes have ids of their own and admit each other."
)


def apply_mistakes(reading: Reading) -> None:
    """Make the lab's cluster reproduce the setup mistakes in the user's files, such as equal node ids, by writing them
    into ``cluster.node_values``.

    A mistake that cannot be reproduced is listed as an assumption, or marks the cluster as one that the lab cannot
    build. The numbers of nodes must already be set in ``reading``.
    """
    cluster = reading.tables["cluster"]
    if cluster.get("replicas", 1) > 1:
        reading.assumed.append(ADMISSION_ASSUMED)
        reading.guess(Guess.ADMISSION, "nodes admit each other")
    for mistake in reading.inventory.unbuilt.mistakes:
        if mistake.node_values:
            node_values = cluster.setdefault("node_values", {})
            node_values |= {kind: [*numbers] for kind, numbers in mistake.node_values.items()}
            if mistake.damage is Damage.NO_FAILOVER:
                node_values[NO_FAILOVER] = [1]
        elif mistake.assumption:
            if mistake.assumption not in reading.assumed:
                reading.assumed.append(mistake.assumption)
        elif mistake.damage.breaks_cluster and reading.replicas != 1:
            reason = f"{mistake.problem}. The lab's own cluster would not have this mistake; `lab audit` judges it"
            reading.cannot_build(places_text(map(str, mistake.places)), reason)
