"""Passwords, tokens and access keys are in plans only, and names are never masked."""

import pytest
from click.testing import CliRunner

from checkers.report.passwords import is_secret_name, masked_command, masked_plan, masked_tables, masked_text
from lab.batch.real_search.shown_result import without_folders
from lab.commands.cli import main
from lab.plans.planfile import tables_text
from lab.stored.settings import changed_settings, differences

SECRET = "Tulip-4711"
SETTINGS = {
    **dict.fromkeys(("password", "sasl.password", "requirepass", "masterauth", "authorization.token"), SECRET),
    **dict.fromkeys(("accessKey", "secretKey", "api_key", "default_pass", "sentinel.auth-pass"), f'a "{SECRET} b'),
    "sasl.jaas.config": f'PlainLoginModule required username="ann" password="{SECRET}";',
    "url": f"amqp://ann:{SECRET}@rabbit/",
    "dsn": f"host=db password={SECRET} port=1",
    "user": f"ann on >{SECRET} ~*",
}


@pytest.mark.parametrize(("key", "value"), SETTINGS.items())
def test_a_secret_is_in_no_rendering_of_a_setting(key, value):
    tables = {"cluster": {"system": "nats"}, "broker": {key: value}}
    renderings = [
        masked_tables(tables),
        masked_plan(tables_text(tables)),
        masked_command(["lab", "run", "--set", f"{key}={value}", f"--set={key}={value}"]),
        changed_settings(tables),
        differences(tables, {"cluster": {"system": "nats"}}),
    ]
    assert [one for one in map(str, renderings) if SECRET in one or key not in one] == []


@pytest.mark.parametrize(
    "name",
    ["sasl.username", "password_file", "delegation.token.max.lifetime.ms", "bypass", "master-name", "routing_key"],
)
def test_names_and_paths_are_no_secrets(name):
    assert not is_secret_name(name)


def test_a_password_that_is_a_word_stays_in_names():
    text = "nats-1 refuses 'nats' in runs/nats/x; ./app --password s3 --token=t --name n"
    assert (
        masked_text(text, {"nats"}) == "nats-1 refuses '***' in runs/nats/x; ./app --password *** --token=*** --name n"
    )


@pytest.mark.parametrize(
    "line",
    [
        f'password = "{SECRET}"',
        f"password = {SECRET} x",
        f"password: {SECRET}",
        f'password = "{SECRET}',
        f'password = ["{SECRET}"]',
        f"password {SECRET}",
        f'sasl.password = "{SECRET}\\q"',
    ],
)
def test_neither_a_dry_run_nor_a_mistake_shows_a_password(line, tmp_path):
    (plan := tmp_path / "plan.toml").write_text(f'[cluster]\nsystem = "nats"\n[client]\n{line}\n')
    for options in ((), ("--json",)):
        output = CliRunner().invoke(main, ["run", "--dry-run", str(plan), *options]).output
        assert ("password" in output, SECRET in output) == (True, False), output


def test_a_bug_report_has_no_folders():
    text = """lab search '/home/ann b/p.toml' --system=/srv/x/own.py: /var/log/a.log, https://a.example/b/c, a/b/c"""
    assert without_folders(text) == "lab search 'p.toml' --system=own.py: a.log, https://a.example/b/c, a/b/c"
