"""Judges a user's own producers and consumers, as `lab try` runs them under faults, by what the history says they did.

A *key* is the id by which a program's output names a message, such as an order number. A producer prints a key when it
is *acknowledged*, and a consumer when it has *handled* it. A *flow* is one topic with the programs that use it. No
module here reads a clock or asks a cluster.

`observations` defines the events, and `recording` collects them. `keys` and `stored_keys` compare what was printed with
what a topic has. `standstill`, `handling`, `pending`, `risks` and `stops` each decide one question, and `judge` puts
their answers into a `result`. The lab calls the same functions to know what it must still wait for, and `key_marks`
names the single keys for a page.
"""
