"""What the pipeline promises: every payment is booked exactly once, even if requests arrive late.

pytest                      # green: a producer whose requests may have timed out is replaced
KEEP_PRODUCER=1 pytest      # red in most runs: a late commit ends a later transaction
"""

import sys
import time
from collections import Counter
from pathlib import Path

PIPELINE = Path(__file__).resolve().parents[1] / "ledger_pipeline.py"
COUNT = 36  # payments in each partition, which takes the pipeline 18 s without a fault


def test_every_payment_is_booked_once_although_commits_arrive_late(brokerlab):
    with brokerlab.cluster(system="kafka", replicas=1, topics=["payments", "ledger"], partitions=16) as cluster:
        shop = cluster.spawn(sys.executable, PIPELINE, "pay", COUNT, acknowledged=r"^paid (\S+)")
        assert shop.wait(timeout=120) == 0
        pipeline = cluster.spawn(sys.executable, PIPELINE, "book", COUNT)
        for _ in range(2):
            for _ in range(40):  # until the pipeline works steadily
                pipeline.wait_for("booked", timeout=120, new=True)
            with cluster.fault("hold:clients"):
                time.sleep(7)  # several of the client's timeouts
        assert pipeline.wait(timeout=300) == 0
        bookings = Counter(message.body.decode() for message in cluster.messages("ledger"))
        assert [payment for payment in shop.acknowledged if bookings[payment] != 1] == []
