"""The references of the commands and of the Python interface are complete, and `lab docs` opens the manual."""

import importlib
import pkgutil
import re
import subprocess
import sys
import tomllib

import click
import pytest
from click.testing import CliRunner

from checkers.check_catalogue import DESCRIPTIONS
from lab.cli import docs
from lab.cli.main import main
from tools.reference import python_interface
from tools.reference.commands import command_entry
from tools.reference.docstrings import docstring_markdown
from tools.reference.pages import FOLDER, page_path

ROOT = FOLDER.parents[1]


def lab(*arguments):
    return CliRunner().invoke(main, arguments)


def test_the_reference_has_every_installed_program():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    text = page_path("commands.md").read_text() + page_path("node-programs.md").read_text()
    documented = re.findall(r"(?m)^### `(\w+)", text)
    assert set(documented) == set(project["scripts"])


def test_an_entry_has_subcommands_and_visible_options():
    mode = click.Option(["--mode"], type=click.Choice(["a", "b"]), help="The mode.")
    secret = click.Option(["--secret"], hidden=True)
    entry = command_entry("tool", click.Group(commands=[click.Command("go", params=[mode, secret])]))
    assert "#### `tool go`" in entry
    assert "| `--mode [a\\|b]` | The mode. |" in entry
    assert "--secret" not in entry


def test_an_entry_explains_a_common_option_only_if_its_meaning_differs():
    options = [click.Option([name], is_flag=True, help="Own.") for name in ("--same", "--other")]
    common = [("--same", "Own."), ("--other", "Common.")]
    entry = command_entry("go", click.Command("go", params=options), common_options=common)
    assert entry.endswith("|---|\n| `--other` | Own. |\n\n[Common options](#common-options): `--same`")


def test_a_docstring_keeps_its_examples_and_has_no_accidental_markup():
    markdown = docstring_markdown("With --all, <b>\nand ``a*b``.\n\n\b\nlab run\nlab open")
    assert markdown == "With `--all`, \\<b> and `a*b`.\n\n```text\nlab run\nlab open\n```"


@pytest.mark.slow
@pytest.mark.parametrize("package", python_interface.PUBLIC_MODULES)
def test_the_reference_has_every_exported_name(package):
    paths = " ".join([*python_interface.SECTIONS.values(), python_interface.CLIENT_ENTRIES]).split()
    documented = [pkgutil.resolve_name(path) for path in paths]
    module = importlib.import_module(package)
    assert [name for name in module.__all__ if getattr(module, name) not in documented] == []


def test_the_help_begins_with_the_first_experiment_of_the_readme():
    in_readme = re.search(r"(?m)^\S*lab (run [^#\n]+)", (ROOT / "README.md").read_text())
    in_help = re.search(r"(?m)^ +lab (.+)", lab("--help").output)
    assert in_help[1] == in_readme[1].strip()


def test_troubleshooting_names_only_findings_and_options_that_exist():
    text = (ROOT / "docs/troubleshooting.md").read_text()
    first_cells = " ".join(re.findall(r"(?m)^\|[^|]+", text))
    findings = set(re.findall(r"`([a-z-]+)`", first_cells))
    assert findings
    assert findings <= {*DESCRIPTIONS["history-sound"].findings, *DESCRIPTIONS["faults-proven"].findings}
    option = re.compile(r"--[a-z][a-z-]+")
    assert set(option.findall(text)) <= set(option.findall((FOLDER / "commands.md").read_text()))


@pytest.mark.parametrize("name", ["rocketmq", "RocketMQ", "docs/rocketmq.md", "../rocketmq.md#producers"])
def test_a_chapter_opens_by_its_name_or_by_a_link(name):
    assert lab("docs", name).output == (ROOT / "docs/rocketmq.md").read_text()


@pytest.mark.parametrize("path", ["docs/extending.md", "reference/flaws.md", "../measured/scenarios.md"])
def test_a_chapter_opens_by_a_path_with_another_folder(path):
    assert docs.chapter_file(path).name == path.rpartition("/")[2]


@pytest.mark.parametrize(("word", "chapter"), [("downtime", "results"), ("Redis", "valkey"), ("install", "machines")])
def test_a_chapter_opens_by_a_word(word, chapter):
    assert docs.chapter_file(word).stem == chapter


def test_all_chapters_are_listed_once_in_reading_order():
    listed = re.findall(r"(?m)^  (\S+)", lab("docs").output)
    assert sorted(listed) == sorted(docs.chapter_files())
    assert listed.index("tutorial") == 0 < listed.index("results") < listed.index("audit") < listed.index("design")


@pytest.mark.slow
def test_each_link_between_pages_opens_its_own_page():
    links = {
        (page.parent, link)
        for page in {*ROOT.glob("docs/**/*.md"), *docs.chapter_files().values()} - set(ROOT.glob("*.md"))
        for link in re.findall(r"\]\(([\w./-]+\.md)", page.read_text())
    }
    assert (ROOT / "docs", "../checkers/history/README.md") in links
    for folder, link in links:
        assert docs.chapter_file(link) == (folder / link).resolve()
    assert lab("docs", "tests/released/README.md").exit_code == 2


@pytest.mark.parametrize("name", ["rocketmg", "../setup.py"])
def test_an_unknown_chapter_is_a_usage_error(name):
    result = lab("docs", name)
    assert result.exit_code == 2
    assert "rocketmq" in result.output


@pytest.mark.slow
def test_every_chapter_that_the_source_names_exists():
    named = set()
    for path in (ROOT / "lab").rglob("*.py"):
        named.update(re.findall(r"(?:`lab docs |\bdocs/(?=[\w-]+\.md))([\w-]+)", path.read_text()))
    assert "rocketmq" in named
    assert named <= docs.chapter_files().keys()


@pytest.mark.slow
def test_a_built_package_has_all_chapters(tmp_path, monkeypatch):
    contents = lab("docs").output
    copy_data = (
        "import runpy, setuptools, sys\n"
        "setuptools.setup = lambda **_: None\n"
        "runpy.run_path('setup.py')['copy_data'](sys.argv[1])"
    )
    # On Python 3.11, setuptools cannot be imported into a process in which another test has looked for pip.
    subprocess.run([sys.executable, "-c", copy_data, tmp_path], cwd=ROOT, check=True)
    monkeypatch.setattr(docs, "PACKAGED", tmp_path / docs.PACKAGED.relative_to(ROOT))
    assert lab("docs").output == contents
    for page in ("checks", "../checkers/history/README.md", "../nodes/README.md", "../examples/etcd/README.md"):
        assert lab("docs", page, "--path").output.startswith(str(tmp_path))
