"""Fills an empty store from the files of an earlier, equal `kafka-storage format`, which spares the start of a JVM."""

import hashlib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

SCRIPT: Final = r"""
logs=$0 kept=$1; shift
test -e "$logs/meta.properties" && exit
if test -s "$kept/meta.properties"; then
    id=$(head -c 18 /dev/urandom | base64 | tr +/ ab | cut -c 1-21)A
    mkdir -p "$logs" && find "$kept" -mindepth 1 -maxdepth 1 ! -name meta.properties -exec cp -R {} "$logs" \; &&
    sed "s/^directory\.id=.*/directory.id=$id/" "$kept/meta.properties" > "$logs/meta.properties.tmp" &&
    find "$logs" -exec sync {} + && mv "$logs/meta.properties.tmp" "$logs/meta.properties" && sync "$logs" "$logs/.."
    exit
fi
"$@" || exit
umask 022
{
    mkdir -p "${kept%/*}" && new=$(mktemp -d "$kept.XXXXXX") || exit 0
    cp -R "$logs/." "$new" && find "$new" -exec sync {} + && mv -T "$new" "$kept" || rm -rf "$new"
} 2> /dev/null
"""
"""It runs as the node, since only that sees a store on a disk of its own. Kafka tells a new disk by its directory.id.
meta.properties marks a store as formatted, so it comes last; all is synced, since the power may be cut."""
OF_ONE_RUN: Final = ("log.dirs",)


def formatting_command(formatting: Sequence[str], properties: Mapping[str, str], cache: Path) -> list[str]:
    """Return a command that leaves the store formatted as the command `formatting` would, unless it is already.

    `properties` are all settings and features of the node, and `cache` is a folder for this release alone.
    """
    deciding = sorted(item for item in properties.items() if item[0] not in OF_ONE_RUN)
    kept = cache / "stores" / hashlib.sha256(repr(deciding).encode()).hexdigest()[:16]
    return ["sh", "-c", SCRIPT, properties["log.dirs"], str(kept), *formatting]
