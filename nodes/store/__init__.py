"""A broker's message store on disk: commit log, consume queues, key index, crash recovery and retention."""
