"""The template of a broker adapter (system file) that `lab new --system` writes, with a tiny broker of its own."""
