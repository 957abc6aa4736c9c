"""Parsers for the formats that only `lab audit` and `lab assess` read: manifests, build files and command output."""
