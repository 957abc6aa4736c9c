"""A way in which a release of a system is known to lose acknowledged messages. The manual has the same tables."""

import re
from dataclasses import dataclass

from lab.systems.versions import version_numbers


@dataclass(frozen=True, slots=True)
class KnownLoss:
    """One loss that the lab has reproduced. Texts mark settings with backticks, as the manual does."""

    versions: tuple[str, ...]  # in which it was seen; "5.x" stands for all that begin with "5."
    what: str
    run: str  # the arguments of `lab run` that show it
    avoided_by: str = ""  # empty if nothing is known to avoid it
    source: str = ""
    is_default: bool = False  # the settings of `avoided_by` are the defaults of the system
    mode: str = ""  # the only mode of the system of which the loss and its remedy are known

    def fits(self, version: str) -> bool:
        """Return whether the loss is known of this version."""
        return any(
            version.startswith(known.removesuffix("x")) if known.endswith(".x") else version == known
            for known in self.versions
        )

    def fits_mode(self, mode: str) -> bool:
        """Return whether the entry is about a cluster in this mode, which is empty if it is not known."""
        return not mode or self.mode in ("", mode)

    @property
    def sound_version(self) -> str:
        """The version that avoids the loss; empty if the remedy is none or another."""
        return "".join(re.findall(r"`--version (.+?)`", self.avoided_by))

    def may_fit(self, version: str) -> bool:
        """Return whether the loss is known of the same major version, and not known to end before this version or to
        begin after it."""
        tested, sound = version_numbers(version), version_numbers(self.sound_version)
        seen = [numbers for numbers in map(version_numbers, self.versions) if numbers[:1] == tested[:1]]
        return any(not (numbers < sound <= tested or tested <= sound < numbers) for numbers in seen)
