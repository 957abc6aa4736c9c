"""Makes the calls that our proxy and Apache's treat differently, at the proxy in ROCKETMQ_ENDPOINTS.

    python differences.py PATIENCE_S       # how long to wait for a message that should come again

Each probe has the topic of its own name. The last line of the output is a JSON object with the result of each call.
The cluster needs the short times of `test_same_proxy_answers.py`.
"""

import faulthandler
import json
import os
import queue
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import grpc
from rocketmq import ClientConfiguration, Credentials, FilterExpression, SimpleConsumer
from rocketmq.grpc_protocol import definition_pb2 as types
from rocketmq.grpc_protocol import service_pb2 as calls
from rocketmq.grpc_protocol import service_pb2_grpc

ENDPOINT = os.environ["ROCKETMQ_ENDPOINTS"]
CALL_S = 60
POLL_S = 5
LATE_S = 2.5
"""Half of the time by which Apache's redeliveries and check-backs are later than ours."""
RESERVED = (
    "ARRIVE_TIME", "BUYER_ID", "CORRECTION_FLAG", "CORRELATION_ID", "DUP_INFO", "EXTEND_UNIQ_INFO", "INSTANCE_ID",
    "MQ2_FLAG", "MSG_TYPE", "PUSH_REPLY_TIME", "REPLY_TO_CLIENT", "TRANSFER_FLAG", "TTL",
)  # fmt: skip


class Client:
    """Makes calls about one topic without the checks that the official client makes first."""

    def __init__(self, topic, group=None):
        self.stub = service_pb2_grpc.MessagingServiceStub(
            grpc.insecure_channel(ENDPOINT, [("grpc.enable_http_proxy", 0)])
        )
        self.metadata = [("x-mq-client-id", uuid.uuid4().hex), ("x-mq-language", "PYTHON")]
        self.metadata.append(("x-mq-client-version", "5.1.2"))
        self.topic = {"name": topic}
        self.group = {"name": group or topic}

    def call(self, method, **fields):
        request = getattr(calls, f"{method}Request")(**fields)
        return getattr(self.stub, method)(request, metadata=self.metadata, timeout=CALL_S)

    def connect(self, **settings):
        commands = queue.Queue()
        commands.put(calls.TelemetryCommand(settings=settings))
        self.stream = self.stub.Telemetry(iter(commands.get, None), metadata=self.metadata)
        next(self.stream)
        return self

    def subscribe(self):
        entry = {"topic": self.topic, "expression": {"type": types.TAG, "expression": "*"}}
        subscription = {"group": self.group, "subscriptions": [entry]}
        return self.connect(client_type=types.SIMPLE_CONSUMER, subscription=subscription)

    def message(self, body="a", properties=None, **system):
        system = {"message_id": uuid.uuid4().hex.upper(), "message_type": types.NORMAL, **system}
        seconds, nanos = divmod(time.time_ns(), 10**9)
        system["born_timestamp"] = {"seconds": seconds, "nanos": nanos}
        return {"topic": self.topic, "body": body.encode(), "system_properties": system, "user_properties": properties}

    def send(self, *arguments, **system):
        return self.call("SendMessage", messages=[self.message(*arguments, **system)])

    def send_half(self, **system):
        return self.send(message_type=types.TRANSACTION, **system)

    def commit(self, half):
        ids = {"message_id": half.message_id, "transaction_id": half.transaction_id}
        return self.call("EndTransaction", topic=self.topic, resolution=types.COMMIT, **ids).status.code

    def receive(self, wait_s=POLL_S, invisible_s=600, expression="*", kind=types.TAG):
        """Return the first messages that come within `wait_s`, or "refused"."""
        deadline = time.monotonic() + wait_s - 0.5
        while time.monotonic() < deadline:
            stream = self.call(
                "ReceiveMessage",
                group=self.group,
                message_queue={"topic": self.topic, "id": -1, "broker": {"name": "broker-a"}},
                filter_expression={"type": kind, "expression": expression},
                batch_size=32,
                invisible_duration={"seconds": invisible_s},
                long_polling_timeout={"seconds": POLL_S},
            )
            responses = list(stream)
            if responses[0].status.code not in (types.OK, types.MESSAGE_NOT_FOUND):
                return "refused"
            if messages := [response.message for response in responses if response.HasField("message")]:
                return messages
        return []


def bodies(messages):
    return messages if messages == "refused" else sorted(message.body.decode() for message in messages)


def sends():
    client = Client("sends")
    for name in (*RESERVED, "COLOUR"):
        yield f"property {name}", client.send(properties={name: "1"}).status.code
    yield "U+0085 in a property", client.send(properties={"a": "b\x85"}).status.code
    yield "U+0085 in a tag", client.send(tag="b\x85").status.code
    yield "U+0085 in a key", client.send(keys=["b\x85"]).status.code
    yield "U+00A0 in a property", client.send(properties={"a": "b\xa0订单"}).status.code
    messages = [client.message(), Client("polls").message()]
    yield "batch of two topics", client.call("SendMessage", messages=messages).status.code


