"""Works out from a history what each queue has stored, in which order, and what its consumers have received.

A *queue* is one ordered sequence of messages: a queue of a RocketMQ topic, a Kafka partition or a stream. From a *work
queue*, consuming removes the message. An *entry* is one message in the response to one read.
"""
