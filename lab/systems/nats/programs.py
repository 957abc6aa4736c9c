"""For `lab try`: tells a user's application how to reach NATS, in environment variables, and how to use it."""

from collections.abc import Mapping, Sequence
from typing import Final
from urllib.parse import quote

from lab.systems.interface.programs import Entrance, ProgramGuide

SEND: Final = r"(?m)^H?PUB (?!\$JS\.|_INBOX\.)"
EARLY: Final = "use a JetStream consumer with the deliver policy all"
ENTRANCES: Final = (Entrance(4222),)
LATE: Final = "use a durable JetStream consumer, and call ack() after the handling"


def guide(addresses: Sequence[str], login: Mapping[str, str], changed_settings: dict[str, str]) -> ProgramGuide:
    """Return the guide to servers at these addresses. ``login`` has the arguments of nats.connect."""
    secret = ":".join(quote(login[name], safe="") for name in ("user", "password", "token") if name in login)
    environment = {"NATS_URL": ",".join(f"nats://{secret}{'@' if secret else ''}{one}" for one in addresses)}
    environment |= {f"NATS_{name.upper()}": value for name, value in login.items()}
    waits_for = "the answer to a JetStream publish, in a stream like the lab's"
    return ProgramGuide(
        environment,
        waits_for,
        LATE,
        changed_settings=changed_settings,
        early_start=EARLY,
        send_pattern=SEND,
        entrances=ENTRANCES,
    )
