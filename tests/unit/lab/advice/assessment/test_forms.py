"""The screen, the Markdown and the page of an assessment agree with its JSON, and the page begins with a summary."""

from dataclasses import replace

import pytest

from checkers.declarations.remedy import ChangeKind
from lab.advice.assessment.rendering import render_html, render_markdown, render_text
from lab.advice.assessment.rendering.document import SUMMARY_WORDS
from lab.advice.assessment.result import AdviceStep, Change, Goal
from lab.advice.events.catalogue import EVENTS
from tests.assessments import (
    ACKS,
    COST,
    FLUSH,
    LOSING,
    LUCKY,
    UNSYNCED,
    advised,
    assessment,
    candidate,
    cured,
    row_with,
)
from tests.pages import page_text, summary_text

OF_CLIENTS = tuple(Change(f"client.option{number}", "true", kind=ChangeKind.APPLICATION) for number in range(4))


def troubled():
    """All events lose messages or stop the service, and the advice cures only some."""
    stopped = row_with(LUCKY, waited_for_healing=("producers",))
    rows = [
        row_with((LOSING, UNSYNCED, stopped)[number % 3], event=event.name, title=event.title)
        for number, event in enumerate(EVENTS)
    ]
    after = (rows[0], *(row_with(cured(row), second_copies=9, is_promised=False) for row in rows[1:9]))
    first = AdviceStep(Goal.ONE_NODE, (ACKS, *OF_CLIENTS), rows=after, stops_sends=True)
    second = AdviceStep(Goal.POWER_CUT, (FLUSH,), rows=after, latency_cost=COST)
    return candidate(*rows, steps=(first, second), changes=(*first.changes, FLUSH), advised_rows=after)


@pytest.mark.parametrize("cluster", [advised(), troubled()], ids=["advised", "troubled"])
def test_each_form_has_the_losses_and_every_setting_of_the_json(cluster):
    result = assessment(cluster, omitted_events=("upgrade",))
    stored = result.to_json()
    markup = render_html(result).decode()
    top = summary_text(markup)
    screen = " ".join(render_text(result, 100, verbose=False).split())
    markdown = render_markdown(result).replace("**", "")
    for row in (row for row in stored["rows"] if row["lost"]):
        figures = f"loses {row['lost']:,} of {row['acknowledged']:,}"
        assert f"{row['event']} {figures}" in screen
        assert f"{row['title']} | {figures}" in markdown.replace("\\", "")
        assert f"{row['title']} {figures}" in page_text(markup)
    for change in stored["candidates"][0]["changes"]:
        setting = f"{change['setting'].removeprefix('client.')}={change['value']}"
        assert [setting in text for text in (top, screen, markdown.partition("\n## ")[0])] == [True] * 3
    assert f"{stored['verdict']}: messages were lost" in screen
    assert len(top.split()) <= SUMMARY_WORDS
    for fact in ("Kafka 4.1.0, 3 brokers", "1,630 of 4,020", "In a test with that", "not tried"):
        assert fact in top


def test_a_full_summary_keeps_what_still_fails_and_leaves_the_rest_to_the_notes():
    result = assessment(troubled())
    markup = render_html(result).decode()
    assert "still fails" in summary_text(markup)
    assert "sends stop until" in summary_text(markup)
    for text in ("untested with it", "only reduces the risk", "a send takes 4.2 ms"):
        assert text in page_text(markup)
        assert text in render_markdown(result)


def test_markdown_leaves_the_background_to_the_page():
    result = assessment(replace(advised(), notes=("A caveat.",)))
    for text in ("A caveat.", "since it loads a class", LOSING.command):
        assert (text in page_text(render_html(result).decode()), text in render_markdown(result)) == (True, False)
