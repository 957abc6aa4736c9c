"""The bytes by which a port of Kafka is recognized; no client library is needed for them."""

import struct
from typing import Final

API_VERSIONS: Final = struct.pack(">ihhih", 10, 18, 0, 1, -1)  # this request is answered before any login
TLS_ALERT: Final = b"\x15\x03"
