"""`lab audit --prove` and `--save`: rebuilds an audited cluster of RocketMQ in the lab, and lets each part of it fail.

`request` carries out both options. `failure_domains` lists what can fail and makes the plans, `costs` reads from a run
what the failure cost, and `advice` says what would have helped.
"""
