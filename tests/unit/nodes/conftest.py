"""Fixtures for the tests of the nodes."""

import pytest

from nodes.log import EventLog


@pytest.fixture
def logged(monkeypatch):
    """Return a function that gives the fields of all events of a name that nodes have logged during the test."""
    write = EventLog._write
    events = []

    def recording_write(log, name, level, fields):
        events.append((name, fields))
        write(log, name, level, fields)

    monkeypatch.setattr(EventLog, "_write", recording_write)
    return lambda wanted: [fields for name, fields in events if name == wanted]
