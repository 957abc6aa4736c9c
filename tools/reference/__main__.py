"""`make reference`: writes the generated pages of the manual."""

import click

from tools.reference.pages import PAGES, page_path, render_page


@click.command()
def main() -> None:
    """Write the generated pages from the code."""
    for name in PAGES:
        page_path(name).write_text(render_page(name), encoding="utf-8")


if __name__ == "__main__":
    main()
