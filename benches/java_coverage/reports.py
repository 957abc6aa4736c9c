"""Reads JaCoCo's XML report: the branches of the packages that keep messages, and single lines."""

from collections.abc import Mapping
from enum import StrEnum
from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from lab.errors import PlanError

ROOT: Final = "org/apache/rocketmq/"
PACKAGES_BY_AREA: Final = {
    "store": ("store",),
    "replication": ("store/ha",),
    "delays": ("store/schedule", "broker/schedule"),  # of 4.x, and of 5.x
    "offsets": ("broker/offset",),
    "transactions": ("broker/transaction", "broker/transaction/queue"),
}


class Branches(NamedTuple):
    """How many branches some run has taken, and how many there are."""

    reached: int
    total: int


class Execution(StrEnum):
    """What the runs have executed of one line."""

    NEVER = "never ran"
    PARTLY = "ran, but not every branch"
    WHOLLY = "ran"


def branches_by_area(report: Element) -> dict[str, Branches]:
    """Return the branches of each area of `PACKAGES_BY_AREA`."""
    areas = {}
    for area, packages in PACKAGES_BY_AREA.items():
        paths = (f"package[@name='{ROOT}{package}']/counter[@type='BRANCH']" for package in packages)
        counters = [counter.attrib for path in paths for counter in report.findall(path)]
        reached = sum(int(counter["covered"]) for counter in counters)
        areas[area] = Branches(reached, reached + sum(int(counter["missed"]) for counter in counters))
    return areas


def render_branches(areas: Mapping[str, Branches]) -> str:
    """Render a Markdown table with a row for each area, and one for their sum."""
    together = Branches(sum(one.reached for one in areas.values()), sum(one.total for one in areas.values()))
    lines = ["| code | branches reached | share |", "|---|---|---|"]
    for area, (reached, total) in {**areas, "together": together}.items():
        lines.append(f"| {area} | {reached:,} of {total:,} | {reached / max(total, 1):.0%} |")
    return "\n".join(lines)


def executed_lines(report: Element, file: str, numbers: range) -> dict[int, Execution]:
    """Return what ran of those of these lines that have code. `file` is a name such as CommitLog.java, or a path.

    Raises PlanError unless it names one measured file, and some of the lines have code.
    """
    matching = []
    for package in report.iter("package"):
        for source in package.iter("sourcefile"):
            path = f"/{package.get('name')}/{source.get('name')}"
            if path.endswith(f"/{file}") or file.endswith(path):
                matching.append(source)
    if len(matching) != 1:
        raise PlanError(f"{file} names {len(matching)} files of the modules store and broker, and must name one")
    lines = {int(line.attrib["nr"]): _execution(line) for line in matching[0].iter("line")}
    if wanted := {number: execution for number, execution in lines.items() if number in numbers}:
        return wanted
    raise PlanError(f"{file} has no code in these lines")


def _execution(line: Element) -> Execution:
    """Classify a line by its covered instructions (`ci`) and its missed branches (`mb`)."""
    if line.get("ci") == "0":
        return Execution.NEVER
    return Execution.WHOLLY if line.get("mb") == "0" else Execution.PARTLY
