"""Starts and stops a master's services that delay or hide messages: delay levels, timers, transactions and POP."""

from collections.abc import Callable

from nodes.broker.header_fields import RequestError
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.visibility.delayed_delivery import DelayedDelivery
from nodes.broker.visibility.held_messages import HeldMessages
from nodes.broker.visibility.pop import PopProcessor
from nodes.broker.visibility.timers import Timers, is_timer_message
from nodes.broker.visibility.transactions import Transactions
from nodes.remoting import message as layout
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.connection import Handler
from nodes.store.results import MessageIn

__all__ = ["Deliveries"]


class Deliveries:
    """Starts and stops delay levels, timers, transactions and POP together, whenever the role changes."""

    def __init__(self, core: BrokerCore) -> None:
        self.levels = DelayedDelivery(core)
        self.timers = Timers(core)
        self.transactions = Transactions(core)
        self.pops = PopProcessor(core)

    def handlers(self) -> dict[RequestCode, Handler]:
        """Return the handler of each request code that these parts serve."""
        return self.timers.handlers() | self.transactions.handlers() | self.pops.handlers()

    def start(self, safe_end: Callable[[], int]) -> None:
        """Begin, because this node has become master. `safe_end` returns the log offset up to which copies are safe."""
        self.levels.start(safe_end)
        self.pops.start(safe_end)
        self.transactions.start()
        self.timers.start()

    def stop(self) -> None:
        """End, because this node is no longer master."""
        self.levels.stop()
        self.pops.stop()
        self.transactions.stop()
        self.timers.stop()

    def hold(self, message: MessageIn, *, is_redirected: bool) -> tuple[HeldMessages, dict[str, str]] | None:
        """Address a half message or a timer message to the internal queue in which it waits. Raises RequestError.

        Returns the part that must be told when it is stored, and more header fields for the answer; None for other
        messages. `is_redirected` says that it goes to a delay level or to dead letters, which a timer does not change.
        """
        properties = layout.decode_properties(message.properties)
        if properties.get(layout.TRAN_MSG, "").lower() == "true":
            if is_redirected or is_timer_message(properties):
                raise RequestError(ResponseCode.MESSAGE_ILLEGAL, "a transactional message cannot be delayed")
            return self.transactions, self.transactions.hold(message, properties)
        if message.sys_flag & layout.SYS_TRANSACTION_MASK:
            raise RequestError(ResponseCode.MESSAGE_ILLEGAL, f"flags of a transaction need {layout.TRAN_MSG}=true")
        if is_redirected or not is_timer_message(properties):
            return None
        fields = self.timers.hold(message, properties)
        return None if fields is None else (self.timers, fields)
