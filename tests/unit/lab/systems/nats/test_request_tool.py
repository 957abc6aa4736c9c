"""The tool nats-request, against a server on the loopback interface that answers one request."""

import socket
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

pytest.importorskip("nats")

from lab.systems.nats import request_tool


def received_request(listener, answer):
    """Serve one client, and return the subject and the body of its request. Without an answer, close the connection."""
    connection, _ = listener.accept()
    request = None
    with connection, connection.makefile("rwb", buffering=0) as stream:
        stream.write(b'INFO {"max_payload": 1024}\r\n')
        while words := stream.readline().split():
            if words[0] == b"PING":
                stream.write(b"PONG\r\n")
            elif words[0] == b"SUB":
                subscription = words[-1]
            elif words[0] == b"PUB":
                request = words[1], stream.readline().strip()
                if answer is None:
                    break
                stream.write(b"MSG %s %s %d\r\n%s\r\n" % (words[2], subscription, len(answer), answer))
    return request


@pytest.mark.parametrize(
    ("answer", "code"), [(b'{"success": true}', 0), (b"no error", 0), (b'{"error": {"code": 404}}', 1), (None, 1)]
)
def test_the_exit_code_tells_an_answer_from_a_refusal_and_from_none(answer, code, monkeypatch, capsys):
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as threads:
        listener.settimeout(60)
        monkeypatch.setenv("NATS_URL", f"nats://127.0.0.1:{listener.getsockname()[1]}")
        monkeypatch.setattr(sys, "argv", ["nats-request", "$JS.API.STREAM.PURGE.lab", '{"keep": 1}'])
        monkeypatch.setattr(request_tool, "ANSWER_S", 60 if answer else 1)
        request = threads.submit(received_request, listener, answer)
        assert request_tool.main() == code
        assert request.result() == (b"$JS.API.STREAM.PURGE.lab", b'{"keep": 1}')
    assert capsys.readouterr().out == (f"{answer.decode()}\n" if answer else "")
