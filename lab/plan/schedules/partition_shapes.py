"""The shapes that are drawn for a random `partition` without a shape. Pure."""

from lab.plan.plan import ClusterTable


def shaped_faults(fault: str, cluster: ClusterTable) -> tuple[str, ...]:
    """Return the faults that an entry of `nemesis.faults` stands for: itself, or for a bare `partition` each shape that
    fits the cluster, with the entry's options. As in Jepsen, the clients still reach an isolated node."""
    subject, comma, options = fault.partition(",")
    if subject.strip() != "partition":
        return (fault,)
    replicas = max(cluster.nodes, default=0)
    keys = {option.partition("=")[0].strip() for option in options.split(",")}
    clients = "" if replicas < 2 or "clients" in keys else ",clients=free"
    shapes = [f"isolate-one{clients}"]
    if replicas >= 2 and not cluster.names_file:  # only a run shows whether a user's own system has leaders
        shapes.append(f"isolate-leader{clients}")
    if keys.isdisjoint({"clients", "namesrvs"}):  # these place hosts relative to a target
        shapes += ["halves"] * (replicas >= 2) + ["ring", "bridge"] * (replicas >= 3)
    return tuple(f"partition:{shape}{comma}{options}" for shape in shapes)
