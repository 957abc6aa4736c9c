"""The command that installs a missing client library."""

import shlex
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.errors import SetupError
from lab.systems.compose.running_services import needing_library
from lab.systems.downloads import client_libraries


@pytest.mark.parametrize(("driver", "requirement"), [("nats", "'nats-py>=2.17,<3'"), ("mine.py", "absent_library")])
def test_the_command_names_the_labs_own_python(driver, requirement):
    with pytest.raises(SetupError) as raised, needing_library(SimpleNamespace(name=driver)):
        raise ModuleNotFoundError(name="absent_library")
    assert shlex.quote(sys.executable) in str(raised.value)
    assert str(raised.value).endswith(requirement)


@pytest.mark.parametrize(
    ("is_in_home", "is_managed", "options"),
    [(False, True, []), (True, False, ["--user"]), (True, True, ["--user", "--break-system-packages"])],
)
def test_a_library_is_installed_as_the_lab_was(is_in_home, is_managed, options, tmp_path, monkeypatch):
    packages = Path(client_libraries.__file__).parents[2] if is_in_home else tmp_path
    monkeypatch.setattr("importlib.util.find_spec", lambda name: name)
    monkeypatch.setattr("site.getusersitepackages", lambda: str(packages))
    monkeypatch.setattr("sysconfig.get_path", lambda name: str(tmp_path))
    if is_managed:
        (tmp_path / "EXTERNALLY-MANAGED").touch()
    assert client_libraries.installer()[5:] == options
