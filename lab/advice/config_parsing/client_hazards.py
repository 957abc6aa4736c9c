"""Finds the risky client settings that libraries have for every broker, such as giving up on a failed message.

Only `lab audit` knows these settings; no test run applies them.
"""

from collections.abc import Iterator

from checkers.declarations.loss_bounds import Hazard, HazardKind
from checkers.declarations.remedy import Remedy
from lab.advice.config_parsing.libraries import ATTEMPTS, CHECKS_RESULT, RESENDS
from lab.plan.settings.resolved import Resolved, whole_number


def library_hazards(values: Resolved, *, keeps_failed: bool = False, results_if: str = "") -> Iterator[Hazard]:
    """Yield them. With ``keeps_failed``, the server moves a message that a consumer gives up to another queue.
    ``results_if`` is the condition under which a send has a result that can tell a loss, if it has none now."""
    if values.has(CHECKS_RESULT, "false"):
        yield Hazard(HazardKind.IGNORED_RESULT, CHECKS_RESULT, Remedy({CHECKS_RESULT: "true"}), condition=results_if)
    if (attempts := whole_number(values, ATTEMPTS)) and not keeps_failed:
        yield Hazard(HazardKind.FAILED_MESSAGE_DROPPED, ATTEMPTS, Remedy({ATTEMPTS: "0"}), attempts)
    if whole_number(values, RESENDS):
        yield Hazard(HazardKind.DUPLICATES, RESENDS)
