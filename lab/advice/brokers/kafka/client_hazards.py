"""Finds for `lab audit` the settings of Kafka's clients that cause duplicates, or leave a consumer little time."""

import math
from collections.abc import Iterator
from typing import Final

from checkers.declarations.loss_bounds import Hazard, HazardKind
from checkers.declarations.remedy import Remedy
from lab.advice.config_parsing.client_hazards import library_hazards
from lab.plan.settings.resolved import Resolved, whole_number
from lab.systems.kafka.settings import POLL_RECORDS, USUAL_RECORDS

POLL_INTERVAL = "client.max.poll.interval.ms"
USUAL_INTERVAL_MS = 300_000
LEAST_HANDLING_S: Final = 0.25  # for one record; the defaults leave 0.6 s


def client_hazards(values: Resolved) -> Iterator[Hazard]:
    """Yield the hazards of the producer and the consumer. With acks=0 no failure is seen, so nothing is sent again."""
    yield from library_hazards(values)
    if not any(values.has(*pair) for pair in (("enable.idempotence", "true"), ("retries", "0"), ("acks", "0"))):
        remedy = Remedy(values.lacking({"enable.idempotence": "true", "acks": "all"}))
        yield Hazard(HazardKind.DUPLICATES, "enable.idempotence", remedy)
    interval_ms = whole_number(values, POLL_INTERVAL, USUAL_INTERVAL_MS)
    records = whole_number(values, POLL_RECORDS) or USUAL_RECORDS
    if (seconds := interval_ms / 1000 / records) < LEAST_HANDLING_S:
        usual = {POLL_INTERVAL: USUAL_INTERVAL_MS} if interval_ms < USUAL_INTERVAL_MS else {}
        most = math.floor(max(interval_ms, USUAL_INTERVAL_MS) * USUAL_RECORDS / USUAL_INTERVAL_MS)
        usual |= {POLL_RECORDS: most} if records > most else {}
        remedy = Remedy({key: str(value) for key, value in usual.items()})
        yield Hazard(HazardKind.HANDLING_TIME, next(iter(usual)), remedy, seconds)
