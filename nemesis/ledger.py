"""The name that `nemesis.active_faults` had in release 0.1.0; an import gives that module."""

import sys

from nemesis import active_faults

sys.modules[__name__] = active_faults
