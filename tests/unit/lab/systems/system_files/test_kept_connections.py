"""A kept connection answers as a new one would, also after the server has closed it."""

import http.server
import socket
import threading
from types import SimpleNamespace

import pytest

from lab.systems.nats.connections import PageRefusedError, monitoring
from lab.systems.system_files.kept_connections import close_connections, keep_connections, kept
from lab.systems.valkey.connections import connect


class Pages(http.server.BaseHTTPRequestHandler):
    """Answers with the client's port. After /last it closes the connection without notice, as a killed server does."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        body = b"%d" % self.client_address[1]
        self.send_response(404 if self.path == "/missing" else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
        self.close_connection = self.path == "/last"


@pytest.fixture
def node():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Pages) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield SimpleNamespace(address="127.0.0.1", access={"http_port": server.server_port})
        close_connections()
        server.shutdown()


def test_only_a_polling_thread_keeps_its_connection_to_nats(node):
    assert monitoring(node, "jsz") != monitoring(node, "jsz")
    keep_connections()
    port = monitoring(node, "jsz")
    with pytest.raises(PageRefusedError, match="404"):
        monitoring(node, "missing")
    assert monitoring(node, "last") == port
    assert monitoring(node, "jsz") != port


def test_the_library_of_valkey_connects_again_after_a_restart():
    def serve_one_ping(listener):
        with listener.accept()[0] as connection:
            while b"PING" not in (commands := connection.recv(4096)):
                connection.sendall(b"+OK\r\n" * commands.count(b"CLIENT"))
            connection.sendall(b"+PONG\r\n")

    keep_connections()
    try:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            for _ in range(2):
                incarnation = threading.Thread(target=serve_one_ping, args=[listener], daemon=True)
                incarnation.start()
                with kept("node", lambda: connect(*listener.getsockname(), socket_timeout=60)) as server:
                    assert server.ping()
                incarnation.join()
    finally:
        close_connections()
