"""Receives alerts over HTTP and reads the formats of `lab monitor`, Alertmanager (both forms), Grafana and similar
programs."""

import asyncio
import contextlib
import datetime
import re
import socket
import time
import urllib.parse
from collections.abc import Callable, Iterator
from typing import Any, Final

import msgspec

MAX_BODY_BYTES: Final = 1_000_000
READ_TIMEOUT_S: Final = 10.0
MAX_CONCURRENT_POSTS: Final = 64
"""How many POST requests are read at the same time. A further one is answered with 503; monitoring programs send it
again."""
NOT_FIRING_STATES: Final = frozenset({"resolved", "ok", "ended", "inactive", "normal", "pending", "paused"})
NAME_KEYS: Final = ("alertname", "rule", "ruleName", "name", "title")
TEXT_KEYS: Final = ("cause", "summary", "description", "message", "text", "content", "msg")
STATE_IN_TITLE: Final = re.compile(
    r"\[(ok|resolved|alerting|firing|no data|pending|paused)(?::\d+)?\] *", re.IGNORECASE
)
"""Grafana begins the title of an alert with its state, so one alert has another title at its end."""
GO_ZERO_TIME: Final = "0001-01-01T"
"""What programs in Go, such as amtool, write for a time that is not set."""


def alerts_in(body: bytes) -> Iterator[tuple[str, bool, str, str]]:
    """Yield (title, is firing, text, identity) for each alert in a webhook's JSON body; nothing if it is not JSON.

    The body is one alert, a list of them, or {"alerts": [...]}. The identity includes all labels, since two brokers may
    have alerts with the same title.
    """
    try:
        value = msgspec.json.decode(body)
    except msgspec.DecodeError, RecursionError:
        return
    if isinstance(value, dict) and isinstance(value.get("alerts"), list):
        value = value["alerts"]
    for item in value if isinstance(value, list) else [value]:
        if isinstance(item, dict) and (alert := _parse_alert(item)) is not None:
            yield alert


def message_in(body: bytes) -> str:
    """Return the free text in a webhook's JSON or form body, such as a script posts to a chat; "" if there is none."""
    try:
        value = msgspec.json.decode(body)
    except msgspec.DecodeError, RecursionError:
        value = dict(urllib.parse.parse_qsl(body.decode(errors="replace")))
    while isinstance(value, dict):  # chats nest it, for example as {"text": {"content": …}}
        # Descend into the first non-empty field that usually holds the text.
        value = next((value[key] for key in (*TEXT_KEYS, "markdown") if value.get(key)), None)
    return value if isinstance(value, str) else ""


def _parse_alert(alert: dict[str, Any]) -> tuple[str, bool, str, str] | None:
    """Parse an alert of Alertmanager, Grafana or a similar tool; return None if the object is no alert.

    The result is (title, is firing, text, identity). The identity tells apart alerts with the same title.
    """
    labels = _object_at(alert, "labels")
    fields = alert | _object_at(alert, "annotations") | labels  # flattened, since each tool nests them differently
    name, state = _name_and_state(alert, fields)
    looks_like_alert = isinstance(state, str) or "startsAt" in alert or "alertname" in fields
    if not name or not looks_like_alert:
        return None
    if isinstance(state, str):
        firing = state.lower() not in NOT_FIRING_STATES
    else:  # Alertmanager's API format has no state, only an end time
        firing = not _has_ended(alert.get("endsAt"))
    subject = _first_text(fields, ("subject", "instance"))
    title = f"{name} {subject}" if subject else name
    label_texts = sorted(f"{key}={value}" for key, value in labels.items())
    identity = " ".join([title, *label_texts])
    return title, firing, _first_text(fields, TEXT_KEYS), identity


def _name_and_state(alert: dict[str, Any], fields: dict[str, Any]) -> tuple[str, object]:
    """Return an alert's name and state. Grafana's title "[OK] Disk full" means ("Disk full", "OK").

    `fields` has the alert's own keys, its annotations and its labels.
    """
    name = _first_text(fields, NAME_KEYS)
    state = alert.get("state") or alert.get("status")
    match = STATE_IN_TITLE.match(str(fields.get("title", "")))
    if match is None:
        return name, state
    prefix, state_in_title = match.group(0, 1)
    return name.removeprefix(prefix), state or state_in_title


def _object_at(alert: dict[str, Any], key: str) -> dict[str, Any]:
    """Return the JSON object under a key, or an empty one if something else is there."""
    value = alert.get(key)
    return value if isinstance(value, dict) else {}


def _first_text(fields: dict[str, Any], keys: tuple[str, ...]) -> str:
    """Return the first value under one of the keys that is not empty, as text."""
    return next((str(fields[key]) for key in keys if fields.get(key)), "")


def _has_ended(ends_at: object) -> bool:
    """Return whether the `endsAt` time of an Alertmanager alert has passed. An unreadable time counts as passed.

    A firing alert has no end, or one in the future.
    """
    if not ends_at or str(ends_at).startswith(GO_ZERO_TIME):
        return False
    try:
        end_time = datetime.datetime.fromisoformat(str(ends_at))
    except ValueError:
        return True
    return end_time.timestamp() <= time.time()


async def _read_body(reader: asyncio.StreamReader, fields: dict[str, str]) -> bytes:
    """Read the body of a request with these header fields. Raises ValueError if it is malformed or too large."""
    if fields.get("transfer-encoding", "").lower() != "chunked":
        return await _read_limited(reader, int(fields.get("content-length", 0)), MAX_BODY_BYTES)
    body = bytearray()
    while True:
        size_line = await reader.readline()
        chunk_size = int(size_line.split(b";")[0], 16)
        body += await _read_limited(reader, chunk_size, MAX_BODY_BYTES - len(body))
        await reader.readline()  # the line break after the chunk
        if chunk_size == 0:
            return bytes(body)


async def _read_limited(reader: asyncio.StreamReader, size: int, allowed_size: int) -> bytes:
    """Read `size` bytes of a body. Raises ValueError if that is negative or more than allowed."""
    if not 0 <= size <= allowed_size:
        raise ValueError(f"a body has {MAX_BODY_BYTES} bytes at most")
    return await reader.readexactly(size)


async def _read_request(reader: asyncio.StreamReader, take: Callable[[bytes], None]) -> bytes:
    """Read one HTTP request, pass the body of a POST to `take`, and return the status for the response."""
    status = b"400 Bad Request"
    with contextlib.suppress(OSError, ValueError, asyncio.IncompleteReadError, asyncio.LimitOverrunError):
        async with asyncio.timeout(READ_TIMEOUT_S):
            head = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1")
            fields = {}
            for line in head.split("\r\n"):
                name, _, value = line.partition(":")
                fields[name.strip().lower()] = value.strip()
            if head.startswith("POST "):
                take(await _read_body(reader, fields))
                status = b"200 OK"
    return status


async def _respond(writer: asyncio.StreamWriter, status: bytes) -> None:
    """Send an HTTP response without a body, and close the connection."""
    with contextlib.suppress(OSError):
        writer.write(b"HTTP/1.1 " + status + b"\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
        await writer.drain()
        writer.close()


async def serve_posts(sock: socket.socket, take: Callable[[bytes], None]) -> asyncio.Server:
    """Answer every HTTP POST with 200, and pass its body to `take`."""
    slots = asyncio.Semaphore(MAX_CONCURRENT_POSTS)

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer one connection, or refuse it if too many requests are being read."""
        if slots.locked():
            await _respond(writer, b"503 Service Unavailable")
            return
        async with slots:
            await _respond(writer, await _read_request(reader, take))

    return await asyncio.start_server(serve, sock=sock)
