"""The broker-neutral parts of reading users' configuration files and manifests, for `lab audit` and `lab assess`.

Each broker has a *reader*, which parses its own files into the settings of a test plan. An *entry* is one parsed
setting. A *dump* is the saved output of the admin commands that show a running cluster's settings. To *unwrap* a
manifest or a dump is to turn it into the files that a server itself reads.
"""
