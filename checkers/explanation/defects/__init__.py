"""Collects the evidence that is compared with a broker's known defects, and finds what they leave unexplained.

A run counts as accepted only if defects explain each outage and each violation. A record lists 32 findings of a type,
so a check with more runs again for this comparison, with up to 20,000. Beyond that it stays unexplained.
"""
