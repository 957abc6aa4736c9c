"""What an operator can do to the model broker: commands, changes of the topic, and the last step of an upgrade."""

import asyncio

from nemesis.injectors.custom_injectors import CommandResult
from tests.model.record import Command
from tests.model.scenario import SLEEP, TRIM_CONSUMED, TRIM_TO_LENGTH, CommandStep
from tests.model.system import BROKER

REQUEST_S = 0.05
"""How long the broker takes for a change of a topic."""
START_S = 0.02
"""How long a program runs before it can fall asleep."""

FILE_ENDING = """

from tests.model.operations import WithOperations


class System(WithOperations, System):
    pass
"""
"""What the system file of a scenario with further steps has in addition."""


class ModelCommands:
    """Takes the place of `HostCommands`. A command acts in the middle of its time, on all replicas and durably."""

    def __init__(self, broker, host):
        self._broker = broker
        self._host = host
        steps = (step for step in broker.scenario.steps if isinstance(step, CommandStep))
        self._steps = {step.argv: step for step in steps}
        self._sleeps = {}  # the record of each command `sleep`, by the id of its step

    def check(self, faults):
        """Do nothing: the model's commands need no program."""

    def sleep_states(self):
        """Only `sleep` is ever asleep. A trim has a connection all the time, even if it removes nothing."""
        return {
            step_id: frozenset()
            for step_id, sleep in self._sleeps.items()
            if sleep.begun_s + START_S <= self._broker.now < sleep.ended_s
        }

    async def run(self, step_id, command, target_node):
        step = self._steps[tuple(command.argv)]
        now = self._broker.now
        recorded = Command(step.may_remove, begun_s=now, at_s=now + step.lasting_s / 2, ended_s=now + step.lasting_s)
        self._broker.record.commands.append(recorded)
        if step.action == SLEEP:
            self._sleeps[step_id] = recorded
        await asyncio.sleep(step.lasting_s / 2)
        for partition in self._broker.partitions:
            if step.partition in (None, partition.number) and partition.server(self._host) == partition.leader:
                for entry in _entries_to_remove(step, partition.readable(partition.leader)):
                    entry.is_removed = True
                    entry.message.removal = recorded
        await asyncio.sleep(step.lasting_s / 2)
        return CommandResult(argv=command.argv, host=self._host, exit_code=0)


def _entries_to_remove(step, entries):
    """Return the oldest of a partition's entries, as far as a command removes them."""
    if step.action == TRIM_TO_LENGTH:
        return entries[: max(0, len(entries) - step.length)]
    if step.action == TRIM_CONSUMED:
        unhandled = (number for number, entry in enumerate(entries) if entry.message.handled_s is None)
        return entries[: next(unhandled, len(entries))]
    return []


class WithOperations:
    """The methods of a system file for `alter` and `finalize`. The broker keeps the values, and acts on none."""

    def topic_changes(self, settings):
        return dict.fromkeys(
            ("limit", "partitions", "create-topic", "delete-topic", "create-group", "delete-group"), ""
        )

    async def alter_topic(self, node, topic, change, value):
        await asyncio.sleep(REQUEST_S)
        _broker_behind(node).topic_values[_value_key(topic, change)] = value

    def topic_value(self, node, topic, change):
        return _broker_behind(node).topic_values.get(_value_key(topic, change), 0)

    def finalize(self, node):
        _broker_behind(node).feature_level += 1
        return self.features(node)

    def features(self, node):
        return {"format": _broker_behind(node).feature_level}


def _value_key(topic, change):
    return topic, "exists" if change.startswith(("create-", "delete-")) else change


def _broker_behind(node):
    """Return the broker. Raises ConnectionRefusedError if this node does not work."""
    broker = BROKER.get()
    if not broker.works(node.name):
        raise ConnectionRefusedError
    return broker
