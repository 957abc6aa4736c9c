"""Reads whether the clients that started in the middle of a run, without a cached route, could send their message."""

import numpy as np

from checkers.history.columns import OK, History, Mask
from checkers.results.summary import NewClient


def sends_of_new_clients(history: History) -> Mask:
    """Return a mask of the sends of the clients that started during the load. Each sends one message."""
    meta = history.meta
    # As in Jepsen, a thread's process number grows by the number of threads after each crash.
    thread_of_send = history.sends.process % max(1, meta.threads)
    return np.isin(thread_of_send, meta.late_threads)


def new_clients(history: History) -> list[NewClient]:
    """Return for each client that started during the load when it sent its one message, and with what outcome."""
    sends = history.sends
    clients = []
    for row in np.flatnonzero(sends_of_new_clients(history)).tolist():
        started_s = round(history.time_of(int(sends.invoked[row])) / 1e9, 3)
        error = int(sends.error[row])
        code = history.errors[error].rpartition(" ")[2] if error >= 0 else ""  # an error reads "PHASE CODE"
        clients.append(NewClient(started_s, has_sent=bool(sends.type[row] == OK), error=code))
    return clients
