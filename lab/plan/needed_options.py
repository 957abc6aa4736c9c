"""Works out which further options `lab run` needs for a fault or a workload, for `lab faults` and error messages."""

import re
from collections.abc import Mapping
from typing import Final

from lab.plan.workload_catalogue import ClientNeed, workload_named
from nemesis.timing.prerequisites import USUAL_CAUSES, Prerequisite, prerequisite_of

Option = tuple[str, str]
"""An option of `lab run` with its value."""

_KAFKA: Final = ("--system", "kafka")
_VALKEY: Final = ("--system", "valkey")
_BY_PATTERN: Final[Mapping[str, tuple[Option, ...]]] = {
    r"\bprox(y|ies)\b": (("--client", "grpc"),),
    r",port=9092\b": (_KAFKA,),
    r",version=9\.1\.0\b": (_VALKEY, ("--version", "9.0.3")),
    r",set=appendfsync=": (_VALKEY,),
    r"=log:Background\*saving": (_VALKEY, ("--set", "save=2 1")),
    r",filter=": (("--system", "nats"), ("--workload", "routing")),
    r"\bsite-b\b": (("--set", 'sites.hosts.site-b=["broker-a-1"]'),),
}
"""For a fault whose text matches, a cluster or a load that has what it names."""
_UPGRADE: Final = (_KAFKA, ("--version", "3.9.1"), ("--nemesis", "roll:cluster,version=4.1.0"))


def options_for_fault(fault: str) -> tuple[Option, ...]:
    """Return the options that let `lab run --nemesis FAULT` work; none if the default plan suffices."""
    options = [option for pattern, needed in _BY_PATTERN.items() if re.search(pattern, fault) for option in needed]
    prerequisite = prerequisite_of(fault)
    if prerequisite is Prerequisite.UPGRADE:
        options += _UPGRADE
    elif prerequisite is not None:
        options.append(("--nemesis", USUAL_CAUSES[prerequisite]))
    return tuple(options)


def options_for_workload(name: str) -> tuple[Option, ...]:
    """Return the options that let `lab run --workload NAME` work; none if the default system has all that it needs."""
    return (_KAFKA,) if ClientNeed.PROGRESS_IN_TRANSACTIONS in workload_named(name).needs else ()
