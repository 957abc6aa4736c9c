"""For `lab try`: tells a user's application how to reach Valkey, in environment variables, and how to use it."""

from collections.abc import Mapping, Sequence
from typing import Final
from urllib.parse import quote

from lab.systems.interface.programs import Entrance, ProgramGuide

SEND: Final = (
    r"(?i)\r\n(?:XADD|[LR]PUSH|H?M?SET\w*|[SZ]ADD|[HZ]?(?:IN|DE)CR\w*)\r\n"
    r"\$\d+\r\n(?!unacked|_kombu|celery-task-meta|rq:)"
)
"""The commands that store data, unless their key is one in which Celery or RQ keeps track of its jobs."""
EARLY: Final = "read a stream from the id 0, and not from $"
ENTRANCES: Final = (Entrance(6379, only_leader=True), Entrance(26379, "sentinel"))
LATE_FROM_LIST: Final = "take jobs with BLMOVE, call LREM after the handling, and return the jobs of dead workers"
LATE_FROM_STREAM: Final = (
    "read with XREADGROUP, call XACK after the handling, and claim pending entries with XAUTOCLAIM"
)
LATE: Final = f"from a list, {LATE_FROM_LIST}; from a stream, {LATE_FROM_STREAM}"


def guide(
    master: str, login: Mapping[str, str], sentinels: Sequence[str], master_name: str, changed_settings: dict[str, str]
) -> ProgramGuide:
    """Return the guide to a cluster whose first master has this address. ``login`` has the arguments of redis.Redis."""
    user = login.get("username", "")
    password = login.get("password", "")
    secret = f"{quote(user, safe='')}:{quote(password, safe='')}@" if password else ""
    host, _, port = master.rpartition(":")
    environment = dict.fromkeys(("REDIS_URL", "CELERY_BROKER_URL"), f"redis://{secret}{master}")
    for name, value in {"HOST": host, "PORT": port, "USERNAME": user, "PASSWORD": password}.items():
        environment |= {f"REDIS_{name}": value, f"SPRING_DATA_REDIS_{name}": value}
    if sentinels:
        environment |= dict.fromkeys(("SENTINELS", "SPRING_DATA_REDIS_SENTINEL_NODES"), ",".join(sentinels))
        environment |= dict.fromkeys(("SENTINEL_MASTER", "SPRING_DATA_REDIS_SENTINEL_MASTER"), master_name)
    waits_for = "the answer to each write, and calls WAIT for the replicas as the lab's client does"
    return ProgramGuide(
        environment,
        waits_for,
        LATE,
        ("wait", "noack", "maxlen"),
        changed_settings,
        EARLY,
        send_pattern=SEND,
        entrances=ENTRANCES,
    )
