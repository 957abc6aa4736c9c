"""Picks a random deployment and failure scenario for `make forecasts`, and gets the prediction of `lab audit` for it.

Both follow from a seed. Nothing runs.
"""

import random
import shlex
import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lab.advice.audit.audit import audit_cluster
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.discovery.reading import read_configuration
from lab.advice.findings.forecast import Forecast, Loss, Service
from lab.errors import PlanError
from tools.campaigns.forecasts.deployments import Choices, Demand, Deployment, choices_of, drawn_deployment

LEADER_EVENTS: Final = ("kill-leader", "isolate-leader", "power-leader")
MOST_DEPLOYMENTS: Final = 100
"""So many are drawn for one seed, until one has an event that meets the seed's demand."""


@dataclass(frozen=True, slots=True)
class Draw:
    """What one seed has drawn. The deployment's files are in `folder`."""

    system: str
    seed: int
    deployment: Deployment
    folder: Path
    version: str | None
    forecast: Forecast

    @property
    def name(self) -> str:
        """Its name in the report and among the folders."""
        return f"{self.system}-{self.seed}"

    @property
    def command(self) -> str:
        """The command that runs the same event from the same files."""
        version = ["--version", self.version] if self.version else []
        settings = [word for setting in self.deployment.settings for word in ("--set", setting)]
        event = ["--only", self.forecast.event, "--no-advice"]
        return shlex.join(["lab", "assess", str(self.folder), *version, *settings, *event])

    def configuration(self) -> Configuration:
        """Return the cluster as an assessment reads it. Raises PlanError and SetupError."""
        return read_configuration(self.folder, version=self.version, settings=self.deployment.settings, for_run=True)


def is_safe(forecast: Forecast) -> bool:
    """Return whether a forecast says both that nothing is lost and that the service continues."""
    return forecast.loss is Loss.NONE and forecast.service is Service.CONTINUES


def hits_leader(forecast: Forecast) -> bool:
    """Return whether the event kills the leader, isolates it or cuts its power."""
    return forecast.event in LEADER_EVENTS


def draw_of(system: str, seed: int, out: Path) -> Draw:
    """Return the draw of a seed, and write its files below `out`.

    Raises PlanError if the audit refuses a deployment, or if none meets the demand, as with an audit that forecasts
    harm everywhere. Raises SetupError if the files cannot be written.
    """
    choices = choices_of(system)
    rng = random.Random(f"{system}-{seed}")
    demand = choices.demands[seed % len(choices.demands)]
    folder = out / f"{system}-{seed}" / "files"
    for _ in range(MOST_DEPLOYMENTS):
        deployment = drawn_deployment(system, choices, rng)
        _write_files(deployment, folder)
        if fitting := [one for one in _forecasts(folder, deployment, choices) if _meets(one, demand)]:
            return Draw(system, seed, deployment, folder, choices.version, rng.choice(fitting))
    raise PlanError(f"{system}-{seed}: none of {MOST_DEPLOYMENTS} deployments has an event of the kind {demand}")


def _meets(forecast: Forecast, demand: Demand) -> bool:
    needs_safety = demand in (Demand.SAFE, Demand.SAFE_LEADER)
    needs_leader = demand in (Demand.LEADER, Demand.SAFE_LEADER)
    return (is_safe(forecast) or not needs_safety) and (hits_leader(forecast) or not needs_leader)


def _write_files(deployment: Deployment, folder: Path) -> None:
    if folder.exists():
        shutil.rmtree(folder)
    folder.mkdir(parents=True)
    for name, text in deployment.files.items():
        (folder / name).write_text(text, "utf-8")


def _forecasts(folder: Path, deployment: Deployment, choices: Choices) -> Sequence[Forecast]:
    """Return what `lab audit` forecasts for the topic that an assessment would build."""
    try:
        cluster = read_configuration(folder, version=choices.version, settings=deployment.settings, with_server=False)
        audit = audit_cluster(cluster)
    except PlanError as error:
        raise PlanError(f"the audit refuses {folder} ({', '.join(deployment.options)}): {error}") from None
    return (audit.find_group(cluster.inventory.tried) or audit.groups[0]).judged.forecasts
