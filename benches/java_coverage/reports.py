"""Reads JaCoCo's XML report: the branches of each area of a server's code, and single lines."""

from collections.abc import Mapping
from enum import StrEnum
from pathlib import PurePosixPath
from typing import NamedTuple
from xml.etree.ElementTree import Element

from benches.java_coverage.servers import JavaServer
from lab.errors import PlanError


class Branches(NamedTuple):
    """How many branches some run has taken, and how many there are."""

    reached: int
    total: int


class Execution(StrEnum):
    """What the runs have executed of one line."""

    NEVER = "never ran"
    PARTLY = "ran, but not every branch"
    WHOLLY = "ran"


def branches_by_area(report: Element, server: JavaServer) -> dict[str, Branches]:
    """Return the branches of each area of a server's code."""
    sources = _sources_by_path(report)
    areas = {}
    for area, patterns in server.areas.items():
        files = (source for path, source in sources.items() if any(map(PurePosixPath(path).match, patterns)))
        counters = [counter.attrib for file in files for counter in file.findall("counter[@type='BRANCH']")]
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
    sources = _sources_by_path(report)
    matching = [source for path, source in sources.items() if path.endswith(f"/{file}") or file.endswith(path)]
    if len(matching) != 1:
        raise PlanError(f"{file} names {len(matching)} files of the measured modules, and must name one")
    lines = {int(line.attrib["nr"]): _execution(line) for line in matching[0].iter("line")}
    if wanted := {number: execution for number, execution in lines.items() if number in numbers}:
        return wanted
    raise PlanError(f"{file} has no code in these lines")


def _sources_by_path(report: Element) -> dict[str, Element]:
    """Return the report's source files by paths such as /kafka/cluster/Partition.scala."""
    return {
        f"/{package.get('name')}/{source.get('name')}": source
        for package in report.iter("package")
        for source in package.iter("sourcefile")
    }


def _execution(line: Element) -> Execution:
    """Classify a line by its covered instructions (`ci`) and its missed branches (`mb`)."""
    if line.get("ci") == "0":
        return Execution.NEVER
    return Execution.WHOLLY if line.get("mb") == "0" else Execution.PARTLY
