"""The values and protocols in which a system describes itself to the lab. `contract` is that of a running cluster."""
