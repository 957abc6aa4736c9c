"""Collects the evidence that is compared with a broker's known defects, and finds the failures that none explains.

A *trace* (`LossTrace`) is the evidence of one incident: its nodes, times, faults and log lines. Each broker's driver
matches traces against the known bugs of its releases.

A user may accept a known defect, but a run counts as accepted only if defects explain each outage and each violation. A
check's result lists 32 anomalies of a type, so a check with more runs again for this comparison, with up to 20,000.
Beyond that it stays unexplained.
"""
