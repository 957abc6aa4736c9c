"""`make reference`: writes the generated pages of docs/reference, and the tables in other chapters."""

import click

from lab.reference.chapter_tables import updated_chapters
from lab.reference.pages import FOLDER, PAGES, render_page


@click.command()
def main() -> None:
    """Write the pages of docs/reference from the code."""
    FOLDER.mkdir(parents=True, exist_ok=True)
    for name in PAGES:
        (FOLDER / name).write_text(render_page(name), encoding="utf-8")
    for path, text in updated_chapters().items():
        path.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
