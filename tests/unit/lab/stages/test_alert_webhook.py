"""Alerts of other monitoring programs are read in the formats in which they are posted."""

import asyncio
import json
import socket
import urllib.error
import urllib.request

import pytest

from lab.stages.observing.alert_webhook import alerts_in, message_in, serve_posts

PAST, TO_COME = "2026-01-02T03:04:05.678Z", "9998-01-02T03:04:05.678Z"
"""Prometheus sets the end of an active alert to the time until which it is valid without another message."""
ZERO = "0001-01-01T00:00:00.000Z"


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        (
            {"state": "firing", "rule": "no_master", "subject": "broker-a", "cause": "gone"},
            [("no_master broker-a", True, "gone")],
        ),
        (
            [{"labels": {"alertname": "Down"}, "startsAt": "2026", "annotations": {"summary": "s"}}],
            [("Down", True, "s")],
        ),
        ([{"labels": {"alertname": "Down"}, "startsAt": "2026", "endsAt": "2026"}], [("Down", False, "")]),
        ([{"labels": {"alertname": "Down"}, "startsAt": "2026", "endsAt": PAST}], [("Down", False, "")]),
        ([{"labels": {"alertname": "Down"}, "startsAt": "2026", "endsAt": TO_COME}], [("Down", True, "")]),
        (
            {
                "alerts": [
                    {"status": "firing", "labels": {"alertname": "A", "instance": "i"}},
                    {"status": "resolved", "labels": {"alertname": "B"}},
                ]
            },
            [("A i", True, ""), ("B", False, "")],
        ),
        # amtool alert add, and the shortest post of Alertmanager's documents
        ([{"labels": {"alertname": "Down"}, "startsAt": ZERO, "endsAt": ZERO}], [("Down", True, "")]),
        ([{"labels": {"alertname": "Down"}}], [("Down", True, "")]),
        # Grafana
        ({"title": "[Alerting] Lag", "ruleName": "Lag", "state": "alerting"}, [("Lag", True, "")]),
        ({"title": "[OK] Lag", "ruleName": "Lag", "state": "ok"}, [("Lag", False, "")]),
        ({"title": "[No Data] Lag", "state": "no_data"}, [("Lag", True, "")]),
        ({"title": "[FIRING:2] Lag"}, [("Lag", True, "")]),
        ({"title": "[OK] Lag"}, [("Lag", False, "")]),
        ({"title": "[prod] Lag", "state": "pending"}, [("[prod] Lag", False, "")]),
        ({"hello": 1}, []),
        ([1, None, {"labels": 3}], []),
    ],
)
def test_each_form_is_read(body: object, expected: list[tuple[str, bool, str]]) -> None:
    assert [alert[:3] for alert in alerts_in(json.dumps(body).encode())] == expected


def test_alerts_of_one_name_are_told_apart_by_their_labels() -> None:
    """One exporter reports the alerts of all brokers, and one post may end that of one broker and begin that of
    another."""
    named = {"alertname": "Down", "instance": "exporter:5557"}
    body = [{"status": "firing", "labels": {**named, "broker": broker}} for broker in ("a", "b", "a")]
    first, second, first_again = alerts_in(json.dumps(body).encode())
    assert first[0] == second[0] == "Down exporter:5557"
    assert first[3] == first_again[3] != second[3]


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        (b'{"message": "down", "level": "CRITICAL"}', "down"),
        (b'{"msgtype": "text", "text": {"content": "down"}}', "down"),
        (b"message=is down", "is down"),
        (b'{"heartbeat": 1}', ""),
        (b"\xff", ""),
    ],
)
def test_the_text_of_a_message_without_a_state_is_found(body: bytes, expected: str) -> None:
    assert message_in(body) == expected


def test_lines_for_people_are_none() -> None:
    assert list(alerts_in(b"2 of 2 name servers answer\n")) == []


def test_whatever_is_posted_is_heard() -> None:
    """Any HTTP client may post, also in chunks; other requests are refused."""

    async def run() -> tuple[list[bytes], list[str]]:
        heard: list[bytes] = []
        sock = socket.create_server(("127.0.0.1", 0))
        server = await serve_posts(sock, heard.append)
        url = f"http://127.0.0.1:{sock.getsockname()[1]}/"
        answers = [await asyncio.to_thread(_ask, url, body) for body in (b'{"a": 1}', iter([b"[1,", b"2]"]), None)]
        server.close()
        return heard, answers

    assert asyncio.run(run()) == ([b'{"a": 1}', b"[1,2]"], ["200", "200", "400"])


def _ask(url: str, body) -> str:
    try:
        with urllib.request.urlopen(url, body, timeout=60) as answer:
            return str(answer.status)
    except urllib.error.HTTPError as error:
        with error:
            return str(error.code)
