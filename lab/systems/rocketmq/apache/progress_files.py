"""Resets the progress of delay levels, timers and transactions in the store of a stopped broker.

A slave copies that progress apart from the commit log, so it may cover messages whose released copies the log lacks.
Without it, the broker releases every delayed message in its log again, and asks about every transaction that has no
recorded end. docs/rocketmq.md has the same steps for an operator.
"""

import re
import shutil
from pathlib import Path
from typing import Final

_DELAY_AND_TIMER_FILES: Final = ("config/delayOffset.json*", "config/timercheck", "config/timermetrics*", "timerwheel")
_TIMER_LOG: Final = "timerlog"
_OFFSET_FILES: Final = "config/consumerOffset.json*"
_TRANSACTION_OFFSETS: Final = re.compile(r'(@CID_RMQ_SYS_TRANS"\s*:\s*)\{[^}]*\}')
"""The file is no valid JSON, since its queue ids may lack quotes."""


def reset_progress(store: Path) -> None:
    """Make a stopped broker forget which delayed messages and transactions it has dealt with. Raises OSError.

    This includes the backup files, which a broker reads in place of missing ones.
    """
    for pattern in _DELAY_AND_TIMER_FILES:
        for path in store.glob(pattern):
            path.unlink()
    if (store / _TIMER_LOG).exists():
        shutil.rmtree(store / _TIMER_LOG)
    for path in store.glob(_OFFSET_FILES):
        _clear_transaction_offsets(path)


def _clear_transaction_offsets(offset_file: Path) -> None:
    """Replace the offsets of the internal consumer group for transactions by "{}". Those of other groups stay."""
    text = offset_file.read_text(encoding="utf-8")
    offset_file.write_text(_TRANSACTION_OFFSETS.sub(r"\1{}", text), encoding="utf-8")
