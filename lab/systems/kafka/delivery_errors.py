"""Separates librdkafka's own timeouts and connection errors from the errors of a broker; it reports all alike."""

from typing import Final

from confluent_kafka import KafkaError, KafkaException

_TIMEOUTS: Final = (KafkaError._MSG_TIMED_OUT, KafkaError._TIMED_OUT, KafkaError._TIMED_OUT_QUEUE)
_LOST_CONNECTIONS: Final = (KafkaError._TRANSPORT, KafkaError._ALL_BROKERS_DOWN)


def delivery_exception(error: KafkaError) -> Exception:
    """Return the exception for the error in the delivery report of a message."""
    if error.code() in _TIMEOUTS:
        return TimeoutError(error.str())
    if error.code() in _LOST_CONNECTIONS:
        return ConnectionError(error.str())
    refusal: Exception = KafkaException(error)
    return refusal
