"""Records which services of a Docker Compose file are brokers, and caches that so later runs skip the trial start."""

import hashlib
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Final

import msgspec

from checkers.safe_files import replace_file
from checkers.text.formatting import joined, plural
from lab.permissions import make_folders
from lab.plan.plan import BROKER, HELPER
from lab.systems.compose.drivers.interface import Survey
from lab.systems.compose.project import Project
from lab.systems.downloads.downloading import cache_root

SILENT: Final = "it starts a server, and no port answers"


@dataclass(frozen=True, slots=True)
class Findings:
    """Which services form the cluster. All others are helpers: the lab starts them, and judges nothing of them."""

    driver: str
    recognized: Mapping[str, tuple[int, ...]]  # the ports of each service that speak the driver's protocols
    survey: Survey
    jobs: tuple[str, ...]  # the services that have ended with exit code 0
    failures: Mapping[str, str]  # for each that has failed, the end of a sentence that begins with its name
    other_products: Mapping[str, str]  # for each service that another driver has recognized, that driver's name
    causes: Mapping[str, str] = field(default_factory=dict)  # for each that has failed, what its output says of that
    silent_servers: tuple[str, ...] = ()  # they run a server of the product, or did, and no port of theirs answers

    def roles(self, project: Project) -> dict[str, tuple[str, ...]]:
        """Return the nodes of each role, the brokers first and the helpers last."""
        roles: dict[str, tuple[str, ...]] = defaultdict(tuple, {BROKER: ()})
        for name, member in self.survey.members.items():
            roles[member.role] += (name,)
        helpers = tuple(name for name in project.services if name not in self.survey.members)
        return {**roles, HELPER: helpers} if helpers else dict(roles)

    def sentences(self, project: Project) -> list[str]:
        """Return what was recognized and what was not, for the user."""
        roles = self.roles(project)
        helpers = roles.pop(HELPER, ())
        members = "; ".join(
            f"{plural(role) if len(nodes) > 1 else role} {joined(nodes, len(nodes))}" for role, nodes in roles.items()
        )
        reasons = dict.fromkeys(helpers, "no port speaks a known protocol")
        reasons |= {name: "x-brokerlab says so" for name in helpers if project.services[name].options.get("role")}
        reasons |= {name: f"it is {other}, a second system" for name, other in self.other_products.items()}
        reasons |= dict.fromkeys(self.jobs, "a job that runs once")
        reasons |= dict.fromkeys(self.silent_servers, SILENT)
        reasons |= {name: f"it {failure}{self.causes.get(name, '')}" for name, failure in self.failures.items()}
        reasons |= self.survey.left_out
        by_reason = defaultdict(list)
        for name in helpers:
            by_reason[reasons[name]].append(name)
        return [
            f"recognized {self.survey.product}: {members}",
            *(f"started, but not tested: {joined(names, len(names))} ({why})" for why, names in by_reason.items()),
            *self.survey.remarks,
        ]


def cached_findings(project: Project) -> Findings | None:
    """Return the findings of an earlier survey of this project, if there was one."""
    try:
        return msgspec.json.decode(_cache_file(project).read_bytes(), type=Findings)
    except OSError, msgspec.DecodeError:
        return None


def remember(project: Project, findings: Findings) -> None:
    """Put findings into the cache. Raises OSError."""
    file = _cache_file(project)
    make_folders(file.parent, 0o700)
    replace_file(file, msgspec.json.encode(findings))


def forget(project: Project) -> None:
    """Have the next run survey this project again."""
    _cache_file(project).unlink(missing_ok=True)


def _cache_file(project: Project) -> Path:
    return cache_root() / "surveys" / f"{project.digest}-{_code_digest()}.json"


@cache
def _code_digest() -> str:
    """Return a digest of this package and of the drivers, since another version may find something else."""
    sources = sorted(Path(__file__).parents[1].glob("**/compose/**/*.py"))
    return hashlib.sha256(b"".join(map(Path.read_bytes, sources))).hexdigest()[:8]
