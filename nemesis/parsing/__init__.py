"""Reads the parts of a fault's text, for `nemesis.catalogue` and for the kinds of faults."""
