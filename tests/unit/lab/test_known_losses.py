"""The known losses of the products are those of the manual's tables."""

from dataclasses import replace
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
    for name in ENTRIES:
        losses = product_named(name).known_losses()
        assert [replace(loss, is_default=False, mode="") for loss in losses] == manual[name]


def test_a_loss_fits_only_the_versions_in_which_it_was_seen():
    loss = KnownLoss(("2.10.2", "5.x"), "", "")
    versions = ("2.10.2", "2.10.22", "5.3.3", "55.1", "4.5.1", "")
    assert [version for version in versions if loss.fits(version)] == ["2.10.2", "5.3.3"]


def test_a_loss_may_fit_its_major_version_unless_another_version_avoids_it():
    versions = ("1.9", "2.1", "2.3", "2.4", "2.5", "2.10", "")
    unfixed, fixed, regression = (KnownLoss(("2.4",), "", "", by) for by in ("", "`--version 2.5`", "`--version 2.3`"))
    assert list(filter(unfixed.may_fit, versions)) == ["2.1", "2.3", "2.4", "2.5", "2.10"]
    assert list(filter(fixed.may_fit, versions)) == ["2.1", "2.3", "2.4"]
    assert list(filter(regression.may_fit, versions)) == ["2.4", "2.5", "2.10"]
