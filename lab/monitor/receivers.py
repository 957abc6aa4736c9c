"""The webhook services to which `lab monitor` sends alerts: their message formats, rate limits and error codes. Pure.

The limits and the error codes are those that the documents of DingTalk, WeCom, Feishu, Slack and Alertmanager name.
"""

import json
import re
import urllib.parse
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Any, Final

lazy from jinja2 import StrictUndefined, TemplateError
lazy from jinja2.sandbox import SandboxedEnvironment

from lab.errors import PlanError
from lab.monitor.alerts import Alert, time_text
from lab.monitor.http_post import HttpAnswer
from lab.monitor.rendering import alert_line
from lab.monitor.settings import ALERTMANAGER, DINGTALK, FEISHU, JSON, SLACK, WECOM, Webhook

CHAT_HOSTS: Final = {
    "oapi.dingtalk.com": DINGTALK,
    "qyapi.weixin.qq.com": WECOM,
    "open.feishu.cn": FEISHU,
    "open.larksuite.com": FEISHU,
    "hooks.slack.com": SLACK,
}
"""Services whose addresses say which messages they take."""
KEYWORD: Final = "RocketMQ"
"""Each message to a chat begins with it. Robots of DingTalk and Feishu may demand such a word."""
BUSY_STATUSES: Final = frozenset({408, 425, 429})
"""HTTP statuses below 500 after which the same request may succeed later."""
BUSY_CODES: Final = frozenset({
    -1, 90030, 130101, 410100, 660026,  # DingTalk
    45009, 45033,  # WeCom, which also has -1
    2200, 11232, 11233, 11247, 230020, 99991400,  # Feishu
})  # fmt: skip
"""Error codes of chats that say the same: the service is busy, or gets too many messages."""
AMBIGUOUS_CODES: Final = frozenset({0, 9499})
"""Feishu answers 9499 both to a malformed request and to too many, and Slack's refusals have no code (0)."""
BUSY_WORDS: Final = re.compile(r"too many request|rate[ _-]?limit", re.IGNORECASE)
"""What a refusal with an ambiguous code says if the request may succeed later."""
WAIT_HEADERS: Final = ("Retry-After", "x-ogw-ratelimit-reset")
BUSY_WAIT_S: Final = 60.0
"""The time to wait after too many messages, if the receiver names none. The limits count messages of a minute."""
WAIT_MAX_S: Final = 600.0
REASON_MAX: Final = 200


@dataclass(frozen=True, slots=True)
class Receiver:
    """The messages that a kind of receiver takes."""

    render_alert: Callable[[Alert], str]
    """Renders an alert as text."""
    render_body: Callable[[str], str] = str
    """Renders text as the body of a request."""
    text_max: int = 0
    """The longest text in bytes, which may be about several alerts. 0 if each alert has a request of its own."""
    pause_s: float = 0.0
    """The shortest time between two requests."""


class Outcome(Enum):
    """What became of a request."""

    ACCEPTED = "accepted"
    BUSY = "busy"
    """The same request may succeed later."""
    REFUSED = "refused"
    """The same request would be refused again."""


@dataclass(frozen=True, slots=True)
class Result:
    """The outcome of a request, and why it did not succeed. `wait_s` says for how long the receiver wants no other."""

    outcome: Outcome
    reason: str = ""
    wait_s: float = 0.0


def receiver_of(webhook: Webhook) -> Receiver:
    """Return the receiver that the settings name. Raises PlanError for a template that fails, or that begins like JSON
    and renders text that is not."""
    known = CHAT_HOSTS.get(urllib.parse.urlsplit(webhook.url).hostname or "", JSON)
    receiver = RECEIVERS[webhook.format or known]
    if not webhook.template:
        return receiver
    return Receiver(_template_renderer(webhook.template), pause_s=receiver.pause_s)


def result_of(answer: HttpAnswer) -> Result:
    """Return what an answer means. Chats answer with HTTP 200 also when they refuse a message; the body tells."""
    value = _json_object(answer.body)
    code = _error_code(value)
    is_refused = code != 0 or value.get("ok") is False or not 200 <= answer.status < 300
    status = "" if 200 <= answer.status < 300 else f"HTTP {answer.status}"
    words = _reason(value) if value else _plain_text(answer.body)
    reason = answer.failure or " ".join(filter(None, (status, f"error {code}" if code else "", words)))
    if answer.failure or answer.status >= 500:
        return Result(Outcome.BUSY, reason, _wait_s(answer, 0.0))
    says_busy = is_refused and code in AMBIGUOUS_CODES and BUSY_WORDS.search(words) is not None
    if answer.status in BUSY_STATUSES or code in BUSY_CODES or says_busy:
        return Result(Outcome.BUSY, reason, _wait_s(answer, BUSY_WAIT_S))
    return Result(Outcome.REFUSED, reason) if is_refused else Result(Outcome.ACCEPTED)


