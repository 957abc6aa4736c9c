"""Valkey with Sentinel as a product."""

from typing import Final

from lab.systems.files.product import ShippedProduct

PRODUCT: Final = ShippedProduct("valkey")
