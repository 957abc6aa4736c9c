"""What the settings of Kafka mean for its logs: when messages are deleted, and whether a replica can be read."""

from lab.systems.files.api import Limit, Settings
from lab.systems.versions import version_numbers

RETENTION_S = {  # the seconds in one unit of each
    "topic.retention.ms": 0.001, "log.retention.ms": 0.001, "log.retention.minutes": 60, "log.retention.hours": 3600,
}  # fmt: skip
RETENTION_BYTES = ("topic.retention.bytes", "log.retention.bytes")
BATCH_OVERHEAD = 74  # the most bytes of a batch with one record, beside the record's value


def limits_of(settings: Settings) -> list[Limit]:
    """Return the retention that the plan has set; -1 means none. No run lasts for the default of seven days."""
    if "delete" not in settings.get("topic.cleanup.policy", settings.get("log.cleanup.policy", "delete")):
        return []
    limits = []
    for names in (RETENTION_S, RETENTION_BYTES):
        name = next((name for name in names if name in settings), "")
        if not settings.get(name, "").isdecimal():
            continue
        setting, amount = f"{name}={settings[name]}", int(settings[name])
        if name in RETENTION_S:
            limits.append(Limit(setting, age_s=amount * RETENTION_S[name]))
        else:
            limits.append(Limit(setting, size=amount, overhead=BATCH_OVERHEAD))
    return limits


def why_unreadable(settings: Settings) -> str:
    """Return why a replica's messages cannot be read without the client library; empty if they can."""
    if version_numbers(settings.version or "4.1") < (2, 4):
        return "before Kafka 2.4 a follower answers no consumer"
    for name, value in settings.items():
        if name.endswith(("compression.type", "compression.codec")) and value.lower() in ("snappy", "lz4"):
            return f"the lab cannot read a single replica with {name}={value}"
    return ""
