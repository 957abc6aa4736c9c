"""Settings of Python and NumPy that save CPU time while no cluster runs, whose clients would inherit them."""

import gc
import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

_BLAS_THREADS: Final = "OPENBLAS_NUM_THREADS"
_OWN_PACKAGES: Final = ("checkers", "lab", "nemesis", "nodes")


@contextmanager
def collecting_seldom() -> Iterator[None]:
    """Collect garbage less often in a block that makes many objects and little garbage, such as the judging."""
    thresholds = gc.get_threshold()
    gc.set_threshold(100_000)
    try:
        yield
    finally:
        gc.set_threshold(*thresholds)


@contextmanager
def tuned_for_computing() -> Iterator[None]:
    """Collect garbage less often inside the block, and let NumPy start no threads if it is first imported there."""
    with collecting_seldom(), ExitStack() as undo:
        if _BLAS_THREADS not in os.environ:
            os.environ[_BLAS_THREADS] = "1"  # no check uses these threads, and they take time to start
            undo.callback(os.environ.pop, _BLAS_THREADS, None)
        yield


@contextmanager
def tuned_for_short_command() -> Iterator[None]:
    """Tune for computing, and let our modules that are loaded inside the block import others only at their first use.

    A run must not do that, since an import during its load would delay its clients.
    """
    with tuned_for_computing(), ExitStack() as undo:
        undo.callback(sys.set_lazy_imports_filter, sys.get_lazy_imports_filter())
        undo.callback(sys.set_lazy_imports, sys.get_lazy_imports())
        sys.set_lazy_imports_filter(lambda importer, _name, _names: str(importer).partition(".")[0] in _OWN_PACKAGES)
        sys.set_lazy_imports("all")
        yield
