"""A system file of several versions, with a tiny broker that survives a roll only if that waits for each node.

Two nodes keep the messages in memory. The first one leads, and the second copies from it. A node that is started again
opens its port at once, and takes `catch_up` seconds before it copies the messages from the other one. A store has only
the number of its format: version 2.0 raises it, and the versions 1.x refuse such a store.
"""

import contextlib
import json
import os
import signal
import socket
import socketserver
import sys
import threading
import time
from pathlib import Path
from typing import ClassVar

PORT = 7000

if __name__ != "__main__":  # the broker starts faster without the lab
    from brokerlab.system import NotStored, Program, Promise, Status


class System:
    election_s = None
    settings: ClassVar = {"catch_up": "0.5"}

    def promise(self, settings, node_count):
        return Promise(copies=1, synced=False, written=False)

    def program(self, node):
        arguments = [node.version, node.settings["catch_up"], node.store, node.address, *node.peers.values()]
        return Program([sys.executable, "-IS", __file__, *arguments], PORT, b'["state"]\n')

    def create(self, node, topic):
        pass

    def status(self, node, topic):
        state = ask(node.address, "state")
        return Status(next(iter(node.peers)) if state["ready"] else None, end=state["end"], position=state["end"])

    def version(self, node):
        return ask(node.address, "state")["version"]

    def read_settings(self, node, topic):
        return {"catch_up": ask(node.address, "state")["catch_up"]}

    def client(self, nodes):
        return Client(next(iter(nodes[0].peers.values())))


class Client:
    def __init__(self, address):
        self.socket = socket.create_connection((address, PORT), timeout=10)
        self.answers = self.socket.makefile("rb")

    def send(self, topic, body, timeout_s):
        self.socket.settimeout(timeout_s)
        if (position := self.ask("append", body.hex())) is None:
            raise NotStored("the node does not serve")
        return position

    def ends(self, topic):
        return 0, len(self.ask("read", 0))

    def read(self, topic, position, limit):
        return list(enumerate(map(bytes.fromhex, self.ask("read", position)[:limit]), position))

    def close(self):
        self.answers.close()
        self.socket.close()

    def ask(self, *request):
        self.socket.sendall(json.dumps(request).encode() + b"\n")
        return json.loads(self.answers.readline())


def ask(address, *request):
    with contextlib.closing(Client(address)) as client:
        return client.ask(*request)


class Broker:
    def __init__(self, version, catch_up):
        self.state = {"version": version, "catch_up": catch_up, "ready": False}
        self.messages = []
        self.changed = threading.Condition()
        self.is_closing = False
        self.copied = None  # how many messages a connected follower has

    def answer(self, verb, *arguments):
        with self.changed:
            if verb == "state":
                return self.state | {"end": len(self.messages)}
            if not self.state["ready"] or (verb == "append" and self.is_closing):
                return None
            if verb == "append":
                self.messages += arguments
                return len(self.messages) - 1
            if verb == "follow":
                self.copied = arguments[0]
                self.changed.notify_all()
            return self.messages[arguments[0] :]

    def lose_follower(self):
        with self.changed:
            self.copied = None
            self.changed.notify_all()

    def close(self, *_):
        """End when a connected follower has everything."""
        with self.changed:
            self.is_closing = True
            self.changed.wait_for(lambda: self.copied in (None, len(self.messages)))
            os._exit(0)

    def follow(self, leader):
        while True:
            with contextlib.suppress(OSError, ValueError), contextlib.closing(Client(leader)) as client:
                while (fresh := client.ask("follow", len(self.messages))) is not None:
                    self.messages += fresh
                    self.state["ready"] = True
                    time.sleep(0.05)
            time.sleep(0.05)


def serve(version, catch_up, store, address, leader, follower):
    sys.stderr.write(f"starting version {version}\n")
    marker = Path(store, "format")
    own_format = version.partition(".")[0]
    is_restart = marker.exists()
    if is_restart and marker.read_text() > own_format:
        sys.exit(f"fatal: cannot read a store of format {marker.read_text()}\nshutting down")
    marker.write_text(own_format)
    broker = Broker(version, catch_up)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            request = [""]
            with contextlib.suppress(OSError):
                for request in map(json.loads, self.rfile):
                    self.wfile.write(json.dumps(broker.answer(*request)).encode() + b"\n")
            if request[0] == "follow":
                broker.lose_follower()

    def join():
        time.sleep(float(catch_up) if is_restart else 0)
        if address == follower:
            broker.follow(leader)
        if is_restart:
            broker.messages = ask(follower, "read", 0) or []
        broker.state["ready"] = True

    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer.request_queue_size = 128
    server = socketserver.ThreadingTCPServer((address, PORT), Handler)
    signal.signal(signal.SIGTERM, broker.close)
    threading.Thread(target=join, daemon=True).start()
    server.serve_forever()


if __name__ == "__main__":
    serve(*sys.argv[1:])
