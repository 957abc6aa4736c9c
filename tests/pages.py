"""Reads the texts of the lab's HTML pages without a browser."""

import html
import re


def page_text(markup: str) -> str:
    """Return the words of a page or of a part of it, also the folded ones."""
    markup = re.sub(r"<(script|style|svg|nav)\b.*?</\1>", "", markup, flags=re.DOTALL)
    markup = re.sub(r"</?(code|b)\b[^>]*>", "", markup)
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", markup)).split())


def summary_text(markup: str) -> str:
    """Return the summary with which the page of a run or of an assessment begins."""
    top = markup.partition("<main>")[2].partition("</section>")[0]
    return page_text(top.partition('<div class="after-summary">')[0])
