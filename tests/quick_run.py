"""`make test`: runs the tests that are not slow in several processes, shows their progress, and prints the totals.

Each process gets its own files. With pytest-xdist, every process would import and collect all tests.
"""

import contextlib
import math
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

import pytest

from lab.batch.machine_load import machine_load
from tests.outcome_log import COLLECTED, FINISHED, PROCESS_BEGAN, PROCESS_ENDED

CLUSTERS = ("live", "interop")
OF_OTHER_TARGETS = ("compiled", "browser")
CLUSTER_PROCESSES = 2
PROCESSES_PER_CORE = 2
"""The tests of the nodes mostly wait for timers."""
MOST_PROCESSES = 32
"""With more, the longest file would decide the time."""
PROGRESS_S = 10


def commands_for(tests, cores):
    """Return the commands that together run each file of quick tests below the folder `tests` once."""
    folder_by_file = {path: path.relative_to(tests).parts[0] for path in sorted(tests.rglob("test_*.py"))}
    with_clusters = [path for path, folder in folder_by_file.items() if folder in CLUSTERS]
    samples = [path for path in with_clusters if b"mark.sample" in path.read_bytes()]
    others = [path for path, folder in folder_by_file.items() if folder not in (*CLUSTERS, *OF_OTHER_TARGETS)]
    # Clusters are judged by their times, so what only computes makes way for them.
    low_priority = ["nice", "-n", "19", sys.executable, "-m", "pytest"]
    return [
        *_split([sys.executable, "-m", "tests.with_hosts"], samples, CLUSTER_PROCESSES),
        *_split(low_priority, others, min(PROCESSES_PER_CORE * cores, MOST_PROCESSES)),
    ]


def _split(program, files, count):
    return [[*program, "-m", "not slow", *map(str, files[first::count])] for first in range(min(count, len(files)))]


def run(commands, folder):
    """Run these calls of pytest at the same time, with their files in `folder`. Return whether tests ran and passed."""
    log = folder / "outcomes"
    log.touch()
    options = ["-qq", "-p", "tests.outcome_log", f"--outcome-log={log}"]
    began = time.monotonic()
    with contextlib.ExitStack() as stack:
        running = {}
        for command in commands:
            output = stack.enter_context(tempfile.TemporaryFile("w+", errors="replace", dir=folder))
            process = subprocess.Popen([*command, *options], stdout=output, stderr=subprocess.STDOUT)
            running[stack.enter_context(process)] = output
        for process in running:
            while not _ends_within(process, PROGRESS_S):
                counts = Counter(log.read_text().split())
                progress = f"{counts[FINISHED]:,} of {counts[COLLECTED]:,} tests; failures: {counts['failed']}"
                sys.stdout.write(f"{time.monotonic() - began:4.0f} s  {progress}\n")
                sys.stdout.flush()
        for output in running.values():
            output.seek(0)
            sys.stdout.writelines(line for line in output if not line.endswith("%]\n"))  # without the rows of dots
    codes = [process.returncode for process in running]
    counts = Counter(log.read_text().split())
    failed_processes = sum(code not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED) for code in codes)
    failed = max(counts["failed"], failed_processes)  # one that has crashed reports no failure itself
    if counts[FINISHED] < counts[COLLECTED] or counts[PROCESS_ENDED] < counts[PROCESS_BEGAN]:
        sys.stdout.write(f"\nA process ended early; {counts[FINISHED]:,} of {counts[COLLECTED]:,} tests finished.\n")
        failed = max(failed, 1)  # a test may have exited with 0
    sys.stdout.write(f"{counts['passed']} passed, {failed} failed, {counts['skipped']} skipped\n")
    return counts["passed"] > 0 and not failed


def _ends_within(process, seconds):
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(seconds)
    return process.returncode is not None


def main():
    cores = math.ceil(machine_load().cpus)  # a container often sees more cores than its quota allows
    with tempfile.TemporaryDirectory(prefix="brokerlab-tests-") as folder:
        sys.exit(not run(commands_for(Path("tests"), cores), Path(folder)))


if __name__ == "__main__":
    main()
