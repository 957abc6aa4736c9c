"""The names that a system file needs to describe a user's own message system (docs/your-system.md)."""

from lab.plans.aging_table import AgingSign
from lab.settings.declared import ByVersion, Declarations, Deviation, Scope, Setting
from lab.systems.files.api import (
    Client,
    Consumer,
    Delivery,
    Limit,
    MessageSystem,
    Mode,
    NeverComplete,
    Node,
    NoSuchTopic,
    NotStored,
    Pending,
    Program,
    Promise,
    Remedy,
    Role,
    Settings,
    Status,
    Stored,
    Words,
)
from lab.systems.files.shipped_classes import shipped_system
from lab.systems.interface.programs import Habit, ProgramGuide

__all__ = [
    "AgingSign",
    "ByVersion",
    "Client",
    "Consumer",
    "Declarations",
    "Delivery",
    "Deviation",
    "Habit",
    "Limit",
    "MessageSystem",
    "Mode",
    "NeverComplete",
    "NoSuchTopic",
    "Node",
    "NotStored",
    "Pending",
    "Program",
    "ProgramGuide",
    "Promise",
    "Remedy",
    "Role",
    "Scope",
    "Setting",
    "Settings",
    "Status",
    "Stored",
    "Words",
    "shipped_system",
]
