"""Books payments in a database and announces each in a transactional message, with RocketMQ's official Python client.

    python payment_service.py payments.db 100      # prints "paid 17-1" for each, and "100 orders paid" at the end

An order counts as paid once its half message is stored and its local transaction is committed. `commit()` only makes
the message visible sooner: if it fails or the service dies first, the broker asks back, and the database answers. So
the service keeps running after the last order. ROCKETMQ_ENDPOINTS leads to the proxies.
"""

import itertools
import os
import sqlite3
import sys
import threading
import time

from rocketmq import ClientConfiguration, Credentials, Message, Producer, TransactionChecker, TransactionResolution

TOPIC = "payments"
PAUSE_S = 0.02
FORGETS_EVERY = 10
"""For every tenth order `commit()` is left out, as by a process that dies just then."""


class Ledger(TransactionChecker):
    """The database. It has one row for each attempt to pay, which says for good whether that attempt counts."""

    def __init__(self, path: str) -> None:
        self._database = sqlite3.connect(path, check_same_thread=False)
        self._database.execute("CREATE TABLE IF NOT EXISTS payments (attempt TEXT PRIMARY KEY, paid INTEGER)")
        self._lock = threading.Lock()

    def decide(self, attempt: str, paid: bool) -> bool:
        """Record the outcome of an attempt unless it has one already, and return the outcome that stands."""
        with self._lock, self._database as database:
            database.execute("INSERT OR IGNORE INTO payments VALUES (?, ?)", (attempt, paid))
            return bool(database.execute("SELECT paid FROM payments WHERE attempt = ?", (attempt,)).fetchone()[0])

    def check(self, message: Message) -> TransactionResolution:
        """Answer the broker's question. An attempt that is not booked by now will never be."""
        attempt = message.body.decode()
        paid = self.decide(attempt, paid=False)
        say(f"asked about {attempt}: {'commit' if paid else 'roll back'}")
        return TransactionResolution.COMMIT if paid else TransactionResolution.ROLLBACK


def pay(producer: Producer, ledger: Ledger, attempt: str, *, forgets: bool) -> bool:
    """Make one attempt to pay an order, and return whether it is paid."""
    message = Message()
    message.topic = TOPIC
    message.keys = attempt
    message.body = attempt.encode()
    transaction = producer.begin_transaction()
    try:
        producer.send(message, transaction)
    except Exception as error:  # the half message may be stored all the same; the broker will ask, and roll it back
        say(f"not safe yet {attempt}: {error}")
        return False
    if not ledger.decide(attempt, paid=True):
        return False
    say(f"paid {attempt}")
    try:
        if not forgets:
            transaction.commit()
    except Exception as error:
        say(f"the broker will have to ask about {attempt}: {error}")
    return True


def say(line: str) -> None:
    """Print a line in one piece, since the client's thread prints, too."""
    os.write(1, f"{' '.join(line.split())}\n".encode())


def main(database: str, count: str) -> None:
    ledger = Ledger(database)
    producer = Producer(ClientConfiguration(os.environ["ROCKETMQ_ENDPOINTS"], Credentials()), [TOPIC], checker=ledger)
    producer.startup()
    for order in range(1, int(count) + 1):
        for number in itertools.count(1):
            time.sleep(PAUSE_S)
            if pay(producer, ledger, f"{order}-{number}", forgets=order % FORGETS_EVERY == 0):
                break
        if order % 25 == 0:
            say(f"{order} orders paid")
    threading.Event().wait()


if __name__ == "__main__":
    main(*sys.argv[1:]) if len(sys.argv) == 3 else sys.exit(__doc__)
