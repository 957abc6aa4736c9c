"""Audit rules about settings with which a server does not start, or refuses every message from its start on. Pure."""

from collections.abc import Iterator

from lab.advice.audit.rule_input import RuleInput, match_at_places, match_at_setting
from lab.advice.config_parsing.saved_files import MISREAD_LINE
from lab.advice.findings.finding import Severity
from lab.advice.findings.hazards import size_text
from lab.advice.findings.rule import Match, Rule


@Rule[RuleInput](
    id="refused-at-start",
    finds="a setting that the lab knows, in a wrong place, syntax or spelling, or with an impossible value",
    severity=Severity.OUTAGE,
    cost="the server does not start with this line",
    change="correct the line; the audit has judged the files without it",
    marks_key=True,
)
def refused_at_start(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match for each line of a server's file with which that server does not start."""
    for line in rule_input.subject.configuration.inventory.refused_lines:
        yield match_at_places(line.problem, [line.place])


@Rule[RuleInput](
    id=MISREAD_LINE,
    finds="a key of Kafka or Spring that Java does not find: behind a byte-order mark, in UTF-16, or beside a "
    "sign such as a full-width `=`",
    severity=Severity.DOUBT,
    is_always_error=True,
    cost="the program runs with another setting than was meant",
    change="save the file as UTF-8 without a byte-order mark, with only ASCII around its keys",
    marks_key=True,
    comes_first=True,
)
def misread_line(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match for each line of Java properties whose key the program does not get."""
    for line in rule_input.subject.configuration.inventory.misread_lines:
        if line.rule == MISREAD_LINE:
            yield match_at_places(line.problem, [line.place])


@Rule[RuleInput](
    id="disk-limit-above-volume",
    finds="a `disk_free_limit` that is not below the size of the volume",
    severity=Severity.OUTAGE,
    cost="the disk alarm never ends, and blocks all producers",
    change="enlarge the volume, or lower the limit",
    about="store",
)
def disk_limit_above_volume(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match if the server demands more free disk space than its smallest volume has."""
    subject = rule_input.subject
    reserve = subject.claims.outlook.disk_reserve
    volume = subject.configuration.deployment.smallest_volume()
    if reserve is not None and volume is not None and reserve.size >= volume.value:
        problem = f"{subject.shown(reserve.setting)} asks for more free space than the volume has"
        yield match_at_setting(subject, f"{problem} ({size_text(volume.value)} in {volume.place})", reserve.setting)
