"""Generates the manual's page of the known defects in brokers, and their totals for the README."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from checkers.text.formatting import many
from lab.cli.batches.defect_runs.defects import defects_by_system, selected_defects
from lab.systems.interface.defect_sentences import (
    effect_sentence,
    lacking_remedy_text,
    range_text,
    remedies_text,
    versions_text,
)
from lab.systems.interface.known_losses import Category, KnownLoss
from lab.systems.interface.reproductions import ControlKind, Fix, LostMessages
from lab.systems.registry import driver_named
from tools.reference.report_links import with_links
from tools.reference.table import Section, Table, code, table_markdown

_MEANINGS: Final = {
    Category.FOUND: "The lab found it, and we found no public report up to August 2026. No vendor has confirmed it.",
    Category.REDISCOVERED: "The lab found it, but the vendor had already fixed it.",
    Category.REPRODUCED: "Others have reported it publicly.",
    Category.PITFALL: "The vendor probably intends this behaviour (model-labelled). Not counted as a defect.",
}
_GUIDE: Final = """\
Several plans for one cause count once. A range of releases comes from runs and from the vendor's source code; the lab
has shown the defect only in the releases after *seen in*. A *control* is a run that must not show the defect.

Commands with disk faults or power cuts need root. For RocketMQ 5.x on two CPUs, add `--set timerWheelEnable=false`.
[`lab defects`](../search.md#testing-a-patch-of-a-broker) tries the entries on another release or on your own build.

A *tried fix* is a change of a few lines that tests a diagnosis; no vendor has reviewed it. In a clone,
`make bench-search ARGS=--fixes` applies each fix to the fetched release, and runs the plan without and with it. The
changes are in `benches/planted_bugs/changes`. Several defects have
[a report for RocketMQ's maintainers](../../examples/rocketmq-reports/README.md)."""
_HEADINGS: Final = {True: "messages are lost", False: "other defects"}
_SEARCH: Final = {True: "`lab search` has found it.", False: "`lab search` has not found it.", None: ""}


def totals() -> Counter[Category]:
    """Return the number of entries in each category. A defect with several plans counts once."""
    return Counter(defect.effective_category for defect in selected_defects(()) if not defect.same_as)


def parts() -> Iterator[Table | Section]:
    """Yield the categories, a table of all defects, and then each system's losses by design and its defects."""
    counts = totals()
    categories = [
        (str(category), str(counts[category]), text) for category, text in _MEANINGS.items() if counts[category]
    ]
    yield Table("Categories", ("category", "number", "meaning"), categories)
    rows: list[tuple[str, ...]] = []
    for system, defects in defects_by_system().items():
        rows += [_row(system, defect, defects) for defect in defects if not defect.same_as]
    yield Table("Overview", ("id", "system", "releases", "loses messages", "category"), rows)
    yield Section("How to read an entry", _GUIDE)
    for system, defects in defects_by_system().items():
        if losses := [loss for loss in driver_named(system).known_losses() if not loss.is_defect]:
            yield Section(f"{code(system)}: losses by design", with_links(_losses_table(losses), system))
        for loses_messages, heading in _HEADINGS.items():
            if entries := [_entry(system, defect) for defect in defects if defect.loses_messages is loses_messages]:
                yield Section(f"{code(system)}: {heading}", "\n\n".join(entries))


def _losses_table(losses: Sequence[KnownLoss]) -> str:
    rows = [
        (
            _joined(loss.what, loss.mechanism),
            versions_text(loss).removeprefix("by design; ").removeprefix("by design "),
            code(loss.run),
            remedies_text(loss, as_options=True),
            loss.source,
        )
        for loss in losses
    ]
    return table_markdown(("what is lost", "versions", "`lab run …`", "avoided by", "source"), rows)


def _row(system: str, defect: KnownLoss, defects: Sequence[KnownLoss]) -> tuple[str, ...]:
    """Return a defect's row, which also links to the other plans for it."""
    ids = [defect.id, *(other.id for other in defects if other.same_as == defect.id)]
    loses = "yes" if defect.loses_messages else "no"
    releases = f"{defect.library} {range_text(defect.affects)}".lstrip()
    return ", ".join(map(_link_to, ids)), system, releases, loses, defect.effective_category


def _link_to(defect_id: str) -> str:
    return f"[{code(defect_id)}](#{defect_id.replace('.', '')})"


def _entry(system: str, defect: KnownLoss) -> str:
    """Return the Markdown of one defect, from its heading on."""
    same = f"This is another plan for {_link_to(defect.same_as)}." if defect.same_as else ""
    command = f"`lab run {defect.run}`{_frequency_text(defect)}."
    lines = [
        f"### {code(defect.id)}",
        "",
        _joined(effect_sentence(defect), defect.mechanism, same),
        "",
        f"* **Affected:** {_affected_text(defect)}",
        f"* **What to do:** {_advice_text(defect)}",
        f"* **Command:** {_joined(command, _SEARCH[defect.found_by_search])}",
        f"* **Control:** {_control_text(defect)}",
        *(_fix_lines(defect.fix) if defect.fix else ()),
        f"* **Reports:** {defect.source}{_draft_link(defect)}",
    ]
    return with_links("\n".join(lines), system)


def _joined(*sentences: str) -> str:
    return " ".join(filter(None, sentences))


def _affected_text(defect: KnownLoss) -> str:
    mode = f"Only in the mode {code(defect.mode)}." if defect.mode else ""
    free_mode = f"Not in the mode {code(defect.not_in_mode)}." if defect.not_in_mode else ""
    fix = f"It is fixed in {defect.first_fixed}." if defect.first_fixed else ""
    return _joined(f"{versions_text(defect)}.", fix, mode, free_mode)


def _advice_text(defect: KnownLoss) -> str:
    if not (defect.remedies or defect.procedure):
        return _joined(f"no {lacking_remedy_text(defect)}", defect.mitigation)
    verb = "use " if defect.remedies else ""
    drawbacks = [remedy.drawback for remedy in defect.remedies]
    return _joined(f"{verb}{remedies_text(defect)}.", *drawbacks, defect.mitigation)


def _frequency_text(defect: KnownLoss) -> str:
    """Return the end of a sentence that says how often the defect's command has shown it; nothing if nobody counted."""
    frequency = defect.frequency
    return f" showed it in {frequency.shown} of {many(frequency.runs, 'run')}" if frequency else ""


def _control_text(defect: KnownLoss) -> str:
    """Return the run that must not show a defect, or why there is no such run."""
    control = defect.effective_control
    if control.kind is ControlKind.NONE:
        return f"none. {control.reason}" if defect.control else "none."  # "What to do" says that no remedy is known
    command = f"`lab run {defect.control_run}`" if control.run else f"add {code(control.options)}"
    return _joined(f"{command}.", control.reason)


def _fix_lines(fix: Fix) -> tuple[str, str]:
    runs = f"One run lost {_loss_text(fix.before)} acknowledged messages without the fix, and one lost"
    label = "Tried fix" if fix.is_proven else "Tried fix, not proven"
    figures = f"{runs} {_loss_text(fix.after)} with it."
    return (
        f"* **{label}:** {code(fix.place)} of {fix.release}. {fix.change} {figures}",
        f"* **Left open by the fix:** {fix.leaves_open}",
    )


def _loss_text(messages: LostMessages) -> str:
    return f"{messages.lost:,} of {messages.acknowledged:,}"


def _draft_link(defect: KnownLoss) -> str:
    """Return the end of the line about reports, with a link from the page to the lab's own report if there is one."""
    return f"; [our report](../../{defect.draft_report}) has not been submitted" if defect.draft_report else ""
