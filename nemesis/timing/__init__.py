"""When a fault strikes: the options ``when=`` and ``window=``."""
