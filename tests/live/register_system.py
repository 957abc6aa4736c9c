"""A system file without messages: one node that keeps registers in a synced log. Run as a program, it is that node."""

import json
import os
import socket
import socketserver
import sys
import threading
from pathlib import Path

PORT = 7400


def serve(log_path, flaw):
    """Answer each line [name, key, value] with the key's value, or with "no" for a failed comparison."""
    versions = {}
    lock = threading.Lock()
    encoding = "utf-16-le" if flaw == "encoded" else "utf-8"
    log = log_path.open("a", encoding=encoding)
    for key, value in map(json.loads, log_path.read_text(encoding).splitlines()):
        versions.setdefault(key, [None]).append(value)

    def answer(name, key, value):
        values = versions.setdefault(key, [None])
        if name == "read":
            return values[-3:][0] if flaw == "stale" else values[-1]
        if name == "cas":
            expected, value = value
            if expected != values[-1]:
                return "no"
        print(json.dumps([key, value]), file=log, flush=True)
        os.fsync(log)
        values.append(value)
        return None

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            for line in self.rfile:
                with lock:
                    result = answer(*json.loads(line))
                self.wfile.write(json.dumps(result).encode() + b"\n")

    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer(("", PORT), Handler).serve_forever()


if __name__ == "__main__":
    serve(Path(sys.argv[1]), sys.argv[2])

from brokerlab.system import Program, Promise, Status  # noqa: E402 - the node starts faster without them
from brokerlab.workload import Operation, Rejected  # noqa: E402


class Client:
    def __init__(self, node):
        with socket.create_connection((node.address, PORT), 1) as connection:
            self.stream = connection.makefile("rw")

    def invoke(self, operation, timeout_s):
        print(json.dumps([operation.name, operation.key, operation.value]), file=self.stream, flush=True)
        result = json.loads(self.stream.readline())
        if result == "no":
            raise Rejected
        return result

    def close(self):
        self.stream.close()


class Workload:
    """read, write and compare registers"""

    model = "cas-register"
    reads = ("read",)

    def operations(self, process):
        while True:
            yield Operation("write", key=process.key, value=process.fresh())
            seen = yield Operation("read", key=process.key)
            yield Operation("cas", key=process.key, value=[seen.value, process.fresh()])

    def client(self, node):
        return Client(node)


class System:
    election_s = None

    def __init__(self):
        self.settings = {"flaw": "none"}
        self.workloads = {"register": Workload}

    def promise(self, settings, node_count):
        return Promise(copies=1, synced=True)

    def program(self, node):
        flaw = node.settings["flaw"]
        folder = node.folder if flaw == "elsewhere" else node.store
        return Program([sys.executable, __file__, folder / "log", flaw], PORT, ping=b'["read", "", null]\n')

    def status(self, node, topic):
        client = Client(node)
        try:
            client.invoke(Operation("read"), 1)
        finally:
            client.close()
        return Status(node.name)
