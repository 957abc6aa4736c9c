"""Renders the drills (shipped failure tests of RocketMQ) with their measurements, for the manual and a terminal."""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.document.blocks import Block, Command, Group, Items, Paragraph
from checkers.document.terminal import to_terminal
from checkers.facts.service.downtime import Affected, Downtime
from checkers.results.summary import Interval, outage_text
from checkers.text.escaping import markdown_cell
from lab.batch.drills.catalogue import ENGLISH, Drill, Extra, Phrases, catalogue
from lab.batch.drills.figures import Column, Figures
from lab.batch.origin import render_origins
from lab.batch.suite_cells import VALID

TERMINAL_WIDTH: Final = 80


def render_figures(figures: Figures | None, language: str = ENGLISH, extra: Extra | None = None) -> str:
    """Return the results of a failure drill in one line: the verdict unless it is valid, the time to an alert or else
    the outage, lost and duplicated messages, and known defects."""
    phrases = catalogue().phrases[language]
    if figures is None:
        return phrases.not_run
    parts = [] if figures.verdict == VALID else [figures.verdict]
    if figures.noticed_after_s:  # a drill of the monitoring: how soon an alert came for each fault
        parts += _monitoring_phrases(figures.noticed_after_s, phrases)
    elif figures.sends:
        parts += _outage_phrases(figures, phrases)
        parts += _send_phrases(figures, phrases)
    parts += _extra_phrases(figures, extra, phrases)
    if figures.lost:
        parts.append(phrases.lost.format(count=figures.lost, total=figures.acknowledged))
    elif figures.verdict == VALID:
        parts.append(phrases.nothing_lost)
    if figures.duplicates:
        parts.append(phrases.duplicates.format(count=figures.duplicates))
    return phrases.separator.join([*parts, *figures.known_defects])


def _extra_phrases(figures: Figures, extra: Extra | None, phrases: Phrases) -> Iterator[str]:
    """Yield the phrase with the figure that a drill's question is about, beyond outages and losses."""
    if extra is Extra.ELECTION and figures.failover_s is not None:
        yield phrases.elected.format(time=f"{figures.failover_s:.1f} s")
    elif extra is Extra.SLAVE_READS:
        yield phrases.slave_reads.format(count=figures.slave_reads)
    elif extra is Extra.CONSUMER_STALL and figures.consumer_stall_s is not None:
        yield phrases.consumers_stalled.format(time=outage_text(figures.consumer_stall_s, digits=1))


def _outage_phrases(figures: Figures, phrases: Phrases) -> Iterator[str]:
    """Yield the phrases that say what was down in a drill and for how long, or that nothing was."""
    bypassed = figures.avoided_outage  # a broker group was down, but producers used the others
    if bypassed:
        yield phrases.groups_down.format(groups=bypassed.group, time=f"{bypassed.seconds:.1f} s")
    if figures.outage_s is None:  # not measured
        return
    if _was_noticed(figures.outage_s):
        downtime = figures.downtime
        if bypassed and downtime and (downtime.affected, *downtime.groups) == (Affected.GROUPS, bypassed.group):
            downtime = None  # or else the same group would be down twice
        yield _what_was_down(downtime, outage_text(figures.outage_s, digits=1), phrases)
    elif not bypassed:
        yield phrases.no_outage


def _was_noticed(outage_s: Interval) -> bool:
    """Return whether producers noticed an outage: the lower bound of its length is above zero, or it never ended."""
    at_least_s, at_most_s = outage_s
    return bool(at_least_s) or at_most_s is None


def _what_was_down(downtime: Downtime | None, time: str, phrases: Phrases) -> str:
    """Return the phrase that says whether the topic, some groups or only some sends failed for this `time`."""
    if downtime is None:  # too short to tell
        return phrases.some_sends_fail.format(time=time)
    templates = {
        Affected.TOPIC: phrases.topic_down,
        Affected.GROUPS: phrases.groups_down,
        Affected.SOME_SENDS: phrases.some_sends_fail,
    }
    return templates[downtime.affected].format(groups=", ".join(downtime.groups), time=time)


def _send_phrases(figures: Figures, phrases: Phrases) -> Iterator[str]:
    """Yield the phrases that say how many sends were not acknowledged, and whether new clients could send."""
    if unacknowledged := figures.sends - figures.acknowledged:
        yield phrases.unacknowledged.format(count=unacknowledged, total=figures.sends)
    else:
        yield phrases.all_acknowledged
    if figures.new_clients_sent:
        yield phrases.new_client_sends if all(figures.new_clients_sent) else phrases.new_client_fails


def _monitoring_phrases(noticed_after_s: Sequence[float | None], phrases: Phrases) -> Iterator[str]:
    """Yield the phrases that say how many faults the monitoring noticed, and how long it took at most."""
    times = [seconds for seconds in noticed_after_s if seconds is not None]
    yield phrases.noticed.format(count=len(times), total=len(noticed_after_s))
    if times:
        yield phrases.noticed_within.format(time=f"{max(times):.1f} s")


def column_title(column: Column, language: str = ENGLISH) -> str:
    """Return the name of the system on which a column was measured."""
    phrases = catalogue().phrases[language]
    if column.version:
        client = phrases.with_java_client.format(version=column.java_client) if column.java_client else ""
        return f"Apache {column.version}{client}"
    return phrases.simulated if column.simulated else phrases.own_nodes


def origin_lines(columns: Sequence[Column], language: str = ENGLISH) -> Iterator[str]:
    """Yield a line for each column with figures, which says where they come from."""
    phrases = catalogue().phrases[language]
    for column in (column for column in columns if column.figures):
        origins = render_origins((figures.origin for figures in column.figures.values()), phrases.origin)
        yield f"{column_title(column, language)}{phrases.colon}{origins}"


def render_sections(column: Column, language: str) -> str:
    """Return a Markdown section for each drill: its question as the heading, its command, its answer, its result on
    one system (`column`), and the advice. The origin of the results comes first."""
    paragraphs = [*origin_lines([column], language)]
    for drill in catalogue().drills:
        texts = drill.texts[language]
        result = markdown_cell(render_figures(column.figures.get(drill.name), language, drill.shows))
        command = f"```\n{drill.command()}\n```"
        paragraphs += [f"### {texts.question}", command, texts.answer, f"> {result}", texts.advice]
    return "\n\n".join(paragraphs)


def _result_line(drill: Drill, column: Column, language: str) -> str:
    """Return the name of a column's system, followed by what the drill measured on it."""
    measured = render_figures(column.figures.get(drill.name), language, drill.shows)
    return f"{column_title(column, language)}{catalogue().phrases[language].colon}{measured}"


def render_list(drills: Sequence[Drill], columns: Sequence[Column], language: str) -> str:
    """Render the failure drills for a terminal: each one's question, command, answer and results on each system
    (`columns`). Their origin and a general paragraph follow."""
    blocks: list[Block] = []
    for drill in drills:
        texts = drill.texts[language]
        answer = Group([Command(f"$ {drill.command()}"), Paragraph(f"{texts.answer} {texts.advice}")], is_indented=True)
        results = Items([_result_line(drill, column, language) for column in columns])
        blocks.append(Group([Paragraph(texts.question), answer, results]))
    closing = (*origin_lines(columns, language), catalogue().phrases[language].introduction)
    return to_terminal([*blocks, *map(Paragraph, closing)], TERMINAL_WIDTH)
