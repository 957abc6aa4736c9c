"""What RabbitMQ's guide to upgrades allows, and the Erlang expressions for its steps."""

from typing import Final

from lab.systems.interface.versions import version_numbers

DRAIN: Final = "ok = rabbit_maintenance:drain(), true"
FEATURE_FLAGS: Final = """
maps:map(fun(Name, _) -> rabbit_feature_flags:get_state(Name) end, rabbit_feature_flags:list(all, stable))"""
ENABLE_ALL: Final = """
Names = maps:keys(rabbit_feature_flags:list(disabled, stable)),
[ok = rabbit_feature_flags:enable(Name) || Name <- Names], Names"""
LAST_OF_3: Final = (3, 13)
OLDEST_SOURCE: Final = {(3, 12): (3, 11, 18), (4, 3): (4, 2)}
"""By release series, the oldest version from which an upgrade may reach that series or a later one."""


def why_unsupported(version: str, next_version: str) -> str:
    """Return a sentence if RabbitMQ does not support a rolling change from one release to the other; else nothing."""
    present = version_numbers(version)
    following = version_numbers(next_version)
    if following < present:
        return "RabbitMQ supports no rollback to an earlier release."
    if present[:1] == (3,) and present[1:] and present[:2] < LAST_OF_3 and following[:2] > (3, present[1] + 1):
        return f"RabbitMQ supports an upgrade from 3.{present[1]} only to 3.{present[1] + 1}."
    for series, oldest in OLDEST_SOURCE.items():
        if present < oldest[: len(present)] and following >= series:
            return f"RabbitMQ supports an upgrade to {_dotted(series)} only from {_dotted(oldest)} or later."
    return ""


def _dotted(numbers: tuple[int, ...]) -> str:
    return ".".join(map(str, numbers))
