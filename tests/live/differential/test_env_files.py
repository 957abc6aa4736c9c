"""Compose reads drawn files of variables. The audit must find the same values, or refuse the same files."""

import json
import os
import random
import subprocess

import pytest

from lab.errors import SetupError
from lab.plan.settings.formats.compose_files import services_in
from lab.plan.settings.formats.compose_projects import Projects
from lab.plan.settings.formats.text_files import TextFile
from lab.systems.compose.project import compose_command
from tests.examples import THOROUGH
from tests.live.differential import drawn_files

SERVICES = {
    ".env": "environment: {A: '${A-unset}', B: '${B-unset}'}",
    "plain.env": "env_file: [plain.env]",
    "raw.env": "env_file: [{path: raw.env, format: raw}]",
}


def by_compose(folder):
    try:
        argv = [*compose_command(), "--project-name", "drawn", "config", "--format", "json"]
    except SetupError as error:
        pytest.skip(str(error))
    variables = {name: os.environ[name] for name in ("PATH", "HOME")}
    done = subprocess.run(argv, cwd=folder, env=variables, capture_output=True, check=False)
    if done.returncode:
        return None
    environment = json.loads(done.stdout)["services"]["mq"].get("environment", {})
    return {name: value.replace("$$", "$") for name, value in environment.items() if value is not None}


def by_audit(files):
    for service in services_in(Projects([TextFile(name, text) for name, text in files.items()])):
        return {name: value.text for name, value in service.containers[0].variables.items()}
    return None


@pytest.mark.parametrize("name", SERVICES)
def test_the_audit_reads_drawn_variables_as_compose_does(tmp_path, name):
    differences = []
    for seed in range(300 if THOROUGH else 8):
        text = drawn_files.variables(random.Random(seed))
        files = {"compose.yml": f"services:\n  mq:\n    image: nats\n    {SERVICES[name]}\n", name: text}
        for path, content in files.items():
            (tmp_path / path).write_bytes(content.encode())
        if (expected := by_compose(tmp_path)) != (found := by_audit(files)):
            differences.append(f"{expected}, and not {found}: {text!r}")
    assert not differences, "\n".join([f"{len(differences)} files", *differences])
