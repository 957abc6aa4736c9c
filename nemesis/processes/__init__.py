"""Faults that end or suspend a node: kill, destroy, pause and power cuts."""
