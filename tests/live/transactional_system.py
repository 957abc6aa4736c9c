"""A system file with transactions, for tests. Its one broker shows messages once they are committed."""

import json
import socket
import socketserver
import sys
import threading
from collections import defaultdict

from lab.systems.system_files.api import Program, Promise, Status

PORT = 7000


class System:
    election_s = None

    def promise(self, settings, node_count):
        return Promise(copies=1, synced=False, written=False)

    def program(self, node):
        return Program([sys.executable, "-P", __file__, node.address], port=PORT, ping=b'["count", ""]\n')

    def create(self, node, topic):
        self.status(node, topic)

    def status(self, node, topic):
        return Status(node.name, position=ask(node, "count", topic))

    def client(self, nodes):
        return Client(nodes[0])

    def transactor(self, nodes, name, timeout_s):
        return Transactor(nodes[0], name)


def ask(node, *request):
    with socket.create_connection((node.address, PORT), timeout=20) as connection, connection.makefile("rb") as answers:
        connection.sendall(json.dumps(request).encode() + b"\n")
        return json.loads(answers.readline())


class Client:
    def __init__(self, node):
        self.node = node

    def send(self, topic, body, timeout_s):
        return ask(self.node, "append", topic, body.hex(), True)

    def ends(self, topic):
        return 0, ask(self.node, "count", topic)

    def read(self, topic, position, limit):
        return [(place, bytes.fromhex(body)) for place, body in ask(self.node, "read", topic, position)[:limit]]

    def close(self):
        pass


class Transactor:
    def __init__(self, node, name):
        self.node = node
        self.name = name
        self.sent = []
        self.position = None

    def begin(self):
        self.sent = []
        self.position = None

    def send(self, topic, body):
        self.sent.append((topic, ask(self.node, "append", topic, body.hex(), False)))
        return self.sent[-1][1]

    def consumed(self, topic, position):
        self.position = position

    def progress(self, topic):
        return ask(self.node, "progress", self.name)

    def commit(self):
        ask(self.node, "commit", self.name, self.sent, self.position)

    def abort(self):
        pass

    def close(self):
        pass


def serve(address):
    lock = threading.Lock()
    logs = defaultdict(list)
    progress = defaultdict(int)

    def answer(verb, name, *arguments):
        if verb == "append":
            logs[name].append(list(arguments))  # the body, and whether it is committed
            return len(logs[name]) - 1
        if verb == "commit":
            for topic, position in arguments[0]:
                logs[topic][position][1] = True
            progress[name] = arguments[1] or progress[name]
        if verb == "read":
            return [(at, body) for at, (body, is_there) in enumerate(logs[name]) if is_there and at >= arguments[0]]
        return len(logs[name]) if verb == "count" else progress[name]

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            for line in self.rfile:
                with lock:
                    result = answer(*json.loads(line))
                self.wfile.write(json.dumps(result).encode() + b"\n")

    socketserver.ThreadingTCPServer.request_queue_size = 128
    socketserver.ThreadingTCPServer((address, PORT), Handler).serve_forever()


if __name__ == "__main__":
    serve(sys.argv[1])
