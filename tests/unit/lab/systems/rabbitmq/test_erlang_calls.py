"""The call to an Erlang node, against a server that follows the manual's handshake. Real nodes: tests/live."""

import hashlib
import socketserver
import struct
import threading

import pytest

from lab.systems.rabbitmq import erlang

CHALLENGE = 4_000_000_000


class Node(socketserver.StreamRequestHandler):
    def packet(self, size):
        return self.rfile.read(int.from_bytes(self.rfile.read(size)))

    def answer(self, size, data):
        self.wfile.write(len(data).to_bytes(size) + data)

    def handle(self):
        self.packet(2)
        self.answer(2, b"snamed:\x00\x03a@b\x00\x00\x00\x07")
        self.answer(2, b"N" + struct.pack(">QII", 0, CHALLENGE, 1) + b"\x00\x08rabbit@b")
        if self.packet(2)[5:] != hashlib.md5(f"secret{CHALLENGE}".encode(), usedforsecurity=False).digest():
            return
        self.answer(2, b"a" + bytes(16))
        self.server.question = self.packet(4)
        self.answer(4, b"")
        self.answer(4, b"p\x83h\x03a\x02...\x83h\x02w\x03rexh\x02" + self.server.result)


@pytest.fixture
def evaluate():
    with socketserver.TCPServer(("127.0.0.1", 0), Node) as server:

        def call(result, cookie="secret"):
            server.result = result
            serving = threading.Thread(target=server.handle_request)
            serving.start()
            try:
                return erlang.evaluate(*server.server_address, cookie, "1 + 1", 60), server.question
            finally:
                serving.join()

        yield call


def returned(json):
    return b"w\x02okm" + len(json).to_bytes(4) + json


def test_the_value_comes_after_a_tick_and_the_call_names_the_lent_node(evaluate):
    value, question = evaluate(returned(b'[true,{"sum":2}]'))
    assert value == {"sum": 2}
    assert b"begin 1 + 1 end" in question
    assert b"w\x03a@b" in question


@pytest.mark.parametrize(
    ("result", "words"), [(returned(b'[false,"error: badarith"]'), "badarith"), (b"w\x05errork\x00\x03bad", "cannot")]
)
def test_a_failed_expression_is_no_value(result, words, evaluate):
    with pytest.raises(RuntimeError, match=words):
        evaluate(result)


def test_another_cookie_is_told_from_other_failures(evaluate):
    with pytest.raises(erlang.WrongCookieError):
        evaluate(b"", cookie="guess")
