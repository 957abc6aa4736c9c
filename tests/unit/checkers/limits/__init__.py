"""Single rules of the checks and their facts, on both sides of each limit."""
