"""Lists the failures that happen to real clusters and that `lab assess` does not test."""

from typing import Final

TITLE: Final = "What no event tries"
UNTRIED: Final = (
    "A node returns with a new address or host name.",
    "A power cut leaves a damaged file, such as one that ends in zeros, and the server does not start with it.",
    "A disk hangs, returns errors or corrupts data, or is slow for so long that the page cache fills up.",
    "Memory runs out, or a clock jumps.",
    "A link fails in one direction only, or fails again while the cluster recovers.",
    "A node recovers much more data than a short run writes.",
    "Your own producers and consumers differ from the lab's, and are tried only with `--producer` or `lab try`.",
)
