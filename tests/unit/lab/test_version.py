"""The version has one place, and the commit is that of brokerlab's own code."""

import subprocess

from click.testing import CliRunner

from lab.cli.main import main
from lab.cli.options.plan_with_options import plan_of
from lab.stages.checking.checked_plan import resolve
from lab.stages.checking.options import RunOptions
from lab.version import COMMIT_FILE, ROOT, UNKNOWN, VERSION, commit


def git(folder, *words):
    argv = ["git", "-C", folder, "-c", "user.name=A", "-c", "user.email=a@example.org", *words]
    return subprocess.run(argv, check=True, capture_output=True, text=True).stdout


def test_the_command_a_run_and_the_changelog_name_the_version():
    assert CliRunner().invoke(main, ["--version"]).stdout == f"lab, version {VERSION} (commit {commit()})\n"
    versions = resolve(plan_of(None, RunOptions())).versions
    assert (versions["brokerlab"], versions["commit"]) == (VERSION, commit())
    assert f"\n## {VERSION}" in (ROOT / "CHANGELOG.md").read_text()


def test_the_commit_is_that_of_the_checkout_or_of_the_build(tmp_path):
    uncached = commit.__wrapped__
    (tmp_path / "file").touch()
    for words in (["init"], ["add", "file"], ["commit", "-m", "first"]):
        git(tmp_path, *words)
    head = git(tmp_path, "rev-parse", "HEAD")[:8]
    assert uncached(tmp_path) == head
    (tmp_path / "file").write_text("changed")
    assert uncached(tmp_path) == f"{head}+"
    installed = tmp_path / ".venv/site-packages"
    (installed / "lab").mkdir(parents=True)
    assert uncached(installed) == UNKNOWN, "the repository around an environment is the user's"
    (installed / COMMIT_FILE).write_text("0123abcd\n")
    assert uncached(installed) == "0123abcd"
