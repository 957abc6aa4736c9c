"""Reads and checks test plans: the TOML files that give the cluster, the load and the faults of one `lab run`.

`plan` has their types, and `planfile` reads them with `toml_reader`. In this package, "tables" are the parsed TOML of a
plan, and a "source" is those tables with the line of each key. A "system" is the broker under test, such as Kafka. A
module that is marked "Pure" does no I/O.

`settings` works out the values of a broker's settings, and `schedules` the times of operations and faults.
`workload_catalogue` declares what each workload needs. A history records these needs, so no check compares a name.
"""
