"""Keeps a user's subclass of a shipped broker adapter from inheriting guarantees about a consumer that it has replaced.

These are `keeps_progress` and `can_reject`.

The result of a user's promise() does not show whether the file has set them or has passed on a shipped system's values.
So the shipped systems leave both out while they answer for such a file.
"""

import inspect
from contextvars import ContextVar
from dataclasses import replace
from pathlib import Path
from typing import Final

from lab.systems.system_files.api import MessageSystem, Promise, Settings

_CONSUMER_METHODS: Final = ("consumer", "filtered_consumer")
_SHIPPED: Final = Path(__file__).parents[1]
_has_own_consumer: Final = ContextVar("has_own_consumer", default=False)


def stated_promise(system: MessageSystem, settings: Settings, node_count: int) -> object:
    """Return the result of a system's promise(), without what it inherits about a consumer that it has replaced."""
    methods = filter(None, (getattr(system, name, None) for name in _CONSUMER_METHODS))
    token = _has_own_consumer.set(not all(map(_is_shipped, methods)))
    try:
        promise: object = system.promise(settings, node_count)
    finally:
        _has_own_consumer.reset(token)
    if isinstance(promise, Promise) and is_overridden_without(system, "consumer", "promise"):
        return _without_consumer_claims(promise)
    return promise


def inheritable(promise: Promise) -> Promise:
    """Return the part of a shipped system's promise that holds for the system that is being asked."""
    return _without_consumer_claims(promise) if _has_own_consumer.get() else promise


def _without_consumer_claims(promise: Promise) -> Promise:
    return replace(promise, keeps_progress=False, can_reject=False, to_confirm_progress={})


def _is_shipped(method: object) -> bool:
    return (
        inspect.ismethod(method)
        and inspect.isfunction(method.__func__)
        and Path(inspect.getfile(method)).is_relative_to(_SHIPPED)
    )


def is_overridden_without(system: MessageSystem, method: str, description: str) -> bool:
    """Return whether the system has overridden a method, and only inherits the method that describes it."""
    for ancestor in type(system).__mro__:
        if description in vars(ancestor):
            return False
        if method in vars(ancestor):
            return True
    return False
