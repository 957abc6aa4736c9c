"""Alerts reach the receivers that people use: what one of them refuses is reported once, and all others arrive."""

import json
import socket
import ssl
import subprocess
import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.errors import PlanError
from lab.monitor.alerts import Alert
from lab.monitor.http_post import HttpAnswer, post
from lab.monitor.outbox import STRIKES_MAX, WAITING_MAX, Outbox
from lab.monitor.receivers import RECEIVERS, Outcome, Result, receiver_of, result_of
from lab.monitor.settings import ALERTMANAGER, DINGTALK, FEISHU, JSON, SLACK, WECOM, Webhook
from lab.monitor.webhook import WebhookSender
from tests.unit.lab.monitor import alert_receivers as mocks
from tests.unit.lab.monitor.alert_receivers import FORBIDDEN, MockReceiver

HOSTILE = 'x"} 1\n[red]{{7*7}}\x1b[2J<script>'
BUSY = Result(Outcome.BUSY, "HTTP 500")
REFUSED = Result(Outcome.REFUSED, "HTTP 400")
ACCEPTED = Result(Outcome.ACCEPTED)


def alert(subject: str, *, until_s: float | None = None, rule: str = "no_master") -> Alert:
    return Alert(rule, subject, "gone", "start it", 1_766_000_000.0, until_s)


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    """The rates of the real receivers are tested without a clock, below."""
    monkeypatch.setattr("lab.monitor.webhook.RETRY_S", 0.01)
    monkeypatch.setattr("lab.monitor.receivers.BUSY_WAIT_S", 0.01)
    for name, receiver in RECEIVERS.items():
        monkeypatch.setitem(RECEIVERS, name, replace(receiver, pause_s=0.0))


@pytest.mark.parametrize(
    ("kind", "judge", "busy"),
    [
        (DINGTALK, mocks.dingtalk, mocks.DINGTALK_BUSY),
        (WECOM, mocks.wecom, mocks.WECOM_BUSY),
        (FEISHU, mocks.feishu, mocks.FEISHU_BUSY),
        (SLACK, mocks.slack, mocks.SLACK_BUSY),
        (ALERTMANAGER, mocks.alertmanager, mocks.ALERTMANAGER_BUSY),
    ],
)
def test_each_refusal_is_reported_once_and_no_other_alert_is_lost(
    kind: str, judge: Callable[[object], mocks.Answer], busy: mocks.Answer
) -> None:
    """The receiver first gets too many messages, and then refuses the alert in the middle for good."""
    complaints: list[str] = []
    with MockReceiver(judge, busy) as receiver:
        sender = WebhookSender(Webhook(url=receiver.url, format=kind), complaints.append)
        alerts = [alert("broker-a"), alert(FORBIDDEN), alert("broker-b"), alert(HOSTILE)]
        sender.send(alerts, alerts)
        receiver.wait_for(lambda mock: "broker-b" in str(mock.accepted) and "script" in str(mock.accepted))
        sender.send([alert(FORBIDDEN, until_s=1_766_000_009.0), alert("broker-a", until_s=1_766_000_009.0)], [])
        sender.close()
    texts = json.dumps(receiver.accepted)
    assert texts.count("broker-a") == 2
    assert (texts.count("broker-b"), texts.count(FORBIDDEN)) == (1, 0)
    temporary, final = complaints
    assert "it will be sent again" in temporary
    assert f"refused no_master {FORBIDDEN}, which is not sent again: " in final


def test_alertmanager_gets_what_it_understands() -> None:
    """It gets a list of alerts with labels and times."""
    with MockReceiver(mocks.alertmanager) as receiver:
        sender = WebhookSender(Webhook(url=receiver.url, format=ALERTMANAGER), pytest.fail)
        sender.send([alert(HOSTILE)], [])
        sender.close()
    assert receiver.accepted == [
        [
            {
                "labels": {"alertname": "RocketMQ_no_master", "subject": HOSTILE, "source": "brokerlab"},
                "annotations": {"summary": "gone", "description": "start it"},
                "startsAt": "2025-12-17T19:33:20.000Z",
            }
        ]
    ]


