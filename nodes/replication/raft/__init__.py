"""The Raft algorithm over a log of bytes, without I/O: it takes events, and returns what its caller has to do.

These modules call the algorithm the "core", and that caller, which does the I/O, the "driver".

`core.Raft` is the entry point. Nothing in this package does I/O, reads a clock or draws from a global generator; an
import-linter contract holds that.
"""
