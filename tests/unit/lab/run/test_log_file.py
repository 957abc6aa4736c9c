"""The log file of a run gets the records of forked workers."""

import subprocess
import sys

PROGRAM = """
import logging, multiprocessing, os, sys
from lab.run.log_file import log_workers

multiprocessing.set_start_method("forkserver")  # the default from Python 3.14 on
log_workers(sys.argv[1])
for name in "abc":
    if os.fork() == 0:
        logging.getLogger("lab.worker").info(name * 20_000)
        os._exit(0)
    logging.getLogger("lab").info("forked")
for _ in "abc":
    os.wait()
"""


def test_the_records_of_workers_that_exit_at_once_are_whole_with_any_start_method(tmp_path):
    path = tmp_path / "lab.log"
    subprocess.run([sys.executable, "-c", PROGRAM, path], check=True)
    messages = [line.split()[-1] for line in path.read_text().splitlines()]
    assert sorted(messages) == [name * 20_000 for name in "abc"] + ["forked"] * 3
