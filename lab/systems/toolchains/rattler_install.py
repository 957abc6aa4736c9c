"""A program that installs conda packages: ``CHANNEL=conda-forge python rattler_install.py PREFIX PACKAGE...``.

With ``--versions PACKAGE`` it prints a line of JSON for each version instead. It is a process of its own, so that an
interrupt ends the library's threads at once. Its caches are in the current folder.
"""

import asyncio
import json
import os
import sys
from collections.abc import Sequence
from pathlib import Path

lazy import rattler
lazy from rattler.install import InstallerReporter

MEGABYTE = 1_000_000


def say(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


async def install(prefix: str, packages: Sequence[str], cache: Path) -> None:
    """Install the packages with their dependencies, and print the progress."""
    say(f"looking for {' '.join(packages)}")
    client = rattler.Client.default_client()
    gateway = rattler.Gateway(cache_dir=cache / "index", client=client)
    machine = rattler.VirtualPackage.detect()
    records = await rattler.solve([os.environ["CHANNEL"]], packages, gateway, virtual_packages=machine)
    total_mb = sum(record.size or 0 for record in records) // MEGABYTE
    received_mb: dict[int, int] = {}

    class Progress(InstallerReporter):  # type: ignore[misc]  # the library is optional, and so without types
        def on_populate_cache_start(self, operation: int, package_name: str) -> int:
            return operation

        def on_download_start(self, cache_entry: int) -> int:
            return cache_entry

        def on_download_progress(self, download_idx: int, progress: int, total: int | None) -> None:
            if progress // MEGABYTE > received_mb.get(download_idx, 0):
                received_mb[download_idx] = progress // MEGABYTE
                say(f"{' '.join(packages)}: {sum(received_mb.values())} of {total_mb} MB")

    await rattler.install(records, prefix, cache / "packages", show_progress=False, client=client, reporter=Progress())


async def print_versions(package: str, cache: Path) -> None:
    """Print the versions of a package that can be installed on this platform."""
    gateway = rattler.Gateway(cache_dir=cache / "index", client=rattler.Client.default_client())
    platforms = [rattler.Platform.current(), "noarch"]
    for records in await gateway.query([os.environ["CHANNEL"]], platforms, [package], recursive=False):
        for record in records:
            say(json.dumps({"version": str(record.version)}))


if __name__ == "__main__":
    try:
        if sys.argv[1] == "--versions":
            asyncio.run(print_versions(sys.argv[2], Path.cwd()))
        else:
            asyncio.run(install(sys.argv[1], sys.argv[2:], Path.cwd()))
    except Exception as error:  # the library's errors have no common class
        say(f"[ERROR] {' '.join(str(error).split())}")
        os._exit(1)
    os._exit(0)  # the library's threads must not call into an interpreter that is shutting down
