"""Finds out why a message is missing: a fault lost it, or a retention limit or an operator's command removed it."""
