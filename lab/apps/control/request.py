"""The base types and the JSON encoding of the requests that commands and tests send to a background cluster.

``Heal(id="f1")`` is sent as ``{"do": "heal", "id": "f1"}``. Its class derives from ``Request[Healing]``, so its answer
is a `Healing`.
"""

from collections.abc import Iterable, Mapping
from typing import Any, ClassVar, Final, Protocol, get_args

import msgspec

from lab.errors import LabBugError, PlanError, SetupError

TAG_FIELD: Final = "do"


class Request[AnswerT](msgspec.Struct, tag_field=TAG_FIELD):
    """A request to a background cluster. The type argument is the type of its answer."""

    concerns_load: ClassVar[bool] = False
    """Whether a SetupError reaches the caller as such. For other requests it is a refusal."""

    @property
    def takes_long(self) -> bool:
        """Whether the request waits for the cluster, as a rolling restart does.

        Such a request has its own time limits, and other requests are served meanwhile.
        """
        return False


class Done(msgspec.Struct):
    """The answer to a request that has no result."""


class Failure(msgspec.Struct, omit_defaults=True):
    """The answer to a request that was refused or has failed."""

    error: str
    is_setup_error: bool = False
    is_lab_bug: bool = False

    def exception(self) -> Exception:
        """Return the exception that the caller gets."""
        if self.is_lab_bug:
            return LabBugError(self.error)
        return SetupError(self.error) if self.is_setup_error else PlanError(self.error)


class Ask(Protocol):
    """A connection to one cluster."""

    def __call__[AnswerT](self, request: Request[AnswerT], /) -> AnswerT:
        """Send a request, and return its answer."""


def decoded_request(value: object, known: Iterable[type[Request[Any]]]) -> Request[Any]:
    """Convert a JSON value to the one of the ``known`` requests that its tag names. Raises ValueError."""
    tag = value.get(TAG_FIELD) if isinstance(value, dict) else None
    request_type = next((candidate for candidate in known if candidate.__struct_config__.tag == tag), None)
    if request_type is None:
        raise ValueError(f"unknown command {tag!r}")
    try:
        request: Request[Any] = msgspec.convert(value, request_type)
    except msgspec.ValidationError as error:
        raise ValueError(f"wrong argument of the command {tag!r}: {error}") from None
    return request


def decoded_answer[AnswerT](request: Request[AnswerT], value: Mapping[str, Any]) -> AnswerT:
    """Convert a JSON object to the answer of this request. Raises the exception of a `Failure`, and SetupError if the
    object is no such answer."""
    if "error" in value:
        raise msgspec.convert(value, Failure).exception()
    generic_base = vars(type(request))["__orig_bases__"][0]  # such as Request[Healing]
    (answer_type,) = get_args(generic_base)
    try:
        answer: AnswerT = msgspec.convert(value, answer_type)
    except msgspec.ValidationError as error:
        raise SetupError(f"the cluster's answer to {request.__struct_config__.tag!r} cannot be read: {error}") from None
    return answer
