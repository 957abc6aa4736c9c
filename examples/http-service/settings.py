"""What the API and the worker share. SHOP_SAFE=1 corrects the mistakes of both."""

import logging
import os

BROKERS = "localhost:9092"
TOPIC = "orders"
IS_SAFE = os.environ.get("SHOP_SAFE") == "1"

logging.basicConfig(level=logging.INFO)
