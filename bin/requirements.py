"""``requirements.py EXTRA...`` prints the dependencies in pyproject.toml, which pip installs only with the package."""

import sys
import tomllib
from pathlib import Path

project = tomllib.loads(Path("pyproject.toml").read_text(encoding="utf-8"))["project"]
for requirements in (project["dependencies"], *(project["optional-dependencies"][extra] for extra in sys.argv[1:])):
    sys.stdout.writelines(f"{requirement}\n" for requirement in requirements)
