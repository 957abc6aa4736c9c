"""Shows an assessment: `render_text` for the screen, `render_markdown`, and `write_page` for the files to forward."""

from pathlib import Path

import msgspec
from markupsafe import Markup, escape

from checkers.safe_files import replace_file
from checkers.text.escaping import template_text
from checkers.text.formatting import many, sentence
from lab.assessment.conclusions.advice import advice_steps
from lab.assessment.rendering import (
    differences,
    drawings,
    first_screen,
    folding,
    known_losses,
    phrases,
    programs,
    steps,
    summary,
    tradeoffs,
)
from lab.assessment.rendering.causes import cause_line
from lab.assessment.rendering.comparison import CHOICE, comparison_lists, mode_choices
from lab.assessment.rendering.markdown import markdown_text
from lab.assessment.rendering.privacy import redact, report_command
from lab.assessment.rendering.risk_change_cost import three_lines
from lab.assessment.rendering.screen import render_row, render_text
from lab.assessment.result import Assessment
from lab.errors import SetupError
from lab.finished_runs.assessments import HEADLINE, PAGE, Headline
from lab.finished_runs.html_pages import render_page
from lab.version import VERSION

__all__ = ["PAGE", "render_html", "render_markdown", "render_row", "render_text", "write_page"]


def write_page(assessment: Assessment, path: Path) -> Path:
    """Write an assessment as an HTML page to `path`, and return `path`.

    Beside it go the same as Markdown, and a file with the verdict that `lab runs` lists. Raises SetupError.
    """
    headline = Headline(assessment.verdict, first_screen.verdict_sentence(assessment))
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        replace_file(path.with_suffix(".md"), render_markdown(assessment).encode())
        replace_file(path, render_html(assessment))
        replace_file(path.with_name(HEADLINE), msgspec.json.encode(headline))
    except OSError as error:
        raise SetupError(f"cannot write {path}: {error.strerror}") from None
    return path


def render_markdown(assessment: Assessment) -> str:
    """Return the assessment as a Markdown document that links to no file."""
    return markdown_text(redact(assessment))


def render_html(assessment: Assessment) -> bytes:
    """Return the assessment as one page that loads nothing and links to no file, so that it can be forwarded."""
    return render_page(
        "assessment/rendering/page.html.j2",
        assessment=redact(assessment),
        three_lines=three_lines,
        cause_line=cause_line,
        folding=folding,
        has_advice=any(map(advice_steps, assessment.candidates)),
        report_command=report_command,
        phrases=phrases,
        programs=programs,
        first_screen=first_screen,
        drawings=drawings,
        differences=differences,
        recommendation=CHOICE,
        many=many,
        summary=summary,
        steps=steps,
        advice_steps=advice_steps,
        comparison_lists=comparison_lists,
        mode_choices=mode_choices,
        costs=tradeoffs,
        known_loss_sections=known_losses.known_loss_sections,
        prose=_html_text,
        sentence=sentence,
        version=VERSION,
    )


def _html_text(text: str) -> Markup:
    """Return a text escaped for HTML, with what stands between backticks set as code. If the backticks do not come in
    pairs, they stay as they are."""
    parts = template_text(str(text)).split("`")
    if len(parts) % 2 == 0:
        return escape("`".join(parts))
    code = Markup("<code>{}</code>")
    return Markup().join(code.format(part) if index % 2 else part for index, part in enumerate(parts))
