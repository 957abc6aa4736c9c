"""Parses the parts of a fault's text, such as ``partition:halves,clients=split``, for `nemesis.catalogue`."""
