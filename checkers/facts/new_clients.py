"""What became of the clients that started during the load, without a cached route."""

from __future__ import annotations

import numpy as np

from checkers.history.columns import OK, History, Mask
from checkers.summary import NewClient


def sends_of_new_clients(history: History) -> Mask:
    """Mark the sends of these clients. Each sends one message."""
    meta = history.meta
    return np.isin(history.sends.process % max(1, meta.threads), meta.late_threads)


def new_clients(history: History) -> list[NewClient]:
    """Return the outcome of each such client's send, in the order of time."""
    sends = history.sends
    clients = []
    for row in np.flatnonzero(sends_of_new_clients(history)).tolist():
        started_s = round(history.time_of(int(sends.invoked[row])) / 1e9, 3)
        error = int(sends.error[row])
        code = history.errors[error].rpartition(" ")[2] if error >= 0 else ""  # the phase precedes the code
        clients.append(NewClient(started_s, has_sent=bool(sends.type[row] == OK), error=code))
    return clients
