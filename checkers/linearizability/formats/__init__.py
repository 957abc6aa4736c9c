"""Reads histories of any harness as operations: JSON lines, Jepsen's EDN, Porcupine's logs, and the lab's own."""
