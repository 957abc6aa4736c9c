"""Constants: the limits of brokerlab's own RocketMQ-compatible servers and clients.

When one is exceeded, the peer gets an error or the log a reason; nothing is lost silently.
"""

__all__ = [
    "CONNECTIONS_MAX",
    "CONNECT_TIMEOUT_S",
    "FRAME_MAX",
    "GROUP_NAME_MAX",
    "IDLE_TIMEOUT_S",
    "KV_VALUE_MAX",
    "MESSAGE_MAX",
    "OUTSTANDING_MAX",
    "PARKED_PULLS_MAX",
    "PROPERTIES_MAX",
    "ROUTE_TOPICS_MAX",
    "TOPIC_NAME_MAX",
    "UNFINISHED_MAX",
    "UNFINISHED_TIMEOUT_S",
    "UNREAD_MAX",
    "WRITE_BUFFER_MAX",
]

FRAME_MAX = 16 * 1024 * 1024
"""Bytes of one remoting frame, length word included (RocketMQ com.rocketmq.remoting.frameMaxLength)."""

WRITE_BUFFER_MAX = 64 * 1024 * 1024
"""Bytes that may wait for a peer that reads too slowly before its connection is closed: four frames of maximum size."""

UNREAD_MAX = 512 * 1024 * 1024
"""Bytes that may wait for all peers of one server together; beyond it, the connection with the most waiting bytes is
closed."""

UNFINISHED_MAX = 256 * 1024 * 1024
"""Bytes of memory for incompletely received requests of all connections of one server together; beyond it, the oldest
of these requests is refused."""

UNFINISHED_TIMEOUT_S = 300.0
"""How long one request may take from its first byte to its last; then its connection is closed. A frame of maximum size
arrives in time over a link of 56 kB/s."""

OUTSTANDING_MAX = 65_535
"""Requests sent by this program without an answer on one connection (RocketMQ clientAsyncSemaphoreValue)."""

CONNECTIONS_MAX = 10_000
"""Connections one server accepts at a time; a further one is closed at once with a logged reason."""

IDLE_TIMEOUT_S = 120.0
"""A connection without traffic in either direction is closed after this (RocketMQ serverChannelMaxIdleTimeSeconds)."""

CONNECT_TIMEOUT_S = 3.0
"""How long a client waits for a TCP connection (RocketMQ connectTimeoutMillis)."""

MESSAGE_MAX = 4 * 1024 * 1024
"""Default bytes of one message body (RocketMQ maxMessageSize)."""

PROPERTIES_MAX = 32_767
"""Bytes of a message's properties text: its length is stored as a signed 16-bit number."""

TOPIC_NAME_MAX = 127
"""Characters of a topic name: its length is stored as a signed byte."""

GROUP_NAME_MAX = 255
"""Characters of a producer or consumer group name (RocketMQ 4.9)."""

PARKED_PULLS_MAX = 20_000
"""Pull requests that one broker keeps waiting for new messages (long polling); further ones are answered at once."""

ROUTE_TOPICS_MAX = 100_000
"""Topics in the routing table of one name server; a registration that would exceed this is refused."""

KV_VALUE_MAX = 1024 * 1024
"""Bytes of one value in the name server's key-value configuration."""
