"""Puts the affected versions and the remedies of a broker's known bug into sentences, for results and the manual."""

import shlex
from collections.abc import Sequence

from checkers.text.formatting import listed, many
from lab.systems.interface.known_losses import KnownLoss, Versions


def category_noun(losses: Sequence[KnownLoss]) -> str:
    """Return what results call these entries: "defect", "pitfalls", or "defects and pitfalls"."""
    nouns = sorted({"pitfall" if loss.is_pitfall else "defect" for loss in losses}) or ["defect"]
    ending = "s" if len(losses) > 1 else ""
    return " and ".join(noun + ending for noun in nouns)


def effect_sentence(loss: KnownLoss) -> str:
    """Return what happens as a sentence. An entry's `what` is either a sentence, or a phrase for what is lost."""
    what = loss.what.rstrip(".")
    return f"It loses {what}." if what[0].islower() else f"{what}."


def versions_text(loss: KnownLoss) -> str:
    """Return which versions have a loss, and in which it was seen: "from 2.15; seen in 2.15.3"."""
    return f"{loss.library} {range_text(loss.affects)}; seen in {', '.join(loss.seen_in)}".lstrip()


def range_text(affects: Versions) -> str:
    """Return a range of versions in words: "up to 4.9.2 and from 5.3.1"."""
    if affects.intervals:
        return listed([range_text(interval) for interval in affects.intervals])
    if affects.first and affects.first == affects.last and not affects.is_by_design:
        return affects.first
    words = ["by design"] if affects.is_by_design else []
    words += [f"from {affects.first}"] if affects.first else []
    words += [f"up to {affects.last}"] if affects.last else []
    return " ".join(words) or "possibly all versions"


def remedies_text(loss: KnownLoss, *, as_options: bool = False) -> str:
    """Return what avoids a loss, in plain words or as the options of `lab run`."""
    ways = [f"`{shlex.join(each.arguments())}`" if as_options else listed(each.phrases()) for each in loss.remedies]
    text = " or ".join(filter(None, (*ways, loss.procedure))) or "none known"
    if loss.remedies_from:
        text += f", from version {loss.remedies_from}"
    if loss.remedies_replicas:
        text += f", in a group of {many(loss.remedies_replicas, 'replica')}"
    return text


def lacking_remedy_text(loss: KnownLoss) -> str:
    """Return the rest of a sentence that begins with "No", about a defect without a remedy or procedure."""
    if loss.first_fixed:
        return f"remedy has been tried: the fix is in {loss.first_fixed}, which the lab has not run."
    return "remedy is known."


def help_text(loss: KnownLoss, version: str = "", others: Sequence[KnownLoss] = ()) -> str:
    """Return sentences about how to avoid a defect, or else how to limit its harm. A release that avoids it comes with
    those of the `others` that it has and `version` lacks."""
    has_remedy = bool(loss.remedies or loss.procedure)
    caveats = "".join(_caveat(version, each.version, others) for each in loss.remedies)
    remedy = f"To avoid it: {remedies_text(loss)}{caveats}." if has_remedy else f"No {lacking_remedy_text(loss)}"
    drawbacks = [each.drawback for each in loss.remedies]
    mitigation = "" if has_remedy and loss.loses_messages else loss.mitigation  # hidden messages need the repair
    return " ".join(filter(None, (remedy, *drawbacks, mitigation)))


def _caveat(version: str, release: str, others: Sequence[KnownLoss]) -> str:
    harmful = (one for one in others if one.is_defect and (one.threatens_topics_in_use or one.ends_service))
    if not (added := [one for one in harmful if one.is_added(version, release)]):
        return ""
    return f", but {release} adds the known {category_noun(added)} {listed([one.id for one in added])}"


def naming_sentences(loss: KnownLoss, version: str = "", others: Sequence[KnownLoss] = ()) -> tuple[str, ...]:
    """Return the sentences of a verdict whose evidence matches a defect: its versions, cause and `help_text`."""
    about = "; ".join(filter(None, (versions_text(loss), loss.source)))
    naming = f"The evidence matches the known {category_noun([loss])} {loss.id} ({about})."
    return naming, f"{loss.mechanism} {help_text(loss, version, others)}".strip()
