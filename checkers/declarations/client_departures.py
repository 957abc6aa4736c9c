"""The options in which a run's clients differ from the defaults of their client library, as a verdict lists them."""

from collections.abc import Iterable, Mapping

import msgspec


class ClientDeparture(msgspec.Struct, frozen=True):
    """An option of the client library that the lab or the plan has changed."""

    name: str
    value: str
    default: str = ""  # empty if the library has none, or if it is not known

    def render(self) -> str:
        """Return a text such as "retries=0 (default: 2)"."""
        return f"{self.name}={self.value}" + (f" (default: {self.default})" if self.default else "")


def departures_among(options: Mapping[str, tuple[object, object]]) -> list[ClientDeparture]:
    """Return those options, each given as (value, default), whose two values differ."""
    every = (ClientDeparture(name, _text(value), _text(default)) for name, (value, default) in options.items())
    return [option for option in every if option.value != option.default]


def departures_json(departures: Iterable[ClientDeparture]) -> list[dict[str, str]]:
    """Return the departures as a history and a verdict store them."""
    return [msgspec.structs.asdict(departure) for departure in departures]


def _text(value: object) -> str:
    if isinstance(value, float):
        return f"{value:g}"
    return str(value).lower() if value is None or isinstance(value, bool) else str(value)
