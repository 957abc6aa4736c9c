"""Times a fault: at an event (``when=``), after blocked replication (``window=``), or at an application's write."""
