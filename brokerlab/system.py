"""The names that a system file needs to describe a user's own message system (docs/your-system.md)."""

from lab.systems.files.api import (
    Client,
    Consumer,
    Delivery,
    Limit,
    MessageSystem,
    NeverComplete,
    Node,
    NoSuchTopic,
    NotStored,
    Program,
    Promise,
    Remedy,
    Role,
    Settings,
    Status,
    Stored,
    Words,
)
from lab.systems.programs import Habit, ProgramGuide

__all__ = [
    "Client", "Consumer", "Delivery", "Habit", "Limit", "MessageSystem", "NeverComplete", "NoSuchTopic", "Node",
    "NotStored", "Program", "ProgramGuide", "Promise", "Remedy", "Role", "Settings", "Status", "Stored", "Words",
]  # fmt: skip
