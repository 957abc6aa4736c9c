"""What the lab's clients do (send, consume, append, read, final read), and how each result becomes ok, fail or info."""
