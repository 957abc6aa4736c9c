"""Watches the cluster from the start of the load to the end of the final read: status, settings, topics and alerts."""
