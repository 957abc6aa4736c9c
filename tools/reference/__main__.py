"""`make reference`: writes the generated pages of the manual."""

import click

from tools.reference.pages import PAGES, page_path, render_page
from tools.reference.readme_tables import READMES, with_current_tables


@click.command()
def main() -> None:
    """Write the generated pages from the code, and the tables of the READMEs."""
    for name in PAGES:
        page_path(name).write_text(render_page(name), encoding="utf-8")
    for path in READMES:
        path.write_text(with_current_tables(path.read_text("utf-8")), encoding="utf-8")


if __name__ == "__main__":
    main()
