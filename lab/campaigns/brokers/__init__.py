"""`make brokers`: assesses each shipped broker with its defaults, and writes one page that compares them."""
