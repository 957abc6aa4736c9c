"""A marked secret of any broker reaches no screen or page, whether a file, a plan, --set or a roll gives it.

tests/live/test_marked_secrets.py shows the same for runs of the real servers.
"""

import sys
from pathlib import Path

import pytest

from checkers.text import passwords
from lab.plan.planfile import tables_text
from lab.plan.settings.assignments import slot_of
from lab.plan.system_names import SHIPPED_SYSTEMS
from lab.systems.registry import driver_named
from lab.systems.system_files.system_file import loaded
from tests.marked_secrets import MARK, SECRET, SERVER_SECRETS, cluster_table, marked_files, marked_lines
from tests.simulated import SMALL
from tests.typed_commands import typed
from tests.unit.lab.advice.assessment.played_assessment import runs as runs

WITH_SPACES = f"{SECRET} and/{MARK}"
FILES = {
    "kafka": ("server.properties", "process.roles=broker,controller\nnode.id=1\nlog.dirs=/data\n{key}={secret}\n"),
    "nats": ("nats.conf", 'port: 4222\njetstream {{\n  store_dir: /data\n  key: "{secret}"\n}}\n'),
    "rabbitmq": ("rabbitmq.conf", "listeners.tcp.default = 5672\n{key} = {secret}\n"),
    "rocketmq": ("broker.conf", "brokerName=broker-a\nbrokerId=0\nbrokerRole=ASYNC_MASTER\n{key}={secret}\n"),
    "valkey": ("valkey.conf", "port 6379\nappendonly yes\n{key} {secret}\n"),
}
DECLARATION = """
from brokerlab.system import Declarations, Setting
System.declared_settings = Declarations(
    Setting("licence", spellings=["client.serial-no"], secret=True), usual_key=lambda key: key.replace("_", "-")
)
"""


@pytest.fixture
def lab(monkeypatch, tmp_path):
    """Runs a command like a new process, which knows no declared secret yet, and fails if it prints the mark."""
    monkeypatch.chdir(tmp_path)

    def run(*arguments):
        monkeypatch.setattr(passwords, "_declared_names", set())
        loaded.clear()
        monkeypatch.setattr(sys, "argv", ["lab", *arguments])
        code, out, err = typed("lab", *arguments)
        assert marked_lines(out + err) == [], arguments
        return code, out + err

    return run


def write_plan(system, keys=(), **tables):
    for table, key in map(slot_of, keys):
        tables.setdefault(table, {})[key] = WITH_SPACES
    Path("plan.toml").write_text(tables_text({"cluster": cluster_table(system), **tables}))
    return "plan.toml"


def secret_keys(system):
    if system == "mine.py":
        Path(system).write_text(Path(system).read_text() + DECLARATION)
        return ["licence", "client.serial-no", "client.serial_no"]
    declared = [key for setting in driver_named(system).declared_settings() if setting.secret for key in setting.keys]
    return list(dict.fromkeys([SERVER_SECRETS[system], *declared]))


def test_no_broker_is_left_out():
    assert SERVER_SECRETS.keys() == FILES.keys() == {*SHIPPED_SYSTEMS, "rocketmq"}


@pytest.mark.parametrize("system", [*SERVER_SECRETS, "mine.py"])
@pytest.mark.slow
def test_no_dry_run_and_no_error_shows_a_secret_in_any_spelling(system, lab, runs, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "no servers"))
    for key in secret_keys(system):
        setting = f"{key}={WITH_SPACES}"
        _, screen = lab("run", "--dry-run", write_plan(system, [key]))  # the lab refuses some, such as requirepass
        assert key.removeprefix("client.") in screen
        lab("assess", "--dry-run", "--only", "kill-leader", "plan.toml", "--set", f"plan.toml:{setting}")
        lab("run", "--dry-run", "--json", write_plan(system), "--set", setting, "--nemesis", f"roll,set={setting}")
        roll = {"kind": "roll", "at": "1s", "options": {"set": setting}}
        lab("run", "--dry-run", write_plan(system, fault=[roll]))
        assert lab("run", "--dry-run", write_plan(system, fault=[roll | {"target": "nobody"}]))[0] == 2


@pytest.mark.slow
@pytest.mark.parametrize("system", SERVER_SECRETS)
def test_a_mistyped_secret_is_not_quoted(system, lab):
    """These mistakes show before the system is known, so the name alone must tell the secret."""
    for key in secret_keys(system):
        Path("plan.toml").write_text(f'[cluster]\nsystem = "{system}"\n[broker]\n{key} = {WITH_SPACES}\n')
        assert lab("run", "--dry-run", "plan.toml")[0] == 2
        assert lab("run", "--dry-run", "--system", system, "--set", f"{key} {SECRET}")[0] == 2
        assert lab("run", "--dry-run", "--system", system, "--nemesis", f"roll,set={key}={WITH_SPACES},wait=x")[0] == 2


@pytest.mark.slow
@pytest.mark.parametrize("system", FILES)
def test_a_secret_in_a_configuration_file_is_replaced_and_not_shown(system, lab):
    name, text = FILES[system]
    key = SERVER_SECRETS[system]
    Path("conf").mkdir()
    Path("conf", name).write_text(text.format(key=key, secret=SECRET))
    code, screen = lab("assess", "--dry-run", "conf")
    assert (code, key in screen) == (0, True), screen
    code, screen = lab("assess", "--dry-run", "conf", "--set", f"{key}={WITH_SPACES}")
    assert code == 0, screen
    assert lab("assess", "--dry-run", "conf", "--set", f"nobody:{key}={WITH_SPACES}")[0] == 2


@pytest.mark.parametrize("form", [(), ("--json",), ("--markdown",)], ids=str)
@pytest.mark.slow
def test_an_assessment_with_advice_shows_no_secret_that_a_system_file_declares(form, lab, runs):
    in_plan, _, by_option = secret_keys("mine.py")
    options = ("--only", "isolate-leader", "--no-latency", "--set", f"plan.toml:{by_option}={WITH_SPACES}")
    code, screen = lab("assess", write_plan("mine.py", [in_plan]), *options, *form)
    assert code == 1, screen
    assert WITH_SPACES in str(runs.plans[-1]), "the servers get it"
    assert passwords.MASK in next(Path("runs").rglob("assessment.md")).read_text()
    assert marked_files(Path("runs")) == {}


@pytest.mark.slow
def test_a_run_with_a_roll_shows_no_secret_and_neither_do_later_commands(lab):
    key = "msgTraceTopicName"
    roll = {"kind": f"roll:follower,set={key}={MARK}_2+flushDiskType=SYNC_FLUSH", "at": "2s"}
    plan = write_plan("python", **SMALL | {"cluster": {"mode": "dledger", "masked_settings": [key]}, "fault": [roll]})
    assert lab("assess", "--dry-run", plan, "--set", f"{key}={MARK}_1")[0] == 0
    code, screen = lab("run", plan, "--simulated", "--set", f"{key}={MARK}_1")
    assert (code, f"{key}=***, flushDiskType=SYNC_FLUSH" in screen) == (0, True), screen
    assert any(f"{MARK}_2" in path.read_text() for path in Path("runs/latest/nodes").glob("*/*.conf"))
    assert marked_files(Path("runs")) == {}
    for command in (
        ["runs"],
        ["runs", "--json"],
        ["show"],
        ["check", "runs/latest", "--json"],
        ["report", "runs/latest"],
    ):
        assert lab(*command)[0] == 0, command
    assert marked_files(Path("runs")) == {}
