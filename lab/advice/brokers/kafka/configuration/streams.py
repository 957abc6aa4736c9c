"""Reports the Kafka Streams settings that may affect message loss as unchecked, unless their values are known as safe.

The audit does not check the producers and internal topics of Kafka Streams.
"""

import re
from collections.abc import Mapping
from typing import Final

from lab.advice.config_parsing.file_reading import Entry, Reading
from lab.advice.config_parsing.ledger import Effect

_SAFE_VALUES: Final = {
    r"(?:producer\.)?acks": r"all|-1",
    r"replication\.?factor": r"-1|[3-9]",
    r"topic\.min\.insync\.replicas": r"[2-9]",
    r"topic\.unclean\.leader\.election\.enable": "false",
}


def name_weak_streams_settings(reading: Reading, entries: Mapping[str, Entry]) -> set[str]:
    """Name each deciding setting whose value is not known to be safe as not judged, and return their names."""
    weak = {
        name: entry
        for name, entry in entries.items()
        for key, safe in _SAFE_VALUES.items()
        if re.fullmatch(key, name) and not re.fullmatch(safe, entry.value.strip())
    }
    for entry in weak.values():
        reading.drop(entry.key, entry, "Kafka Streams is not judged, and this may decide a loss", Effect.DECIDING)
    return set(weak)
