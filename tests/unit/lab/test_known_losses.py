"""The known losses of the products are those of the manual's tables."""

from pathlib import Path

from lab.plans.system_names import ENTRIES
from lab.systems.known_losses import KnownLoss
from lab.systems.registry import product_named

DOCS = Path(__file__).resolve().parents[3] / "docs"


def table_below(chapter, heading):
    text = (DOCS / chapter).read_text().partition(f"# {heading}\n")[2]
    lines = text[text.index("\n|") :].strip().partition("\n\n")[0].splitlines()[2:]
    return [[cell.strip() for cell in line.strip("|").split("|")] for line in lines]


def loss_of(versions, what, run, avoided_by, source=""):
    listed = tuple(versions.split(", "))
    return KnownLoss(listed, what, run.strip("`"), "" if avoided_by == "none known" else avoided_by, source)


def test_the_manual_and_the_products_list_the_same_losses():
    manual = {name: [] for name in ENTRIES}
    for name in ("kafka", "nats", "rabbitmq", "valkey"):
        manual[name] = [loss_of(*row) for row in table_below(f"{name}.md", "Known losses")]
    manual["rocketmq"] = [loss_of(*row) for row in table_below("rocketmq.md", "Acknowledged messages are lost")]
    assert {name: list(product_named(name).known_losses()) for name in ENTRIES} == manual


def test_a_loss_fits_only_the_versions_in_which_it_was_seen():
    loss = KnownLoss(("2.10.2", "5.x"), "", "")
    versions = ("2.10.2", "2.10.22", "5.3.3", "55.1", "4.5.1", "")
    assert [version for version in versions if loss.fits(version)] == ["2.10.2", "5.3.3"]
