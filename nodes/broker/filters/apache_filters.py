"""Finds consumers' filter expressions that Apache RocketMQ reads differently from this broker.

Sources: the grammar of RocketMQ's module `filter`, and its classes ConstantExpression and FilterAPI.
"""

import math
import re
from functools import lru_cache

from nodes.broker.filters.subscription import SQL92, TAG
from nodes.broker.header_fields import RequestError
from nodes.differences import Difference, Differences
from nodes.remoting.codes import ResponseCode

__all__ = ["effective_expression"]

_LENGTH_MAX = 32_768
"""The broker refuses longer expressions when it compiles them."""
_NUMBER = re.compile(
    r"""'[^']*'? | --[^\n\r]* | /\*.*?(?:\*/|\Z) | [A-Za-z_$][\w$]*  # digits within these are no numbers
    | (?P<float>(?:\d+\.\d*|\.\d+)(?:[eE][+-]?\d+)? | \d+[eE][+-]?\d+)
    | (?P<integer>\d+[lL]?)""",
    re.VERBOSE | re.DOTALL | re.ASCII,
)
_ONLY_THE_TAG_STAR = "* || *"


def effective_expression(differences: Differences, expression_type: str, expression: str) -> str:
    """Return the expression to compile: the consumer's own, or on a strict node one that selects what Apache's does.

    Raises RequestError on a strict node if Apache's cannot compile it.
    """
    if expression_type == TAG and expression not in ("", "*") and expression.strip() in ("", "*"):
        differences.note(Difference.PADDED_WILDCARD, f"the tag filter {expression[:100]!r}")
        return _ONLY_THE_TAG_STAR if differences.strict else expression
    if expression_type != SQL92 or len(expression) > _LENGTH_MAX or not (found := _first_difference(expression)):
        return expression
    difference, position = found
    differences.note(difference, f"the filter {expression[:200]!r}")
    if not differences.strict:
        return expression
    if difference is Difference.NUMBER_OUT_OF_RANGE:
        raise RequestError(ResponseCode.SUBSCRIPTION_PARSE_FAILED, difference.value)
    return expression[: position + 1]


@lru_cache(maxsize=512)
def _first_difference(expression: str) -> tuple[Difference, int] | None:
    """Return the difference at the first number that Apache's reads otherwise, and where that number begins. Every
    request repeats the expression of its consumer, so the results are kept."""
    for match in _NUMBER.finditer(expression):
        if match["float"] and not 0 < float(match["float"]) < math.inf:
            return Difference.NUMBER_OUT_OF_RANGE, match.start()
        if integer := match["integer"]:
            if integer.startswith("0") and integer != "0":
                return Difference.NUMBER_CUT_SHORT, match.start()
            if int(integer.rstrip("lL")[:20]) >= 2**63:
                return Difference.NUMBER_OUT_OF_RANGE, match.start()
    return None