def _json_object(body: bytes) -> Mapping[str, Any]:
    try:
        value = json.loads(body)
    except ValueError, RecursionError:
        return {}
    return value if isinstance(value, dict) else {}


def _error_code(value: Mapping[str, Any]) -> int:
    """Return the error code in an answer's body, or 0. DingTalk and WeCom call it `errcode`, Feishu `code`; many other
    programs write 200 as `code` for success."""
    for key in ("errcode", "code", "StatusCode"):
        code = value.get(key)
        if key == "errcode" and isinstance(code, str) and re.fullmatch(r"-?[0-9]{1,9}", code):
            code = int(code)
        if isinstance(code, int) and not isinstance(code, bool):
            is_success = code == 0 or (key != "errcode" and (code // 100 == 2 or _reason(value).lower() in _SUCCESSES))
            return 0 if is_success else code
    return 0


_SUCCESSES: Final = ("ok", "success")


def _reason(value: Mapping[str, Any]) -> str:
    return _one_line(next((str(value[key]) for key in ("errmsg", "msg", "message", "error") if value.get(key)), ""))


def _plain_text(body: bytes) -> str:
    """Return a body of plain text, as Slack sends it; nothing of a web page."""
    text = body.decode(errors="replace")
    return "" if text.lstrip().startswith("<") else _one_line(text)


def _one_line(text: str) -> str:
    return " ".join("".join(letter if letter.isprintable() else " " for letter in text).split())[:REASON_MAX]


def _wait_s(answer: HttpAnswer, default_s: float) -> float:
    for name in WAIT_HEADERS:
        text = answer.header(name).strip()
        if text.isdecimal():
            return min(float(text), WAIT_MAX_S)
    return default_s


def _render_json(alert: Alert) -> str:
    return json.dumps(alert.to_json(), ensure_ascii=False)


def _render_for_alertmanager(alert: Alert) -> str:
    value: dict[str, Any] = {
        "labels": {"alertname": f"RocketMQ_{alert.rule}", "subject": alert.subject, "source": "brokerlab"},
        "annotations": {"summary": alert.cause, "description": alert.advice},
        "startsAt": time_text(alert.since_s),
    }
    if (
        alert.until_s is not None
    ):  # the clock of this machine may have been set back; an end before the start is refused
        value["endsAt"] = time_text(max(alert.since_s, alert.until_s))
    return json.dumps([value], ensure_ascii=False)


def _render_line(alert: Alert) -> str:
    return f"{KEYWORD} {alert_line(alert)}"


def _render_text_message(text: str) -> str:
    return json.dumps({"msgtype": "text", "text": {"content": text}}, ensure_ascii=False)


def _render_for_feishu(text: str) -> str:
    """Return a message of type `post`: in one of type `text`, names that look like tags would call people."""
    paragraphs = [[{"tag": "text", "text": line}] for line in text.split("\n")]
    return json.dumps({"msg_type": "post", "content": {"post": {"zh_cn": {"content": paragraphs}}}}, ensure_ascii=False)


def _render_for_slack(text: str) -> str:
    escaped = text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
    return json.dumps({"text": escaped, "mrkdwn": False}, ensure_ascii=False)


def _template_renderer(text: str) -> Callable[[Alert], str]:
    try:
        template = SandboxedEnvironment(undefined=StrictUndefined).from_string(text)
        example = template.render(Alert("no_master", 'a "name"', "a\ncause", "advice", 0.0).to_json())
    except TemplateError as error:
        raise PlanError(f"webhook.template: {error.message or error}") from None
    if example.lstrip()[:1] in ("{", "["):
        try:
            json.loads(example)
        except ValueError as error:
            reason = f"it does not render valid JSON ({error}); write texts as {{{{ cause|tojson }}}}, without quotes"
            raise PlanError(f"webhook.template: {reason}") from None
    return lambda alert: template.render(alert.to_json())


RECEIVERS: Final = {
    JSON: Receiver(_render_json),
    ALERTMANAGER: Receiver(_render_for_alertmanager),
    DINGTALK: Receiver(_render_line, _render_text_message, text_max=5000, pause_s=3.1),  # 20 a minute
    WECOM: Receiver(_render_line, _render_text_message, text_max=2048, pause_s=3.1),  # 20 a minute
    FEISHU: Receiver(_render_line, _render_for_feishu, text_max=8000, pause_s=0.7),  # 100 a minute, 20 kB
    SLACK: Receiver(_render_line, _render_for_slack, text_max=4000, pause_s=1.1),  # one a second
}
