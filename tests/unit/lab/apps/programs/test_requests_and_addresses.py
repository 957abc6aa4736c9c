"""What makes a service send, and which addresses its programs get or lack."""

import asyncio
import re
import shlex
import socket
import struct
import subprocess

import pytest

from lab.apps.programs import request_loop
from lab.apps.programs.addresses import Addresses, Alias, parse_addresses
from lab.apps.programs.dead_letters import DEAD_LETTER_NAME, dead_keys
from lab.apps.programs.missed_addresses import ACK, SYN, MissedAddresses, missed_address_texts
from lab.apps.programs.request_command import refuse_unsound_request
from lab.errors import PlanError
from lab.interpreter import python_command


@pytest.mark.parametrize(
    "command",
    [
        "curl -fsS localhost/{key}",
        "curl localhost/{key} -sSf",
        "/usr/bin/curl --fail-with-body -d id={key} localhost",
        "curl -fd id={key} localhost",
        "sh -c 'curl -f localhost/{key}'",
        "sh -c 'curl -s localhost/{key} | grep -q ok'",
        "sh -c 'curl -f localhost/{key} && echo sent'",
        "sh -ec 'curl -f localhost/{key}; echo sent'",
        "sh -c 'curl -s localhost/{key} | jq -e .id'",
        "wget -qO- localhost/{key}",
    ],
)
def test_a_request_that_fails_with_its_service_is_taken(command):
    refuse_unsound_request(shlex.split(command), has_other_keys=False)


@pytest.mark.parametrize(
    "command",
    [
        "curl -sS localhost/{key}",
        "curl -F id={key} localhost",
        "curl -dfoo={key} localhost",
        "curl -d -f localhost/{key}",
        "curl --fail-early localhost/{key}",
        "curl -f --no-fail localhost/{key}",
        "timeout -f 5 curl localhost/{key}",
        "bash -c 'curl \"localhost/?id={key}&a=b\"'",
    ],
)
def test_a_curl_that_ignores_http_errors_is_refused(command):
    with pytest.raises(PlanError, match="curl -fsS"):
        refuse_unsound_request(shlex.split(command), has_other_keys=True)


@pytest.mark.parametrize("script", ["-s {key} && echo sent", "-f {key} | jq .", "-f {key}; echo", "-f {key} || true"])
def test_a_script_that_hides_the_failure_of_its_curl_is_refused(script):
    refuse_unsound_request(["sh", "-c", f"curl {script}"], has_other_keys=True)
    with pytest.raises(PlanError, match="follow it only by &&"):
        refuse_unsound_request(["sh", "-c", f"curl {script}"], has_other_keys=False)


def test_a_queue_that_also_has_the_handled_keys_holds_no_dead_letters():
    assert dead_keys(present="cd", missing="de", handled="abc") == ("d",)
    assert dead_keys(present="abcd", missing="de", handled="abc") == ()


def test_a_request_needs_a_key():
    refuse_unsound_request(["./order"], has_other_keys=True)
    with pytest.raises(PlanError, match=r"has no \{key}"):
        refuse_unsound_request(["./order"], has_other_keys=False)


@pytest.mark.parametrize(
    ("script", "pattern", "lines"),
    [
        ("test {key} = 17", None, ["acknowledged 17"]),
        ("echo id=a id=b", r"id=(\w+)", ["acknowledged a", "acknowledged b"]),
        ("echo id=a; exit 22", r"id=(\w+)", ["a request ended with exit code 22: id=a"]),
        ("echo; echo acknowledged 1", r"id=(\w+)", ["the pattern finds no key in a request's output: acknowledged 1"]),
    ],
)
def test_only_exit_code_0_acknowledges(script, pattern, lines):
    outcome = request_loop.outcome_lines(["sh", "-c", script], "17", pattern and re.compile(pattern))
    assert asyncio.run(outcome) == lines


def test_a_hanging_request_holds_up_no_other(tmp_path):
    odd_ones_hang = "case {key} in *[13579]) exec tail --pid=$PPID -f /dev/null;; esac"
    command = python_command(request_loop.__name__, str(tmp_path / "absent"), "", "sh", "-c", odd_ones_hang)
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as loop:
        keys = {int(loop.stdout.readline().split()[1]) for _ in range(3)}
        loop.kill()
    assert [key % 2 == 0 and key < 2**31 for key in keys] == [True] * 3


def test_the_requests_to_a_held_service_come_one_at_a_time(tmp_path):
    (singly := tmp_path / request_loop.SINGLY).touch()
    fails_beside_another = "mkdir busy && sleep 0.25 && rmdir busy"
    command = python_command(request_loop.__name__, str(singly), "", "sh", "-c", fails_beside_another)
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, cwd=tmp_path) as loop:
        outcomes = [loop.stdout.readline().split()[0] for _ in range(2)]
        loop.kill()
    assert outcomes == ["acknowledged"] * 2


def test_ports_and_aliases_are_read():
    aliases = (Alias("kafka", 9092), Alias("mq"), Alias("192.0.2.1", 4222))
    assert parse_addresses(5432, ["kafka:9092", "mq", "192.0.2.1:4222"]) == Addresses((5432,), aliases)


@pytest.mark.parametrize(
    ("reach", "alias"),
    [([0], ()), (["5432"], ()), ((), "a b"), ((), "a\nb"), ((), "mq:0"), ((), "nats://mq"), ([80], "192.0.2.1:80")],
)
def test_a_wrong_port_or_alias_is_refused(reach, alias):
    with pytest.raises(PlanError):
        parse_addresses(reach, alias)


def packet(protocol, source, destination, payload):
    (source_at, source_port), (at, port) = source, destination
    header = bytes([0x45, *bytes(8), protocol, 0, 0]) + socket.inet_aton(source_at) + socket.inet_aton(at)
    return header + struct.pack(">HH", source_port, port) + payload


def test_only_what_was_never_answered_is_missed():
    own, database, service = ("127.0.0.1", 40_000), ("127.0.0.1", 5432), ("127.0.0.1", 8000)
    missed = MissedAddresses()
    for source, destination, flags in [(own, database, SYN), (own, service, SYN), (service, own, SYN | ACK)]:
        missed.add(packet(socket.IPPROTO_TCP, source, destination, bytes([*bytes(9), flags])), is_outgoing=True)
    for name in (b"\5kafka\3lan", b"\5kafka", b"\77cut"):
        query = bytes(16) + name + b"\0\0\1\0\1"
        missed.add(packet(socket.IPPROTO_UDP, own, ("127.0.0.53", 53), query), is_outgoing=True)
    texts = missed_address_texts(missed.addresses(), missed.names(["lan"]), in_python=False)
    assert [re.search(r"add (--\w+ \w+)", text)[1] for text in texts] == ["--reach 5432", "--alias kafka"]


def test_only_a_name_that_says_so_is_a_dead_letter_queue():
    dead = ["orders.DLT", "orders-dlt", "%DLQ%billing", "orders_dead_letter", "ordersDeadLetter", "orders.parking-lot"]
    others = ["orders-retry-1", "orders:processing", "deadlines", "handlq", "%RETRY%billing"]
    assert list(filter(DEAD_LETTER_NAME.search, [*dead, *others])) == dead
