"""Reads a user's broker configuration and says what it risks: `lab audit`, `lab assess`, and the patches they propose.

The audit only reads files. The assessment also starts a copy of the cluster and injects failures. `lab run` needs
neither. `advisors` finds what is known for that about each broker, in its folder of `brokers`.

* `discovery`: finds the clusters in the files that a user names, with `config_parsing` and `formats`
* `audit`: checks them without a run; `findings`: the types of what it reports
* `assessment`: tries the failure scenarios of `events` on a copy; `patches`: writes the advice as a patch
"""
