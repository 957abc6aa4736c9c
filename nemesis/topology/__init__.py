"""An operator's changes of leaders, replicas, broker groups and topics."""
