"""Posts one alert of `lab monitor` over HTTP: with credentials from the URL, and still as a POST after a redirect."""

import base64
import http.client
import re
import time
import urllib.error
import urllib.parse
import urllib.request
from dataclasses import dataclass
from email.message import Message
from typing import IO, Any, Final

from lab.errors import PlanError

TIMEOUT_S: Final = 5.0
ANSWER_MAX: Final = 65536
"""How many bytes of an answer are read. What a receiver says about a refusal is shorter."""
TOKEN_MIN: Final = 8
"""A shorter part of an address's path is a word such as `robot`, not a token."""
_BLANK: Final = re.compile(r"[\x00-\x20\x7f]")


@dataclass(frozen=True, slots=True)
class HttpAnswer:
    """The answer to a request. `status` is 0 if there was none, and `failure` says why."""

    status: int
    body: bytes = b""
    headers: Message | None = None
    failure: str = ""

    def header(self, name: str) -> str:
        """Return a header's value, or an empty text."""
        return "" if self.headers is None else self.headers.get(name, "")


def origin_of(url: str) -> str:
    """Return the scheme and the host of a webhook's address. Messages may show no more of it, since many services have
    a token in the path or the query. Raises PlanError if it is not the address of a webhook."""
    try:
        parts = urllib.parse.urlsplit(url)
        if parts.scheme in ("http", "https") and parts.hostname and parts.port != 0 and not _BLANK.search(url):
            return f"{parts.scheme}://{parts.hostname}"
    except ValueError:  # a port that is not a number
        pass
    raise PlanError("the address of the webhook is not http://HOST/PATH or https://HOST/PATH") from None


def without_secrets(text: str, url: str) -> str:
    """Return a text without the credentials, the tokens and the query values of an address. A receiver may repeat them
    in its answer."""
    parts = urllib.parse.urlsplit(url)
    user, _, password = parts.netloc.rpartition("@")[0].partition(":")
    values = [value for _, value in urllib.parse.parse_qsl(parts.query)]
    tokens = [segment for segment in parts.path.split("/") if len(segment) >= TOKEN_MIN]
    secrets = {user, password, parts.path.strip("/"), parts.query, parts.fragment, *values, *tokens}
    secrets |= {urllib.parse.unquote(secret) for secret in secrets}
    for secret in sorted(filter(None, secrets), key=len, reverse=True):
        text = text.replace(secret, "…")
    return text


def post(url: str, body: bytes) -> HttpAnswer:
    """Post a body of JSON. Whatever the receiver does ends as an HttpAnswer."""
    try:
        opener = urllib.request.build_opener(_PostAgain)
        with opener.open(_request(url, body), timeout=TIMEOUT_S) as response:
            return HttpAnswer(response.status, _start_of(response), response.headers)
    except urllib.error.HTTPError as error:
        with error:
            return HttpAnswer(error.code, _start_of(error), error.headers)
    except http.client.HTTPException as error:
        return HttpAnswer(0, failure=f"its answer is not HTTP ({type(error).__name__})")
    except OSError as error:
        return HttpAnswer(0, failure=str(getattr(error, "reason", None) or error) or type(error).__name__)
    except Exception as error:  # a strange answer must not end the thread that sends all later alerts
        return HttpAnswer(0, failure=type(error).__name__)  # the error's text may contain the address


class _PostAgain(urllib.request.HTTPRedirectHandler):
    """Follows redirects with the same POST request. The library's own handler would send a GET request without the
    body, which receivers answer as if all were well."""

    def redirect_request(
        self, req: urllib.request.Request, fp: IO[bytes], code: int, msg: str, headers: Any, newurl: str
    ) -> urllib.request.Request | None:
        """Return the request for the new address. With 303 the receiver asks for a GET request, so the body would not
        arrive: there is no new request, and the answer is a refusal."""
        if code == http.HTTPStatus.SEE_OTHER or urllib.parse.urlsplit(newurl).scheme not in ("http", "https"):
            return None
        assert isinstance(req.data, bytes)
        request = _request(newurl, req.data)
        authorization = req.get_header("Authorization")
        if authorization and _is_same_receiver(req.full_url, newurl):
            request.add_unredirected_header("Authorization", authorization)
        return request


def _request(url: str, body: bytes) -> urllib.request.Request:
    parts = urllib.parse.urlsplit(url)
    user, _, host = parts.netloc.rpartition("@")
    address = parts._replace(netloc=host, fragment="").geturl()
    request = urllib.request.Request(address, body, {"Content-Type": "application/json"}, method="POST")
    if user:
        credentials = base64.b64encode(urllib.parse.unquote_to_bytes(user)).decode()
        request.add_unredirected_header("Authorization", f"Basic {credentials}")
    return request


def _is_same_receiver(url: str, other: str) -> bool:
    """Return whether credentials for one address may be sent to another: to the same host and port, or from HTTP to
    HTTPS at their usual ports."""
    before = urllib.parse.urlsplit(url)
    after = urllib.parse.urlsplit(other)
    if before.hostname != after.hostname:
        return False
    if (before.scheme, before.port) == (after.scheme, after.port):
        return True
    return (
        (before.scheme, after.scheme) == ("http", "https") and before.port in (None, 80) and after.port in (None, 443)
    )


def _start_of(response: Any) -> bytes:
    """Return the first bytes of an answer's body, or those that came until the time limit or until it broke off."""
    chunks: list[bytes] = []
    left = ANSWER_MAX
    until_s = time.monotonic() + TIMEOUT_S
    try:
        while left > 0 and time.monotonic() < until_s and (chunk := response.read1(left)):
            chunks.append(chunk)
            left -= len(chunk)
    except OSError, ValueError, http.client.HTTPException:
        pass  # the status has arrived, and says enough
    return b"".join(chunks)
