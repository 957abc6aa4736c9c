"""`make libraries`: runs example programs of client libraries in a failover, for the page of the measurements."""
