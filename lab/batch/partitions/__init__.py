"""`lab run partitions`: tests each network partition (*cut*) on each cluster, and tabulates the results."""
