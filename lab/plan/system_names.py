"""The only list of the brokers that brokerlab ships drivers for, and the functions that interpret a value of --system.

`lab.systems.registry` finds their drivers.

It lies here because reading a plan needs the names. Help texts show them too, so it imports nothing of the lab.
"""

import re
from collections.abc import Mapping
from pathlib import PurePath
from typing import Final, NamedTuple


class Entry(NamedTuple):
    """What is known of a system before any of its code is imported."""

    module: str  # below lab.systems; it has an instance DRIVER
    has_system_file: bool = True  # as lab/systems/NAME/system.py
    remark: str = ""  # for help texts, if the name alone does not say what it is
    default_release: str = ""
    """What every command takes if no release is named: the newest that builds and runs with the Go, Java and Erlang
    that the lab can fetch."""
    tested: tuple[str, ...] = ()
    """The releases that the lab has run, the oldest first. Advice names no other."""


OWN_NODES: Final = "python"
ENTRIES: Final[Mapping[str, Entry]] = {
    OWN_NODES: Entry("rocketmq.built_in.own_driver", has_system_file=False, remark="the built-in brokers"),
    "nats": Entry(
        "nats.driver",
        default_release="2.15.3",  # 2.15.4 needs Go 1.27
        tested=(
            *("2.9.25", "2.10.17", "2.10.18", "2.10.19", "2.10.22", "2.10.23"),
            *("2.12.1", "2.14.10", "2.15.0", "2.15.3", "2.15.4"),
        ),
    ),
    "valkey": Entry("valkey.driver", default_release="9.1.0", tested=("9.0.3", "9.1.0")),
    "kafka": Entry("kafka.driver", default_release="4.4.0", tested=("3.7.0", "3.9.1", "4.1.0", "4.4.0")),
    "rocketmq": Entry(
        "rocketmq.apache.driver",
        has_system_file=False,
        remark="a release of Apache RocketMQ",
        default_release="5.5.1",
        tested=("4.9.3", "4.9.7", "5.1.4", "5.2.0", "5.3.3", "5.4.0", "5.5.0", "5.5.1"),
    ),
    "rabbitmq": Entry(
        "rabbitmq.driver", default_release="4.2.5", tested=("3.10.5", "3.10.8", "3.12.13", "3.13.7", "4.2.5")
    ),
}
"""The systems by the name that plans give them. A port of a compose file is offered to their drivers in this order."""
SHIPPED_SYSTEMS: Final = tuple(name for name, entry in ENTRIES.items() if entry.has_system_file)
"""The systems whose system file comes with the lab."""
OTHER_NAMES: Final = {"redis": "valkey", "jetstream": "nats", "nats-server": "nats", "rabbit": "rabbitmq"}
"""What people also call these systems."""
SYSTEM_FILE_SUFFIX: Final = ".py"
COMPOSE_SUFFIXES: Final = (".yml", ".yaml")


def is_system(word: str) -> bool:
    """Return whether a word is the name of a system, or the path of a system file or a compose file."""
    return system_named(word) in ENTRIES or word.lower().endswith((SYSTEM_FILE_SUFFIX, *COMPOSE_SUFFIXES))


def is_system_file(word: str) -> bool:
    """Return whether a word is the path of a system file."""
    return word.lower().endswith(SYSTEM_FILE_SUFFIX)


def is_compose_file(word: str) -> bool:
    """Return whether a word is the path of a compose file."""
    return word.lower().endswith(COMPOSE_SUFFIXES)


def system_named(word: str) -> str:
    """Return the name that the lab has for a system: ``kafka`` for ``Kafka``. Any other word is returned as it is."""
    name = word.strip().lower()
    return name if name in ENTRIES else OTHER_NAMES.get(name, word)


def takes_version(word: str) -> bool:
    """Return whether a plan may name a version of this system. Our own nodes have that of the lab."""
    return system_named(word) != OWN_NODES


def release_text(system: str, version: str) -> str:
    """Return what a plan tests, for a heading: "kafka 4.1.0", the name of a system file, or our own nodes."""
    return f"{PurePath(system).name} {version}".strip() if takes_version(system) else ENTRIES[OWN_NODES].remark


def substitution_text(word: str, version: str) -> str:
    """Return a remark if a word for a system names another server than the one that runs with this version."""
    if word.strip().lower() != "redis" or version.startswith("redis-") or "/" in version:
        return ""
    return "the system redis runs Valkey unless the version names Redis, as in --version redis-7.2.11"


def substitution_remarks(word: str, system: str, version: str) -> list[str]:
    """Return that remark for the word in a plan's file, unless an option has chosen another `system`."""
    text = substitution_text(word, version)
    return [text] if text and system_named(word) == system else []


def untested_text(system: str, version: str) -> str:
    """Return a sentence for the result if this version of a system is newer than any on which the lab was tried."""
    newest = "".join(ENTRIES[system].tested[-1:]) if system in ENTRIES else ""
    given, tested = ([int(number) for number in re.findall(r"[0-9]{1,9}", text)[:3]] for text in (version, newest))
    if not tested or given <= tested:
        return ""
    return f"The lab is untested with {system} {version}; the newest tested version is {newest}."


def names_text() -> str:
    """Return all that a plan may name as its system, for help texts."""
    names = (f"{name} ({entry.remark})" if entry.remark else name for name, entry in ENTRIES.items())
    return f"{', '.join(names)}, a system file NAME{SYSTEM_FILE_SUFFIX} or a compose file"


def stands_for_a_plan(path: PurePath) -> bool:
    """Return whether a file that is given in place of a plan is the system of a default plan."""
    return is_compose_file(path.name)


def asks_for_built_in_broker(system: str | None, *, simulated: bool) -> bool:
    """Return whether --system names the built-in broker, or is left out of a simulated run."""
    return system_named(system) == OWN_NODES if system else simulated
