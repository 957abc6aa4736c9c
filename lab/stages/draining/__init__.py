"""The third phase of a run, the "drain": all faults are healed, and every message is read back (the final read).

Its steps have the codes D1 to D10, which `DrainRule` describes.
"""
