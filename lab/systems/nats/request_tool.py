"""The tool `nats-request SUBJECT [BODY]` of a plan's commands, since a release of NATS comes without a client.

It sends one request to the servers in NATS_URL, and prints the answer. Its exit code is 1 if no answer comes, or if the
answer is an error of the JetStream API.
"""

import argparse
import asyncio
import json
import os
import sys
from typing import Final

import nats
import nats.errors

ANSWER_S: Final = 5.0


def is_api_error(answer: bytes) -> bool:
    """Return whether an answer is a JSON object with the key "error", by which JetStream refuses a request."""
    try:
        value = json.loads(answer)
    except ValueError:
        return False
    return isinstance(value, dict) and "error" in value


async def answer_to(subject: str, body: bytes, urls: list[str]) -> bytes:
    """Return the answer to a request through the first server that can be reached. It is sent only once."""

    async def ignore(error: Exception) -> None:
        """Keep the library from logging what the failed call raises, too."""

    connection = await nats.connect(
        urls, error_cb=ignore, allow_reconnect=False, max_reconnect_attempts=1, reconnect_time_wait=0, connect_timeout=1
    )
    async with connection:
        return (await connection.request(subject, body, timeout=ANSWER_S)).data


def main() -> int:
    """Send the request of the command line, and return the exit code."""
    parser = argparse.ArgumentParser("nats-request", description="Send one request to the servers in NATS_URL.")
    parser.add_argument("subject")
    parser.add_argument("body", nargs="?", default="")
    arguments = parser.parse_args()
    if not (urls := os.environ.get("NATS_URL")):
        parser.error("NATS_URL is not set")
    try:
        answer = asyncio.run(answer_to(arguments.subject, arguments.body.encode(), urls.split(",")))
    except (OSError, nats.errors.Error) as error:
        sys.stderr.write(f"no answer: {error}\n")
        return 1
    sys.stdout.write(f"{answer.decode(errors='replace')}\n")
    return int(is_api_error(answer))


if __name__ == "__main__":
    sys.exit(main())
