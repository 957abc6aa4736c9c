"""`python shop.py` places orders as tasks, and `celery -A shop worker` bills them. Celery has its default settings,
unless SAFE=1."""

import itertools
import os
import time

from celery import Celery
from kombu.exceptions import OperationalError

app = Celery("shop")  # it reads CELERY_BROKER_URL
if os.environ.get("SAFE") == "1":
    app.conf.task_acks_late = True
    app.conf.broker_transport_options = {"confirm_publish": True}


@app.task(name="bill")
def bill(order):
    time.sleep(0.5)
    print(f"billed {order}")


if __name__ == "__main__":
    for number in itertools.count(1):
        try:
            bill.delay(f"order-{number}")
            print(f"placed order-{number}")
        except OperationalError as error:
            print(f"refused: {error}")
        time.sleep(0.2)
