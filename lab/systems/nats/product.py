"""The product nats."""

from typing import Final

from lab.systems.files.product import FileProduct

PRODUCT: Final = FileProduct()
