"""A way in which a release of a system is known to lose acknowledged messages. The manual has the same tables."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class KnownLoss:
    """One loss that the lab has reproduced. Texts mark settings with backticks, as the manual does."""

    versions: tuple[str, ...]  # in which it was seen; "5.x" stands for all that begin with "5."
    what: str
    run: str  # the arguments of `lab run` that show it
    avoided_by: str = ""  # empty if nothing is known to avoid it
    source: str = ""

    def fits(self, version: str) -> bool:
        """Return whether the loss is known of this version."""
        return any(
            version.startswith(known.removesuffix("x")) if known.endswith(".x") else version == known
            for known in self.versions
        )
