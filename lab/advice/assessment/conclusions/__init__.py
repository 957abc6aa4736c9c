"""Draws the conclusions of `lab assess` from its measurements, as data. `rendering` only puts them into words."""