def test_names_stay_text_in_chats() -> None:
    """In Slack `<!channel>` calls all people, and in text messages of Feishu an `<at>` tag does."""
    name = '<!channel> <at user_id="all"></at> *a* & b'
    for kind in (SLACK, FEISHU):
        receiver = RECEIVERS[kind]
        message = json.loads(receiver.render_body(receiver.render_alert(alert(name))))
        if kind == SLACK:
            assert "&lt;!channel&gt; &lt;at" in message["text"]
            assert message["mrkdwn"] is False
        else:
            assert message["msg_type"] == "post"
            assert message["content"]["post"]["zh_cn"]["content"][0][0]["tag"] == "text"


@pytest.mark.parametrize(("kind", "per_minute"), [(DINGTALK, 20), (WECOM, 20), (FEISHU, 100), (SLACK, 60)])
def test_the_limits_of_chats_are_kept(kind: str, per_minute: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """A hundred brokers fail at once, and each alert has a long text: nothing is lost, no message is too large, and
    there are not too many in any minute."""
    monkeypatch.undo()
    judge = {DINGTALK: mocks.dingtalk, WECOM: mocks.wecom, FEISHU: mocks.feishu, SLACK: mocks.slack}[kind]
    outbox = Outbox(RECEIVERS[kind], "x", 5.0)
    for number in range(100):
        assert list(outbox.add(Alert("broker_down", f"broker-{number}.", "原因" * 100, "y", 0.0))) == []
    assert list(outbox.add(Alert("broker_down", "long", "x" * 50_000, "y", 0.0))) == []
    now_s = 0.0
    times = []
    texts = ""
    while (next_s := outbox.next_s()) is not None:
        now_s = max(now_s, next_s)
        request = outbox.next_request(now_s)
        body = outbox.body(request)
        assert judge(json.loads(body))[0] == 200
        result = result_of(HttpAnswer(*_answer(judge(json.loads(body)))))
        assert list(outbox.settle(request, result, now_s)) == []
        times.append(now_s)
        texts += body.decode()
    assert all(texts.count(f"broker-{number}.") >= 1 for number in range(100))
    assert max(sum(0 <= other - begin <= 60 for other in times) for begin in times) <= per_minute


def _answer(answer: mocks.Answer) -> tuple[int, bytes]:
    return answer[0], answer[1].encode()


@pytest.mark.parametrize(
    ("status", "body", "outcome"),
    [
        (200, "", Outcome.ACCEPTED),
        (204, "", Outcome.ACCEPTED),
        (200, "ok", Outcome.ACCEPTED),
        (200, '{"errcode": 0, "errmsg": "ok"}', Outcome.ACCEPTED),
        (200, '{"code": 0, "msg": "success"}', Outcome.ACCEPTED),
        (200, '{"code": 200, "msg": "received"}', Outcome.ACCEPTED),
        (200, '{"code": 20000, "message": "success"}', Outcome.ACCEPTED),
        (200, '{"ok": true}', Outcome.ACCEPTED),
        (200, "[" * 100_000, Outcome.ACCEPTED),
        (200, '{"errcode": 93000, "errmsg": "invalid webhook url"}', Outcome.REFUSED),
        (200, '{"code": 19021, "msg": "sign match fail"}', Outcome.REFUSED),
        (200, '{"ok": false, "error": "invalid_auth"}', Outcome.REFUSED),
        (200, '{"errcode": -1, "errmsg": "系统繁忙"}', Outcome.BUSY),
        (200, '{"errcode": 310000, "errmsg": "keywords not in content: rate limit"}', Outcome.REFUSED),
        (400, '{"code": 9499, "msg": "Bad Request"}', Outcome.REFUSED),
        (200, '{"ok": true, "message": "stored: rate limit exceeded"}', Outcome.ACCEPTED),
        (303, "", Outcome.REFUSED),
        (404, "<html>not found", Outcome.REFUSED),
        (408, "", Outcome.BUSY),
        (500, "rollup_error", Outcome.BUSY),
    ],
)
def test_an_answer_is_read_as_it_is_meant(status: int, body: str, outcome: Outcome) -> None:
    """Many programs answer with HTTP 200 and an error in the body, and some with a code for success."""
    result = result_of(HttpAnswer(status, body.encode()))
    assert result.outcome is outcome
    assert "<html>" not in result.reason


@pytest.mark.parametrize(
    ("kind", "status", "body"),
    [
        (DINGTALK, 200, '{"errcode": 410100, "errmsg": "发送速度太快而限流"}'),
        (DINGTALK, 200, '{"errcode": "410100", "errmsg": "too fast"}'),
        (DINGTALK, 200, '{"errcode": 660026, "errmsg": "sending too many messages per minute"}'),
        (WECOM, 200, '{"errcode": 45033, "errmsg": "api concurrent out of limit"}'),
        (FEISHU, 200, '{"code": 11233, "msg": "create message chat trigger rate limit"}'),
        (FEISHU, 400, '{"code": 9499, "msg": "too many request", "data": {}}'),
        (SLACK, 200, '{"ok": false, "error": "ratelimited"}'),
    ],
)
def test_an_alert_that_came_too_fast_is_sent_again(kind: str, status: int, body: str) -> None:
    judge = {DINGTALK: mocks.dingtalk, WECOM: mocks.wecom, FEISHU: mocks.feishu, SLACK: mocks.slack}[kind]
    assert result_of(HttpAnswer(status, body.encode())).outcome is Outcome.BUSY
    complaints: list[str] = []
    with MockReceiver(judge, (status, body, {})) as receiver:
        sender = WebhookSender(Webhook(url=receiver.url, format=kind), complaints.append)
        sender.send([alert("broker-a")], [])
        receiver.wait_for(lambda mock: "broker-a" in str(mock.accepted))
        sender.close()
    (complaint,) = complaints
    assert "it will be sent again" in complaint


def test_a_receiver_says_how_long_to_wait() -> None:
    with MockReceiver(mocks.slack, (429, "", {"Retry-After": "77"}), (429, "", {"Retry-After": "99999"})) as receiver:
        assert [result_of(post(receiver.url, b"{}")).wait_s for _ in range(2)] == [77, 600]


def test_an_alert_that_always_fails_holds_up_no_other_one() -> None:
    """The receiver answers HTTP 500 to one message, and accepts others. After a while it counts as refused."""
    outbox = Outbox(RECEIVERS[JSON], "x", 5.0)
    now_s = 0.0
    told = []
    accepted = []
    list(outbox.add(alert("poison")))
    for number in range(100):
        list(outbox.add(alert(f"b{number}")))
        now_s = max(now_s + 10, outbox.next_s() or 0)
        while request := outbox.next_request(now_s):
            is_poison = request[0].title.endswith("poison")
            told += outbox.settle(request, BUSY if is_poison else ACCEPTED, now_s)
            accepted += [] if is_poison else [request[0].title]
            now_s += 5
    assert [title.split()[1] for title in accepted] == [f"b{number}" for number in range(100)]
    assert "refused no_master poison" in told[-1]
    assert sum("refused" in line for line in told) == 1


def test_a_receiver_that_is_away_for_long_loses_nothing() -> None:
    """However often a request fails: as long as the receiver accepts nothing else either, the alert is sent again."""
    outbox = Outbox(RECEIVERS[JSON], "x", 5.0)
    now_s = 0.0
    told = [*outbox.add(alert("a")), *outbox.add(alert("b")), *outbox.add(alert("a", until_s=2e9))]
    for _ in range(10 * STRIKES_MAX):
        now_s = max(now_s, outbox.next_s() or 0)
        told += outbox.settle(outbox.next_request(now_s), BUSY, now_s)
    assert len(told) == 1
    sent = []
    while (next_s := outbox.next_s()) is not None:
        assert next_s <= now_s + 30
        now_s = max(now_s, next_s)
        request = outbox.next_request(now_s)
        sent += [waiting.title for waiting in request]
        told += outbox.settle(request, ACCEPTED, now_s)
    assert sorted(sent) == ["no_master a", "no_master b", "the end of no_master a"]
    assert sent.index("no_master a") < sent.index("the end of no_master a")
    assert len(told) == 1


def test_only_the_refused_alert_of_a_message_is_lost() -> None:
    """A message to a chat is about several alerts, one of which the chat refuses."""
    outbox = Outbox(RECEIVERS[DINGTALK], "x", 5.0)
    now_s = 0.0
    sent = []
    told = []
    for name in "abcd":
        told += outbox.add(alert(name))
    while outbox.next_s() is not None:
        now_s += 10
        request = outbox.next_request(now_s)
        is_refused = any(waiting.title.endswith(" c") for waiting in request)
        sent += [] if is_refused else [waiting.title[-1] for waiting in request]
        told += outbox.settle(request, REFUSED if is_refused else ACCEPTED, now_s)
    assert sent == ["a", "b", "d"]
    assert len(told) == 1


def test_too_many_waiting_alerts_are_reported() -> None:
    outbox = Outbox(RECEIVERS[JSON], "x", 5.0)
    told = [line for number in range(WAITING_MAX + 3) for line in outbox.add(alert(f"b{number}"))]
    assert told == [f"more than {WAITING_MAX} alerts wait for the webhook at x; no_master b0 is dropped"]
    assert len(outbox.titles()) == WAITING_MAX


@pytest.mark.parametrize("status", [301, 302, 307, 308])
def test_a_redirect_leads_to_the_same_request(status: int) -> None:
    """Not to a GET request without the alert, which receivers answer with 200. The credentials stay with their host."""
    with MockReceiver(mocks.slack) as target:
        first = (status, "", {"Location": "/moved"}), (status, "", {"Location": target.url})
        with MockReceiver(mocks.slack, *first) as receiver:
            assert post(f"http://user:pass@{receiver.place}/hook", b'{"text": "x"}').status == 200
    assert [request[:2] for request in receiver.requests] == [("POST", "/hook"), ("POST", "/moved")]
    assert receiver.requests[0][2] == receiver.requests[1][2] == "Basic dXNlcjpwYXNz"
    assert target.requests == [("POST", "/hook", None)]
    assert target.accepted == [{"text": "x"}]


def test_a_redirect_to_another_page_is_a_refusal() -> None:
    """303 asks for a GET request, 302 to a file for none, and a circle of redirects ends nowhere."""
    for answers in ([(303, "", {"Location": "/"})], [(302, "", {"Location": "ftp://127.0.0.1/"})]):
        with MockReceiver(mocks.slack, *answers) as receiver:
            assert result_of(post(receiver.url, b'{"text": "x"}')).outcome is Outcome.REFUSED
    with MockReceiver(mocks.slack, *[(302, "", {"Location": "/hook"})] * 99) as receiver:
        assert result_of(post(receiver.url, b'{"text": "x"}')).outcome is Outcome.REFUSED


@pytest.mark.parametrize(
    "garbage",
    [b"SSH-2.0-OpenSSH_9.2\r\n", b"\x00\xff" * 9, b"", b"HTTP/1.1 abc\r\n\r\n", b"HTTP/1.1 200 OK\r\nx" * 9999],
)
def test_an_answer_that_is_not_http_ends_no_later_request(garbage: bytes) -> None:
    """The first connection gets the garbage, and the second a real answer."""
    server = socket.create_server(("127.0.0.1", 0))
    complaints = []
    bodies = []

    def serve() -> None:
        for answer in (garbage, b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"):
            connection, _ = server.accept()
            with connection:
                bodies.append(connection.recv(65536))
                connection.sendall(answer)

    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    sender = WebhookSender(Webhook(url=f"http://127.0.0.1:{server.getsockname()[1]}/"), complaints.append)
    sender.send([alert("broker-a")], [])
    sender.close()
    thread.join(60)
    server.close()
    assert len(bodies) == 2
    assert len(complaints) == 1


def test_complaints_about_a_webhook_do_not_tell_its_secrets(
    tmp_path: Path, capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Slack has its token in the path, DingTalk in the query, and others in the user and password. The receiver repeats
    the address in its answer."""
    complaints: list[str] = []
    echo = (400, "no such hook: SECRET:SECRET /services/SECRET?access_token=SECRET", {})
    with MockReceiver(mocks.slack, (503, "", {}), echo) as receiver:
        secret = f"http://SECRET:SECRET@{receiver.place}/services/SECRET?access_token=SECRET#SECRET"
        sender = WebhookSender(Webhook(url=secret), complaints.append)
        sender.send([alert("broker-a")], [])
        sender.close()
    assert receiver.requests[0][2] == "Basic U0VDUkVUOlNFQ1JFVA=="
    monkeypatch.setattr("lab.monitor.webhook.CLOSE_S", 0.0)
    sender = WebhookSender(Webhook(url=secret), complaints.append)
    sender.send([alert("broker-b")], [])
    sender.close()
    assert complaints[-1] == "the webhook did not get: no_master broker-b"
    assert complaints[0] == "the webhook at http://127.0.0.1 did not accept an alert: HTTP 503; it will be sent again"
    assert "refused no_master broker-a" in complaints[1]
    for wrong in (
        "hooks.test/SECRET",
        "http://hooks.test:SECRET/",
        "http://SECRET:SECRET/SECRET@x",
        "http://[SECRET/x",
    ):
        complaints += [CliRunner().invoke(main, ["monitor", "--once", "-n", "127.0.0.1:1", "--webhook", wrong]).output]
    settings = tmp_path / "watch.toml"
    for line in (
        "url = https://x/SECRET",
        'url = ["https://x/SECRET"]',
        'url = "https://x/?SECRET',
        'url : "http://SECRET@x"',
    ):
        settings.write_text(f"[webhook]\n{line}\n")
        complaints += [CliRunner().invoke(main, ["monitor", "--once", "-c", str(settings)]).output]
    assert all(complaints)
    assert "SECRET" not in "".join((*complaints, *capfd.readouterr()))


def test_user_and_password_work_over_tls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Characters that have a meaning in addresses are written with percent signs."""
    key = tmp_path / "key.pem"
    certificate = tmp_path / "certificate.pem"
    names = ("-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost")
    curve = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1")
    command = ("openssl", "req", "-x509", "-nodes", *curve, *names, "-keyout", key, "-out", certificate)
    subprocess.run(command, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
    with MockReceiver(mocks.slack, context=context) as receiver:
        address = receiver.place.replace("127.0.0.1", "localhost")
        answer = post(f"https://user:p%40ss%2F@{address}/hook", b'{"text": "x"}')
    assert (answer.status, answer.body) == (200, b"ok")
    assert receiver.requests[0][2] == "Basic dXNlcjpwQHNzLw=="


def test_a_template_writes_any_body_and_one_that_breaks_json_is_refused_at_once() -> None:
    """It is refused at the start, before there is an alert that could be lost."""
    receiver = receiver_of(Webhook(template='{"text": {{ (rule ~ ": " ~ subject)|tojson }}}'))
    assert json.loads(receiver.render_alert(Alert("disk", 'a"b', "c", "d", 0.0))) == {"text": 'disk: a"b'}
    for template, words in (('{"text": "{{ subject }}"}', "valid JSON"), ("{{ nothing }}", "undefined"), ("{% x", "x")):
        with pytest.raises(PlanError, match=words):
            receiver_of(Webhook(template=template))


def test_the_host_says_what_it_takes() -> None:
    """A robot's address is enough. A template goes before, and keeps to the robot's rate."""
    url = "https://oapi.dingtalk.com/robot/send?access_token=x"
    assert receiver_of(Webhook(url=url)) is RECEIVERS[DINGTALK]
    assert receiver_of(Webhook(url="https://chat.example/hook")) is RECEIVERS[JSON]
    assert receiver_of(Webhook(url=url, format=JSON)) is RECEIVERS[JSON]
