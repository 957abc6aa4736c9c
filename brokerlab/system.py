"""The public names for adding your own message broker: import them in the Python file that describes that broker.

Such a "system file" tells the lab how to start the broker and how to talk to it (docs/your-system.md).
"""

from lab.plan.aging_table import AgingSign
from lab.plan.settings.declared import ByVersion, Declarations, Deviation, Scope, Setting
from lab.systems.interface.programs import Entrance, Habit, ProgramGuide
from lab.systems.system_files.api import (
    Client,
    Consumer,
    Delivery,
    Extent,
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
    Repair,
    Role,
    Settings,
    Status,
    Stored,
    Words,
)
from lab.systems.system_files.shipped_classes import shipped_system

__all__ = [
    "AgingSign",
    "ByVersion",
    "Client",
    "Consumer",
    "Declarations",
    "Delivery",
    "Deviation",
    "Entrance",
    "Extent",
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
    "Repair",
    "Role",
    "Scope",
    "Setting",
    "Settings",
    "Status",
    "Stored",
    "Words",
    "shipped_system",
]
