"""Rules about settings with which a server does not start, or takes no message from its start on. Pure."""

from collections.abc import Iterator

from lab.audit.rule_input import Case, at_places, at_setting
from lab.findings.finding import Severity
from lab.findings.hazards import size_text
from lab.findings.rule import Match, Rule


@Rule[Case](
    id="refused-at-start",
    finds="a setting that the lab knows, in a wrong place, syntax or spelling, or with an impossible value",
    severity=Severity.OUTAGE,
    cost="the server does not start with this line",
    change="correct the line; the audit has judged the files without it",
    marks_key=True,
)
def refused_at_start(case: Case) -> Iterator[Match]:
    for line in case.subject.configuration.inventory.refused_lines:
        yield at_places(line.problem, [line.place])


@Rule[Case](
    id="disk-limit-above-volume",
    finds="a `disk_free_limit` that is not below the size of the volume",
    severity=Severity.OUTAGE,
    cost="the disk alarm never ends, and blocks all producers",
    change="enlarge the volume, or lower the limit",
    about="store",
)
def disk_limit_above_volume(case: Case) -> Iterator[Match]:
    subject = case.subject
    reserve, volume = subject.claims.outlook.disk_reserve, subject.configuration.deployment.smallest_volume()
    if reserve is not None and volume is not None and reserve.size >= volume.value:
        problem = f"{subject.shown(reserve.setting)} asks for more free space than the volume has"
        yield at_setting(subject, f"{problem} ({size_text(volume.value)} in {volume.place})", reserve.setting)
