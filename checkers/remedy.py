"""What to change against a loss. Claims, explanations, known losses and the advice of an assessment share it."""

from __future__ import annotations

from collections.abc import ItemsView, Iterable, Iterator, KeysView, Mapping, ValuesView
from typing import Final

import msgspec

VERSION_OPTION: Final = "--version"
CLIENT_OPTION: Final = "--client"


class Remedy(msgspec.Struct, frozen=True, omit_defaults=True):
    """Settings, a version of the servers and a client library that together avoid a loss. It is false if it has none of
    them, which means that no remedy is known."""

    settings: dict[str, str] = msgspec.field(default_factory=dict)
    """By the names under which --set takes them."""
    because: str = ""
    """Ends a sentence, and says why the loss is possible now. Without it, the sentence names the run's values of the
    settings."""
    copies: int | None = None
    """How many replicas have an acknowledged message without the remedy, if these are fewer than its group's."""
    version: str = ""
    """As --version takes it."""
    client: str = ""
    """As --client takes it."""

    def __bool__(self) -> bool:
        return bool(self.settings or self.version or self.client)

    def phrases(self) -> list[str]:
        """Return its parts for a sentence, with settings as code."""
        parts = [f"`{key}={value}`" for key, value in self.settings.items()]
        parts += [f"version {self.version}"] if self.version else []
        parts += [f"the {self.client.capitalize()} client"] if self.client else []
        return parts

    def arguments(self) -> list[str]:
        """Return the arguments with which `lab run` applies the remedy."""
        settings = [("--set", f"{key}={value}") for key, value in self.settings.items()]
        return [word for pair in (*settings, *self.options().items()) for word in pair]

    def options(self) -> dict[str, str]:
        """Return the options of `lab run` that choose its version and its client, with their values."""
        options = {VERSION_OPTION: self.version, CLIENT_OPTION: self.client}
        return {option: value for option, value in options.items() if value}

    def to_table(self) -> dict[str, str]:
        """Return the flat form of histories and JSON, which has the options among the settings."""
        return self.settings | self.options()

    @classmethod
    def from_table(cls, table: Mapping[str, object]) -> Remedy:
        """Read the flat form, which system files use, too."""
        settings = {key: str(value) for key, value in table.items()}
        version, client = settings.pop(VERSION_OPTION, ""), settings.pop(CLIENT_OPTION, "")
        return cls(settings, version=version, client=client)

    # In release 0.3.0 four remedies of `Claims` are tables in the flat form, and users' checks may read them so.

    def __getitem__(self, key: str) -> str:
        return self.to_table()[key]

    def __iter__(self) -> Iterator[str]:
        return iter(self.to_table())

    def __len__(self) -> int:
        return len(self.to_table())

    def get(self, key: str, default: str | None = None) -> str | None:
        """Return a value of the flat form."""
        return self.to_table().get(key, default)

    def keys(self) -> KeysView[str]:
        """Return the keys of the flat form."""
        return self.to_table().keys()

    def values(self) -> ValuesView[str]:
        """Return the values of the flat form."""
        return self.to_table().values()

    def items(self) -> ItemsView[str, str]:
        """Return the items of the flat form."""
        return self.to_table().items()


def combined(remedies: Iterable[Remedy]) -> Remedy:
    """Return the changes of all these remedies. Where they disagree, the last one decides."""
    settings: dict[str, str] = {}
    version = client = ""
    for remedy in remedies:
        settings |= remedy.settings
        version, client = remedy.version or version, remedy.client or client
    return Remedy(settings, version=version, client=client)
