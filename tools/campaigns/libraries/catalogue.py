"""Reads the client libraries that `make libraries` tests from examples/libraries/measured.toml.

The examples are not installed with the package, so this needs a clone.
"""

import tomllib
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Final, Literal

import msgspec

from lab.errors import SetupError

EXAMPLES: Final = Path(__file__).resolve().parents[3] / "examples"
CATALOGUE: Final = EXAMPLES / "libraries" / "measured.toml"


class Setting(StrEnum):
    """The options with which a library runs."""

    DEFAULTS = "defaults"
    SAFE = "safe"


class Defaults(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What a library does without options; None where that depends on the program's calls."""

    sends: Literal["unconfirmed", "leader", "replicas", "status-ignored"] | None = None
    starts: Literal["oldest", "newest"] | None = None
    acknowledges: Literal["early"] | None = None


class Library(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """An example program, which prints `placed KEY` and `billed KEY`."""

    name: str
    version: str
    version_of: str = ""  # the product that has this version, if the library's follows from it
    folder: str  # below examples/
    plan: str  # the name of a file in examples/libraries/plans
    build: tuple[str, ...]  # commands, like the next two in a copy of the folder
    place: str
    bill: str = ""  # without it, the program of `place` also bills
    sharing: Literal["plan", "setting", "library"] = "plan"  # what the programs on its cluster must have in common
    topic: str = "orders"  # empty for a queue of its own, whose name it gets in the variable QUEUE
    creates_topic: bool = False
    is_readable: bool = True  # the lab finds all messages in the topic afterwards, even those that were handled
    key: str = ""  # a pattern for its keys, if they do not begin with the variable SHOP
    work_ms: int = 1
    redelivery_s: float = 5.0  # how long a message may take to come again, after later ones have come
    safe: dict[str, str] = msgspec.field(default_factory=lambda: {"SAFE": "1"})  # variables
    defaults: Defaults
    safe_options: str  # what those variables switch on, in Markdown
    remark: str = ""

    @property
    def plan_file(self) -> Path:
        """The cluster and its faults."""
        return CATALOGUE.with_name("plans") / f"{self.plan}.toml"


@dataclass(frozen=True, slots=True)
class Case:
    """A library with one setting: a row of the page."""

    library: Library
    setting: Setting

    @property
    def name(self) -> str:
        """Begins its keys and ends the name of its consumer group, so that programs can share a topic."""
        return f"{self.library.name.replace('.', '-')}-{self.setting}"

    @property
    def topic(self) -> str:
        """The topic or queue of its programs."""
        return self.library.topic or self.name

    @property
    def cluster(self) -> tuple[str, str]:
        """The same for all cases that can share a cluster."""
        shared = {"plan": "", "setting": self.setting, "library": self.library.name}
        return self.library.plan, shared[self.library.sharing]

    @property
    def variables(self) -> dict[str, str]:
        """Those of its programs. They also override a SAFE in the caller's environment."""
        common = {"SHOP": self.name, "QUEUE": self.topic, "WORK_MS": str(self.library.work_ms), "SAFE": "0"}
        return common | self.library.safe if self.setting is Setting.SAFE else common

    def pattern(self, word: str) -> str:
        """Return the pattern for the lines with this word and one of its own keys."""
        key = self.library.key or rf"{self.name}-\d+-\d+"
        return f"{word} ({key})"


def read_libraries(path: Path = CATALOGUE) -> list[Library]:
    """Return the libraries in the order of the page. Raises SetupError."""
    try:
        tables = tomllib.loads(path.read_text(encoding="utf-8"))
        return [msgspec.convert({"name": name, **table}, Library) for name, table in tables.items()]
    except (OSError, tomllib.TOMLDecodeError, msgspec.ValidationError) as error:
        raise SetupError(f"cannot read {path}, which is in a clone of brokerlab: {error}") from None
