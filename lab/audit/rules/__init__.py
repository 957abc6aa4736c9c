"""The rules of all systems. Each is a `Rule` that checks a `Case`; the catalogue finds those of every module here."""
