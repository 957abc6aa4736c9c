"""Explains losses that followed an operator's command in the test plan, and messages that it was allowed to delete.

The times fit a command if another node began to lead within 10 s of it, if the lost messages reach up to it, or if they
are the oldest of their queues.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

import numpy as np

from checkers.explanation.limit_explanations import last_eviction_ns
from checkers.explanation.losses.loss_sentences import sent_text
from checkers.explanation.losses.loss_story import LossExplanation
from checkers.facts.causes.loss_evidence import BEHIND_NS, Loss
from checkers.facts.causes.loss_times import surviving_sends
from checkers.facts.facts import Facts
from checkers.facts.faults.commands import MAX_EFFECT_DELAY_NS, recorded_command, removing_commands
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import Leadership, leaderships
from checkers.facts.queues.message_order import IN_FLIGHT_NS
from checkers.text.formatting import at, joined, many

AFTER_COMMAND: Final = "after-command"


def explain_by_command(facts: Facts, loss: Loss) -> LossExplanation | None:
    """Explain a loss by an operator's command; return None unless the times fit and no other fault can have taken the
    messages.

    The lab does not know what a command does, so the sentences say only what followed it.
    """
    commands = [fault for fault in facts.faults if fault.is_command and recorded_command(fault).argv]
    commands = [command for command in commands if command.inject_begin <= loss.missing_by]
    # The server's own eviction may have removed the messages, so no command is blamed.
    if not commands or last_eviction_ns(facts) >= loss.sent:
        return None
    return _explain_by_leader_change(facts, loss, commands) or _explain_by_removal(facts, loss, commands)


def _explain_by_leader_change(facts: Facts, loss: Loss, commands: Sequence[RecordedFault]) -> LossExplanation | None:
    """Explain a loss by a change of the leader that soon followed a command; return None if none fits.

    The lost messages must be from the last moments of the former leader, and no other fault may have been active then.
    """
    last_sent = facts.history.time_of(int(facts.history.sends.invoked[loss.rows].max()))
    leaders = leaderships(facts, loss.group)
    for former, successor in pairwise(leaders):
        before = [command for command in commands if command.inject_begin <= successor.first]
        suspects = [command for command in before if successor.after <= command.inject_end + MAX_EFFECT_DELAY_NS]
        went_to_former = last_sent <= max(former.before, successor.first) + IN_FLIGHT_NS
        if former.node == successor.node or not suspects or not went_to_former:
            continue
        is_recent = loss.first_ack >= suspects[0].inject_begin - BEHIND_NS
        if is_recent and not _has_other_fault(facts, suspects[0].inject_begin, max(successor.first, loss.last_ack)):
            return _explanation(f"{sent_text(loss)}.", _takeover_text(suspects, former, successor), suspects)
    return None


def _takeover_text(commands: Sequence[RecordedFault], former: Leadership, successor: Leadership) -> str:
    """Return the sentence that says who took over after these commands, and whether the former leader went on
    leading."""
    change = f"After {_commands_text(commands)}, {successor.node} took over at {at(successor.first)}"
    has_stayed = former.last > successor.first + IN_FLIGHT_NS
    return f"{change}, and {former.node} went on leading until {at(former.last)}." if has_stayed else f"{change}."


def _explain_by_removal(facts: Facts, loss: Loss, commands: Sequence[RecordedFault]) -> LossExplanation | None:
    """Explain a loss by commands that may have deleted the messages; return None if none fits.

    A command fits if the lost messages are the oldest of their queues, or a series that reaches up to the command or
    begins soon after it. It does not fit if one of them was read well after it.
    """
    are_oldest = _are_oldest(facts, loss)
    suspects = []
    for command in commands:
        is_earlier = loss.stored <= command.inject_end
        is_reached = command.inject_begin <= loss.gone_by and loss.gap_begin <= command.inject_end + BEHIND_NS
        was_read_later = loss.last_read > command.inject_end + MAX_EFFECT_DELAY_NS
        if (is_reached or (is_earlier and are_oldest)) and not was_read_later:
            suspects.append(command)
    if not suspects or _has_other_fault(facts, loss.sent, loss.missing_by):
        return None
    if loss.first_ack > suspects[-1].inject_end:
        return _explanation(f"{sent_text(loss)}.", f"The loss began right after {_commands_text(suspects)}.", suspects)
    subject = "it is" if len(loss.rows) == 1 else "they are"
    return _explanation(f"{sent_text(loss)}.", f"After {_commands_text(suspects)}, {subject} missing.", suspects)


def _are_oldest(facts: Facts, loss: Loss) -> bool:
    """Tell whether the lost messages were the oldest of their queues: no survivor was acknowledged before one of them
    was sent."""
    sends = facts.history.sends
    queue = facts.send_queue
    survivors = surviving_sends(facts)
    survivors = survivors[facts.logs.in_final_read_by_value[sends.value[survivors]]]
    for number in np.unique(queue[loss.rows]).tolist():
        last_lost = sends.invoked[loss.rows[queue[loss.rows] == number]].max()
        if (sends.returned[survivors[queue[survivors] == number]] < last_lost).any():
            return False
    return True


def _has_other_fault(facts: Facts, begin: int, end: int) -> bool:
    """Tell whether a fault of the cluster, other than a command, was active between two times or ended shortly
    before."""
    faults = (fault for fault in facts.cluster_faults if not fault.is_command)
    return any(fault.inject_begin <= end and begin <= fault.heal_end + MAX_EFFECT_DELAY_NS for fault in faults)


def _explanation(sent: str, sequel: str, commands: Sequence[RecordedFault]) -> LossExplanation:
    """Return the explanation of a loss from two sentences: when the messages were sent, and what followed the commands.

    A single command is quoted and blamed. Of several, none is, since each fits the times.
    """
    if len(commands) > 1:
        return LossExplanation(AFTER_COMMAND, (sent, sequel))
    line = f"The command was “{recorded_command(commands[0]).line}”."
    return LossExplanation(AFTER_COMMAND, (sent, sequel, line), faults=tuple(commands))


def _commands_text(commands: Sequence[RecordedFault]) -> str:
    """Return how a sentence names these commands, such as "the command f1 at 4.2 s"."""
    if len(commands) > 1:
        return f"the commands {joined([f'{command.id} at {at(command.inject_begin)}' for command in commands], 3)}"
    return f"the command {commands[0].id} at {at(commands[0].inject_begin)}"


def excused_text(facts: Facts) -> str:
    """Return the sentence that says how many acknowledged messages an operator's commands removed with the plan's
    permission (`may_remove`); "" if none."""
    if not (count := facts.excused_count):
        return ""
    removals = facts.retention.by_commands
    removing = removing_commands(facts.faults)
    commands = [removing[number] for number in np.unique(removals.command[removals.excused])]
    gone = f"{many(count, 'acknowledged message')} {'is' if count == 1 else 'are'} gone"
    return f"{gone} after {_commands_text(commands)}, as the plan allows with may_remove."
