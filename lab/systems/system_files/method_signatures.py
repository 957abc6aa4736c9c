"""Lists the methods and argument names that a broker's Python adapter (system file) and its clients implement."""

from typing import Final

METHODS: Final = {
    "promise": ("settings", "node_count"),
    "program": ("node",),
    "create": ("node", "topic"),
    "status": ("node", "topic"),
    "client": ("nodes",),
}
OPTIONAL_METHODS: Final = {
    "replica": ("node", "topic"),
    "hand_over": ("leader", "node", "topic"),
    "add_member": ("leader", "node", "topic"),
    "remove_member": ("leader", "node", "topic"),
    "promote": ("node", "topic"),
    "leads": ("node",),
    "coordinates": ("node", "topic", "group"),
    "begin_checkpoint": ("node",),
    "aging_signs": ("settings",),
    "client_departures": ("settings", "timeout_s"),
    "load_features": ("settings",),
    "version": ("node",),
    "read_settings": ("node", "topic"),
    "delete_topics": ("node",),
    "step_down": ("node", "topic"),
    "why_unsupported": ("version", "next_version"),
    "features": ("node",),
    "finalize": ("node",),
    "topic_changes": ("settings",),
    "alter_topic": ("node", "topic", "change", "value"),
    "topic_value": ("node", "topic", "change"),
    "topics": ("node",),
    "pending": ("nodes", "topic"),
    "end_sessions": ("nodes", "topic"),
    "guide": ("nodes",),
    "habits": ("settings", "sent", "received"),
    "consumer": ("nodes", "topic", "group", "name"),
    "filtered_consumer": ("nodes", "topic", "group", "name", "labels"),
    "rebind": ("nodes", "topic", "labels"),
    "transactor": ("nodes", "name", "timeout_s"),
    "in_mode": ("mode",),
}
CLIENT_METHODS: Final = {
    "send": ("topic", "body", "timeout_s"),
    "ends": ("topic",),
    "read": ("topic", "position", "limit"),
    "close": (),
}
OPTIONAL_CLIENT_METHODS: Final = {
    "stored": ("topic",),
    "extent": ("topic",),
    "send_labelled": ("topic", "body", "timeout_s", "label"),
    "send_batch": ("topic", "bodies", "timeout_s"),
    "publish": ("topic", "body", "keys", "timeout_s"),
}
CONSUMER_METHODS: Final = {"receive": ("timeout_s",), "acknowledge": ("delivery",), "close": ()}
REJECTING_METHODS: Final = {"reject": ("delivery",)}
TRANSACTOR_METHODS: Final = {"begin": (), "send": ("topic", "body"), "commit": (), "abort": (), "close": ()}
PIPELINE_METHODS: Final = {"consumed": ("topic", "position"), "progress": ("topic",)}
PARTITION_METHODS: Final = ("replica", "send", "ends", "read", "extent", "send_labelled", "send_batch")
"""The methods that take the number of a partition as their last argument, in a system that has several."""
