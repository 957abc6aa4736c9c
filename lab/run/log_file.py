"""The file lab.log of a run."""

import logging
from pathlib import Path


class _LogFile(logging.FileHandler):
    """Ignores errors of writing to the log file: a full disk also refuses the journals, which is reported once."""

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802 - the name is the library's
        del record


def log_workers(path: Path) -> None:
    """Collect the log records of the lab and its forked workers in one file.

    Each process appends a record with one write, so the processes need no queue or lock between them.
    """
    logger = logging.getLogger("lab")
    for old in list(logger.handlers):
        logger.removeHandler(old)
        old.close()
    handler = _LogFile(path, delay=True)
    handler.setFormatter(logging.Formatter("%(asctime)s %(process)d %(name)s %(levelname)s %(message)s"))
    logger.addHandler(handler)
    logger.propagate = False
    logger.setLevel(logging.INFO)
