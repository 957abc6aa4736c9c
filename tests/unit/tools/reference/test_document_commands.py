"""The manual's `lab new` commands are carried out, and its `lab run` and `lab assess` commands are tried as dry runs.

So their plans, files, settings and faults must exist and fit together. test_documents.py parses all other commands,
and tests/live/test_tutorials.py carries out those of the tutorials.
"""

import re
import shlex
import shutil
from itertools import pairwise
from pathlib import Path

import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.plan.system_names import ENTRIES
from lab.systems.registry import driver_named
from tests.transcripts import BLOCK, save_files
from tests.unit.tools.reference.documents import PAGES, ROOT, TRANSLATIONS, typed

USERS_FILES = {
    "kafka/server.properties": "process.roles=broker,controller\nnode.id=1\ndefault.replication.factor=3\n"
    "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093\nlog.dirs=/data\n",
    "nats/nats.conf": "port: 4222\njetstream { store_dir: /data }\n",
    "valkey/redis.conf": "port 6379\nappendonly no\n",
    "valkey/sentinel.conf": "sentinel monitor jobs 10.0.0.1 6379 2\n",
    "rabbitmq/rabbitmq.conf": "listeners.tcp.default = 5672\ncluster_partition_handling = pause_minority\n",
    **dict.fromkeys(
        (
            "conf/broker.conf",
            "now/broker.conf",
            "planned/broker.conf",
            "dledger/broker.conf",
            "controllers/broker.conf",
        ),
        "brokerName=broker-a\nbrokerId=0\nbrokerRole=ASYNC_MASTER\n",
    ),
    "conf/slave.conf": "brokerName=broker-a\nbrokerId=1\nbrokerRole=SLAVE\n",
    "k8s/rabbitmq.yaml": "apiVersion: rabbitmq.com/v1beta1\nkind: RabbitmqCluster\nmetadata: {name: mq}\n"
    "spec: {replicas: 3}\n",
    "check.sh": "#!/bin/sh\n",
    "build/nats-server": "#!/bin/sh\necho nats-server: v2.12.1\n",
}
"""Stand-ins for the files that the manual expects its reader to have."""
NEEDS_MORE = ("compose.yml", "examples/", "runs/search/", "smallest.toml")
"""Even a dry run of these needs Compose, the example's own server and client library, or the result of a search."""


@pytest.fixture
def readers_folder(tmp_path, monkeypatch):
    """Make a folder with the reader's files the current one, on a machine that has fetched no server."""
    for name, text in USERS_FILES.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    (tmp_path / "check.sh").chmod(0o755)
    (tmp_path / "build/nats-server").chmod(0o755)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


def failures(lines):
    """Try the command lines in their order, and return those that fail, each with its output."""
    failed = []
    for line in dict.fromkeys(lines):
        _, command, *arguments = (word for word in shlex.split(line) if word not in ("--sudo", "--dry-run", "--json"))
        if command in ("new", "run", "assess") and not any(name in line for name in NEEDS_MORE):
            result = CliRunner().invoke(main, [command, *([] if command == "new" else ["--dry-run"]), *arguments])
            if result.exit_code:
                failed.append(f"{line}: {result.output or result.exception}")
    return failed


@pytest.mark.slow
@pytest.mark.parametrize("page", sorted(set(PAGES) - set(TRANSLATIONS)), ids=lambda path: path.name)
def test_the_commands_of_a_chapter_pass_as_dry_runs(page: Path, readers_folder):
    lines = list(typed(page.read_text()))
    save_files(page.read_text(), Path())
    if any(line.startswith("lab new --example") and line.endswith(" conf") for line in lines):
        shutil.rmtree("conf")  # this reader has no files yet
    assert failures(lines) == []


@pytest.mark.slow
@pytest.mark.parametrize("system", ENTRIES)
def test_the_commands_of_the_known_losses_pass_as_dry_runs(system, readers_folder):
    losses = driver_named(system).known_losses()
    runs = [*(loss.run for loss in losses), *(loss.control_run for loss in losses if loss.is_defect)]
    assert failures(f"lab run {arguments}" for arguments in runs if arguments) == []


@pytest.mark.parametrize(
    ("page", "command"), [("docs/linearizability.md", "cat > "), ("docs/audit.md", "lab audit conf --all")]
)
def test_a_page_shows_what_its_commands_without_a_cluster_print(page, command, tmp_path, monkeypatch):
    """The block with the command is carried out in an empty folder; the next block has excerpts of its output."""
    monkeypatch.chdir(tmp_path)
    blocks = BLOCK.findall((ROOT / page).read_text())
    ((commands, excerpts),) = (pair for pair in pairwise(blocks) if command in pair[0])
    for name, text in re.findall(r"^cat > (\S+) <<'END'\n(.*?)^END$", commands, re.MULTILINE | re.DOTALL):
        Path(name).write_text(text)
    output = "".join(CliRunner().invoke(main, shlex.split(line)[1:]).output for line in typed(f"```\n{commands}```"))
    assert [excerpt for excerpt in excerpts.split("…\n") if excerpt not in output] == []


@pytest.mark.slow
def test_a_wrong_plan_fault_or_folder_is_found(readers_folder):
    wrong = ["lab run nats-powr", "lab run --nemesis kill:nobody", "lab assess nowhere/"]
    assert len(failures([*wrong, "lab run demo"])) == len(wrong)
