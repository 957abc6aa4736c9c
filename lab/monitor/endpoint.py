"""Serves the Prometheus metrics of `lab monitor` over HTTP. Unfinished requests cannot exhaust it or block a scrape."""

import contextlib
import socket
import threading
import time
from collections.abc import Callable
from typing import Any, Final, cast
from wsgiref.simple_server import WSGIRequestHandler, make_server

from prometheus_client import CollectorRegistry, make_wsgi_app
from prometheus_client.exposition import ThreadingWSGIServer
from prometheus_client.registry import Collector

from lab.errors import SetupError

REQUESTS_MAX: Final = 32
"""The largest number of simultaneous requests, each of which has a thread. A further request ends the oldest one that
has not arrived completely; if all have, the new one is refused."""
REQUEST_TIMEOUT_S: Final = 30.0
"""The time limit of a request, from the connection to the last byte of the answer."""
TIMEOUT: Final = "408 Request Timeout"
BUSY: Final = "503 Service Unavailable"


def serve(
    metrics: Collector,
    host: str,
    port: int,
    complain: Callable[[str], None],
    *,
    requests_max: int = REQUESTS_MAX,
    timeout_s: float = REQUEST_TIMEOUT_S,
) -> int:
    """Serve /metrics until the program ends, and return the port. Raises SetupError.

    ``complain`` is called with a line of text for each request that was ended or refused.
    """
    registry = CollectorRegistry(auto_describe=False)
    registry.register(metrics)

    class Server(_Server):
        pass

    try:
        Server.address_family = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)[0][0]
        server = make_server(host, port, make_wsgi_app(registry), Server, _Handler)
    except OSError as error:
        raise SetupError(f"cannot listen on {host}:{port}: {error.strerror or error}") from None
    server.complain = complain
    server.requests_max = requests_max
    server.timeout_s = timeout_s
    threading.Thread(target=server.serve_forever, name="metrics", daemon=True).start()
    return int(server.server_port)


class _Server(ThreadingWSGIServer):
    """An HTTP server with one thread for each request. `open` has the start time of each request until its connection
    is closed."""

    complain: Callable[[str], None]
    requests_max: int
    timeout_s: float

    def __init__(self, *args: Any, **settings: Any) -> None:
        self.open: dict[socket.socket, float] = {}
        self.whole: set[socket.socket] = set()
        """Requests that have arrived completely and are being answered."""
        super().__init__(*args, **settings)

    def process_request(self, request: Any, client_address: Any) -> None:
        """Start to read a request, or refuse it if there are too many."""
        if len(self.open) >= self.requests_max:
            unfinished = next(
                (unfinished_request for unfinished_request in list(self.open) if unfinished_request not in self.whole),
                None,
            )
            reason = f"more than {self.requests_max} requests at a time"
            self._end(request if unfinished is None else unfinished, BUSY, reason)
            if unfinished is None:
                with contextlib.suppress(OSError):
                    request.recv(
                        65536, socket.MSG_DONTWAIT
                    )  # closing a socket with unread bytes would discard the answer
                self.shutdown_request(request)
                return
        self.open[request] = time.monotonic()
        super().process_request(request, client_address)

    def service_actions(self) -> None:
        """End requests that exceed the time limit. Called after each connection, and twice a second."""
        now_s = time.monotonic()
        for request, began_s in list(self.open.items()):
            if now_s - began_s > self.timeout_s:
                self._end(request, TIMEOUT, f"not done within {self.timeout_s:g} s")

    def shutdown_request(self, request: Any) -> None:
        """Forget a request whose thread has finished."""
        self.open.pop(request, None)
        self.whole.discard(request)
        super().shutdown_request(request)

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore errors of single connections: a client that has disconnected is no defect of this program."""

    def _end(self, request: socket.socket, status: str, reason: str) -> None:
        self.open.pop(request, None)
        with contextlib.suppress(OSError):
            peer = request.getpeername()
            self.complain(f"a request for metrics from {peer[0]}:{peer[1]} was ended: {reason}")
            if request not in self.whole:
                answer = f"HTTP/1.0 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n".encode()
                request.send(answer, socket.MSG_DONTWAIT)
            request.shutdown(socket.SHUT_RDWR)  # wakes up its thread, which then closes the socket


class _Handler(WSGIRequestHandler):
    """Reads requests without logging them."""

    def parse_request(self) -> bool:
        """Read the request line and the headers, and note that they are complete."""
        is_complete = super().parse_request()
        if is_complete:
            cast(_Server, self.server).whole.add(self.request)
        return is_complete

    def log_message(self, *args: Any) -> None:
        """Log nothing: each scrape would add a line."""
