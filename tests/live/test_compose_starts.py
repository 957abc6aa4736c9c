"""Compose files that depend on how an engine starts services, on stand-ins for the vendors' images."""

import pytest

from tests.compose_files import use_stand_ins
from tests.live.judged import lab

pytestmark = [pytest.mark.live("containers", "private-mounts"), pytest.mark.thorough, pytest.mark.timeout(900)]

CHECKED_AS_ROOT = """
services:
  queue:
    image: rabbitmq:4.2.5
    hostname: queue
    healthcheck: {test: [CMD, rabbitmq-diagnostics, -q, ping], interval: 30s, timeout: 20s}
  worker:
    image: busybox
    command: sleep 100000
    depends_on: {queue: {condition: service_healthy}}
"""
SLOW_SERVER = """
services:
  store:
    image: redis:6.2.6
    command: sh -c 'sleep 15; exec redis-server --requirepass $$(cat /run/secrets/word)'
    secrets: [word]
  configure:
    image: redis:6.2.6
    restart: on-failure
    secrets: [word]
    command: >
      sh -c 'export REDISCLI_AUTH=$$(cat /run/secrets/word);
      redis-cli -h store config set appendonly yes && redis-cli -h store config set appendfsync always'
  probe: {image: busybox, hostname: probe, domainname: example.test, command: hostname -f}
secrets: {word: {file: ./word.txt}}
"""
USED_SENTINEL = """
services:
  first: {image: "redis:6.2.6"}
  watch: {image: "redis:6.2.6", command: redis-sentinel /watch/sentinel.conf, volumes: ["./watch:/watch"]}
"""
MISSPELLED = """
services:
  store: {image: "redis:6.2.6", command: redis-server --apendonly yes}
"""
ONE_PAUSE = 'time_limit = "10s"\n[[fault]]\nkind = "pause:leader"\nat = "3s"\nfor = "1s"\n'


def run(folder, text, *options):
    (folder / "compose.yml").write_text(text)
    (folder / "plan.toml").write_text(ONE_PAUSE)
    files = (str(folder / "plan.toml"), "--system", str(folder / "compose.yml"))
    return lab(folder / "runs", "run", *files, "--rate", "50", *options)


def test_rabbitmq_outlives_its_health_check_and_is_read_with_the_cookie_that_it_has_made(tmp_path, monkeypatch):
    use_stand_ins(monkeypatch, "rabbitmq", "busybox")
    judged = run(tmp_path, CHECKED_AS_ROOT)
    assert judged.code == 0, str(judged)
    assert (judged.run / "nodes" / "worker").exists()


def test_a_job_retries_until_its_server_is_up_and_the_lab_logs_in_with_a_secret(tmp_path, monkeypatch):
    use_stand_ins(monkeypatch, "redis", "busybox")
    (tmp_path / "word.txt").write_text("made-up-word\n")
    judged = run(tmp_path, SLOW_SERVER)
    assert judged.code == 0, str(judged)
    assert "appendfsync=always" in judged.out
    assert (judged.run / "nodes" / "probe" / "stderr").read_text() == "probe.example.test\n"
    assert not any(words in judged.out + judged.err for words in ("made-up-word", "RuntimeWarning"))


def test_a_sentinel_that_an_engine_has_run_before_stops_the_lab(tmp_path, monkeypatch):
    use_stand_ins(monkeypatch, "redis")
    (tmp_path / "watch").mkdir()
    (tmp_path / "watch" / "sentinel.conf").write_text("sentinel monitor main 172.21.0.2 6379 1\n")
    judged = run(tmp_path, USED_SENTINEL)
    assert judged.code == 2, str(judged)
    assert "172.21.0.2, which is no running service's address; that stands in " in judged.err
    assert "watch/sentinel.conf" in judged.err


def test_the_message_about_a_server_that_dies_begins_with_the_cause(tmp_path, monkeypatch):
    use_stand_ins(monkeypatch, "redis")
    judged = run(tmp_path, MISSPELLED)
    first = next(line for line in judged.err.splitlines() if line.startswith("lab: "))
    assert first.startswith("lab: compose.yml: store ended with exit code 1"), str(judged)
    assert "apendonly" in first
