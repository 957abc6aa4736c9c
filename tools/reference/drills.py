"""Generates the manual's page of `lab drills` (measured answers on RocketMQ's availability), in each language.

Its sources are their catalogue and their published results.
"""

from collections.abc import Iterator

from lab.batch.drills.catalogue import catalogue
from lab.batch.drills.figures import PUBLISHED, read_columns
from lab.batch.drills.rendering import render_sections
from tools.reference.table import Section, Table, code


def parts(language: str) -> Iterator[Section | Table]:
    """Yield how to run a drill, the common beliefs, and each drill's question and answer.

    The page has only the results of Apache's servers, since decisions about production rest on those.
    """
    phrases = catalogue().phrases[language]
    page = phrases.page
    commands = "```\nlab drills\nlab run drills/two-pairs\n```"
    yield Section(page.running, f"{page.purpose}\n\n{commands}\n\n{phrases.introduction}")
    beliefs = [(*belief.texts[language], code(belief.command)) for belief in catalogue().beliefs]
    yield Table(page.beliefs, page.beliefs_head, beliefs)
    (column,) = (column for column in read_columns(PUBLISHED) if column.version)
    yield Section(page.questions, render_sections(column, language))
