"""Tells the patch writer how Valkey's settings are spelled in users' files, and changed in a running cluster."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from lab.advice.config_parsing.editing import Changing, Editing, ManualStep, Member, Shape, Spelling, StepKind, running
from lab.plan.settings.declared import Scope
from lab.systems.valkey.settings import is_of_sentinel

_IN_CODE: Final = {
    "wait": "Let producers call `WAIT {0} TIMEOUT` after each send, and send again if it returns less than {0}.",
    "client.receive": "Let workers take each job with BLMOVE into a list of their own, remove it there with LREM when "
    "it is done, and return the jobs of dead workers to the queue. A job may then run twice.",
    "client.noack": "Let consumers read without NOACK, and call XACK after they have handled a message.",
}
_CLIENT: Final = ("redis-cli", "-h", "HOST")  # Valkey installs it under this name, too
_APPEND_ONLY_WITH_SPOTAHOME: Final = (
    running(
        "The operator applies `customConfig` only after a start, so a server still restarts from its snapshot. Deploy "
        "`appendonly yes` there, and wait until `INFO persistence` of each server shows that the rewrite has ended."
    ),
    running("Only then set `spec.redis.command` to `[redis-server, /redis/redis.conf, --appendonly, 'yes']`."),
)


def _steps(change: Changing) -> Iterator[ManualStep]:
    if change.name in _IN_CODE:
        yield ManualStep(StepKind.APPLICATION, _IN_CODE[change.name].format(change.value))
    if change.is_operated and change.name == "appendonly":
        yield from _APPEND_ONLY_WITH_SPOTAHOME
    if change.scope is not Scope.SERVER or change.is_operated:
        return
    if is_of_sentinel(change.name):
        words = ("SENTINEL", "SET", change.topic.name if change.topic else "MASTER", change.key, change.value)
        yield running("Sentinels rewrite their files. Run for each:", *_CLIENT, "-p", "26379", *words)
        return
    step = running("Restart the servers, or run for each:", *_CLIENT, "CONFIG", "SET", change.key, change.value)
    if change.name == "appendonly":
        text = (
            "A server that restarts with `appendonly yes` and has no such file yet starts empty. Run this for each, "
            "and wait until `INFO persistence` shows that the rewrite has ended:"
        )
        step = replace(step, kind=StepKind.PREREQUISITE, text=text)
    yield step


def _members(kind: str, change: Changing) -> Iterator[Member]:
    if kind == "RedisFailover" and not is_of_sentinel(change.name):
        yield Member(("spec", "redis", "customConfig"), f"{change.key} {change.value}", Shape.LIST_OF_LINES)


def _spelling(change: Changing) -> Spelling | None:
    if change.name == "wait":
        return Spelling(f"WAIT {change.value} TIMEOUT", "the code of the producers")
    if change.name == "client.receive":
        return Spelling(change.value.upper(), "the code of the consumers")
    if change.name == "client.noack":
        return Spelling("XACK STREAM GROUP ID", "the code of the consumers")
    if not is_of_sentinel(change.name):
        return None
    option = "monitor MASTER HOST PORT" if change.name == "quorum" else f"{change.key} MASTER"
    return Spelling(f"sentinel {option} {change.value}", "sentinel.conf")


EDITING: Final = Editing(
    steps=_steps,
    spelling=_spelling,
    separator=" ",
    beside=lambda change: "appendonly" if change.scope is Scope.SERVER and not is_of_sentinel(change.name) else "",
    members=_members,
    options=lambda key, value: (f"--{key}", value),
    programs={r"(.*library/|docker\.io/)?redis": "redis-server", r"(.*/)?valkey/valkey": "valkey-server"},
    option_variables={
        r".*bitnami\w*/redis": "REDIS_EXTRA_FLAGS",
        r".*bitnami\w*/valkey": "VALKEY_EXTRA_FLAGS",
        r".*redis-stack(-server)?": "REDIS_ARGS",
    },
)
