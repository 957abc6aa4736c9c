"""Renders the result of `lab assess`: `render_text` for the terminal, and `write_page` for the files to forward.

`document` has all of an assessment as blocks, and `screen` the short form with which a terminal ends. The other
modules supply their tables and sentences.
"""

from pathlib import Path

import msgspec

from checkers.document.markdown import to_markdown
from checkers.safe_files import replace_file
from lab.advice.assessment.rendering.document import assessment_document, brief_document
from lab.advice.assessment.rendering.first_screen import verdict_sentence
from lab.advice.assessment.rendering.phrases import page_title
from lab.advice.assessment.rendering.privacy import redact
from lab.advice.assessment.rendering.screen import render_row, render_text
from lab.advice.assessment.result import Assessment
from lab.errors import deferred_write_error
from lab.stages.results.assessments import HEADLINE, PAGE, Headline
from lab.stages.results.html_pages import document_page

__all__ = ["PAGE", "render_html", "render_markdown", "render_row", "render_text", "write_page"]


def write_page(assessment: Assessment, path: Path) -> Path:
    """Write an assessment as an HTML page to `path`, and return `path`.

    Beside it go its short form as Markdown, and a file with the verdict that `lab runs` lists.
    """
    headline = Headline(assessment.verdict, verdict_sentence(assessment))
    with deferred_write_error():
        replace_file(path.with_suffix(".md"), render_markdown(assessment).encode(), makes_folder=True)
        replace_file(path, render_html(assessment))
        replace_file(path.with_name(HEADLINE), msgspec.json.encode(headline))
    return path


def render_markdown(assessment: Assessment) -> str:
    """Return the summary, the advice and the events as a Markdown document that links to no file."""
    return to_markdown(brief_document(redact(assessment))) + "\n"


def render_html(assessment: Assessment) -> bytes:
    """Return the assessment as one page that loads nothing and links to no file, so that it can be forwarded."""
    shown = redact(assessment)
    style = Path(__file__).with_name("page.css").read_text(encoding="utf-8")
    return document_page(page_title(shown.candidates), assessment_document(shown), style)
