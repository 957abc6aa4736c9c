"""For `lab try`: tells a user's application how to reach RabbitMQ, in environment variables, and how to use it."""

from collections.abc import Sequence
from typing import Final
from urllib.parse import unquote, urlsplit

from lab.systems.interface.programs import Entrance, ProgramGuide

READER_TAG: Final = "brokerlab-reader-"  # begins the tags of the lab's own readers, which remove nothing
CONSUMED: Final = "the queue has had consumers, which remove its messages"
SEND: Final = r"(?s)\x01.{6}\x00\x3c\x00\x28"  # the frame of basic.publish
ENTRANCES: Final = (Entrance(5672),)
LATE: Final = "acknowledge each message after its handling"


def guide(urls: Sequence[str], changed_settings: dict[str, str]) -> ProgramGuide:
    """Return the guide to a cluster whose nodes have these URLs."""
    first = urlsplit(urls[0])
    addresses = [urlsplit(url) for url in urls]
    environment = {
        "AMQP_URL": urls[0],
        "AMQP_URLS": ",".join(urls),
        "RABBITMQ_URL": urls[0],
        "CELERY_BROKER_URL": ";".join(urls),
        "SPRING_RABBITMQ_ADDRESSES": ",".join(f"{one.hostname}:{one.port or 5672}" for one in addresses),
        "SPRING_RABBITMQ_USERNAME": unquote(first.username or ""),
        "SPRING_RABBITMQ_PASSWORD": unquote(first.password or ""),
        "SPRING_RABBITMQ_VIRTUAL_HOST": unquote(first.path[1:]) or "/",
    }
    waits_for = "publisher confirms of persistent messages, in a queue like the lab's"
    return ProgramGuide(
        environment, waits_for, LATE, changed_settings=changed_settings, send_pattern=SEND, entrances=ENTRANCES
    )
