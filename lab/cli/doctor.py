"""Lists the lab's features for `lab doctor`, each with the kernel features, tools and privileges that it needs."""

from dataclasses import dataclass

from lab.errors import ExitCode
from lab.hosts.privileges.abilities import IN_HOSTS, OF_NEEDS, REQUIRED, missing
from nemesis.effects import Need
lazy from lab.hosts.privileges import abilities


@dataclass(frozen=True, slots=True)
class Feature:
    """A feature as users name it, and the abilities of the machine that it needs."""

    name: str
    purpose: str
    abilities: tuple[str, ...]
    is_optional: bool = False
    """Whether the feature also works without these abilities, only slower or less exactly."""


def features() -> list[tuple[Feature, str]]:
    """Return all features. Each comes with the reason why this machine lacks it and a remedy, or an empty text.

    The abilities are tried out, which takes about a second.
    """
    disks = ("private-mounts", "loop-ext4")
    all_features = (
        Feature("lab run, up, try; pytest", "clusters whose nodes are killed, paused and cut off", REQUIRED),
        Feature("hosts as machines", "lab up, try; pytest: own processes, ~/store and ~/logs", ("machines",)),
        Feature("compose files", "their images run as containers, with crun", ("containers", "libnftables")),
        Feature("fault line; --latency", "slow, lossy and narrow links between hosts", ("libnftables", "line")),
        Feature("fault power", "hosts that lose what was not synced", disks),
        Feature("fault disk", "disks that fail, are full or hang", (*disks, OF_NEEDS[Need.FAILING_DISK])),
        Feature("fault clock", "wall clocks that are wrong", (OF_NEEDS[Need.OWN_CLOCK],)),
        Feature("fault starve", "nodes short of CPU time or memory", (OF_NEEDS[Need.RESOURCE_LIMITS],)),
        Feature("when=file:", "kills and power cuts at a file operation", (OF_NEEDS[Need.WATCHED_FILES],)),
        Feature('disk = "xfs"', "nodes that store on XFS", ("private-mounts", "loop-xfs")),
        Feature("cluster.lever=iptables", "cuts by the rule that an operator would type", ("iptables",)),
        Feature("Java", "runs RocketMQ and Kafka; the lab fetches one if needed", ("java",), is_optional=True),
        Feature(
            "compiled nodes", "the built-in brokers and clients at full speed", ("compiled-nodes",), is_optional=True
        ),
        Feature("syncs by the kernel", "the built-in brokers' disks at full speed", ("kernel-sync",), is_optional=True),
        Feature("quick reconnection", "TCP goes on within a second of a cut's end", ("fast-heal",), is_optional=True),
        Feature("exact delays", "fault line and --latency, under load", ("realtime",), is_optional=True),
        Feature("cgroups", "all processes of a node are paused and killed at once", ("cgroup2",), is_optional=True),
        Feature("lack of memory", "the lab outlives a node that the kernel kills", ("single-kills",), is_optional=True),
    )
    return [(feature, _lacking(feature)) for feature in all_features]


def _lacking(feature: Feature) -> str:
    """Return what the machine lacks for the feature. Without hosts, trials in them fail for that reason alone."""
    if feature.abilities != REQUIRED and IN_HOSTS.intersection(feature.abilities) and missing("netns", "hosts"):
        return "not tried, since no cluster can run; see the first line"
    return missing(*feature.abilities) or ""


def doctor_text() -> tuple[ExitCode, str]:
    """Carry out `lab doctor`: list the features of the lab, with what this machine lacks for them."""
    lines = []
    for feature, lacking in features():
        mark = "✓" if not lacking else "–" if feature.is_optional else "✗"
        lines.append(f"  {mark} {feature.name:<25} {feature.purpose}")
        if lacking:
            lines.append(f"      {lacking}")
    if abilities.missing(*REQUIRED):
        return ExitCode.SETUP_FAILED, "\n".join(["This machine cannot run clusters:", "", *lines])
    return ExitCode.VALID, "\n".join(["This machine can run clusters:", "", *lines])
