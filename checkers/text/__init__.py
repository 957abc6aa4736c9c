"""Turns values into text for screens and pages: numbers, lists, tables, and untrusted or secret strings."""
