"""The events that an audit forecasts and an assessment tries. `catalogue` defines each as one value, from `faults`,
`promises` and `evidence`. `forecasts` and `claimed_advice` derive what follows from the claims of a `user_topic`.

An event reads a cluster's claims and its topology, and never asks which system it is.
"""

from lab.events.catalogue import CATALOGUE, EVENTS, events_of
from lab.events.event import Event, Operator, Victim
from lab.events.faults import Step
from lab.events.target import NotApplicableError, OnlyIfNamedError, Target

__all__ = [
    "CATALOGUE",
    "EVENTS",
    "Event",
    "NotApplicableError",
    "OnlyIfNamedError",
    "Operator",
    "Step",
    "Target",
    "Victim",
    "events_of",
]
