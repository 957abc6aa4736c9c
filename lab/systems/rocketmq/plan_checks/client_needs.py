"""Says which needs of workloads each of RocketMQ's clients cannot meet."""

from lab.plans.plan import GRPC, POP, Plan
from lab.workload_catalogue.declaration import ClientNeed


def unmet_needs(plan: Plan) -> dict[ClientNeed, str]:
    """See `Product.unmet_needs`."""
    load = plan.load
    unmet = {ClientNeed.PROGRESS_IN_TRANSACTIONS: "that needs a system file with transactions, such as Kafka's"}
    use_grpc = f"that needs RocketMQ 5's client: --client {GRPC}"
    if load.client != GRPC:
        unmet[ClientNeed.ORDERING_KEYS] = use_grpc
    if load.pops:
        client = f"client {GRPC}" if load.client == GRPC else f'consume = "{POP}"'
        unmet[ClientNeed.POSITIONS] = f"{client} cannot read by offset"
        unmet[ClientNeed.SUBSCRIPTIONS] = f"{client} has one of each in the lab"
    else:
        unmet |= dict.fromkeys((ClientNeed.TRANSACTIONS, ClientNeed.DELAYS), f'{use_grpc}, or load.consume = "{POP}"')
    return unmet