def names():
    endpoints = {"scheme": types.IPv4, "addresses": [{"host": ENDPOINT.partition(":")[0], "port": 8081}]}
    client = Client("sends", "CID_RMQ_SYS_x")
    yield (
        "system group",
        client.call("QueryAssignment", topic=client.topic, group=client.group, endpoints=endpoints).status.code,
    )
    yield "system topic", client.call("QueryRoute", topic={"name": "SELF_TEST_TOPIC"}, endpoints=endpoints).status.code


def polls():
    configuration = ClientConfiguration(ENDPOINT, Credentials())
    consumer = SimpleConsumer(configuration, "polls", {"polls": FilterExpression()}, await_duration=1)
    consumer.startup()
    result = "settings"
    while "settings" in result:  # Apache's proxy fails until the consumer's settings have arrived
        try:
            consumer.receive(8, 600)
            result = "served"
        except Exception as error:
            result = "40018" if "40018" in str(error) else str(error)
    yield "await_duration=1", result


def filters():
    for value in ("5", "20"):
        Client("filters").send(value, {"a": value})
    expressions = [(types.TAG, " * "), (types.TAG, " "), (types.TAG, "*")]
    expressions += [(types.SQL, f"a > {number}") for number in ("0.0", "1e-300", "010", "10", "0L AND a > 10")]

    def select(number):
        client = Client("filters", f"filters-{number}").subscribe()
        kind, expression = expressions[number]
        selected = bodies(client.receive(expression=expression, kind=kind))
        if len(selected) == 1:  # the other message may come in an answer of its own
            selected = sorted(selected + bodies(client.receive(expression=expression, kind=kind)))
        return f"filter {expression!r}", selected

    yield from ThreadPoolExecutor(len(expressions)).map(select, range(len(expressions)))


def handles():
    client = Client("handles").subscribe()
    client.send()
    (message,) = client.receive(CALL_S)
    time.sleep(0.01)  # a handle has its time in milliseconds
    system = message.system_properties
    entry = {"message_id": system.message_id, "receipt_handle": system.receipt_handle}
    about = {"group": client.group, "topic": client.topic}
    client.call("ChangeInvisibleDuration", invisible_duration={"seconds": 1}, **about, **entry)
    code = client.call("AckMessage", entries=[entry], **about).status.code
    yield "acknowledgement with the old handle", [code, bodies(client.receive(float(sys.argv[1])))]


def redeliveries():
    client = Client("redeliveries").subscribe()
    client.send()
    client.receive(CALL_S, invisible_s=1)
    visible_at = time.monotonic() + 1
    assert bodies(client.receive(CALL_S)) == ["a"]
    yield "redelivery", "late" if time.monotonic() - visible_at > LATE_S else "at once"


def late_commits():
    client = Client("late_commits").subscribe()
    producer = Client("late_commits")  # it has no stream, so no check-back reaches it
    (half,) = producer.send_half(orphaned_transaction_recovery_duration={"seconds": 1}).entries
    time.sleep(1.5)
    yield "commit after the immunity time", [producer.commit(half), bodies(client.receive())]


def commits():
    client = Client("commits")
    (half,) = client.send_half().entries
    yield "two commits", [client.commit(half), client.commit(half)]
    yield (
        "recovery duration of 2 h",
        client.send_half(orphaned_transaction_recovery_duration={"seconds": 7200}).status.code,
    )


def check_backs():
    """The second half message is sent right after a round of checks, so Apache's broker takes its longest time."""
    client = Client("check_backs")
    client.connect(client_type=types.PRODUCER, publishing={"topics": [client.topic]})
    client.call("Heartbeat", client_type=types.PRODUCER)
    for _ in range(2):
        (half,) = client.send_half().entries
        due_at = time.monotonic() + 1
        asked = (command.recover_orphaned_transaction_command.message for command in client.stream)
        next(message for message in asked if message.system_properties.message_id == half.message_id)
    yield "first check-back", "late" if time.monotonic() - due_at > LATE_S else "at once"


def main():
    faulthandler.dump_traceback_later(2 * CALL_S, exit=True)  # shows which probe waits in vain
    while Client("sends").send().status.code != types.OK:  # Apache's proxy may not know the topics yet
        time.sleep(0.5)
    probes = (sends, names, polls, filters, handles, redeliveries, late_commits, commits, check_backs)
    results = ThreadPoolExecutor(len(probes)).map(list, [probe() for probe in probes])
    os.write(1, json.dumps(dict(pair for pairs in results for pair in pairs)).encode() + b"\n")


if __name__ == "__main__":
    try:
        main()
    except Exception:
        sys.excepthook(*sys.exc_info())
        os._exit(1)
    os._exit(0)  # the threads of the streams never end
