"""Reports as unchecked each setting that was parsed from a user's files, and neither applied nor known as irrelevant.

The `Ledger` of a reading has these settings.
"""

import functools
from typing import Final

from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.ledger import Effect, Unjudged, resembles_deciding, unjudged_items_of
from lab.advice.config_parsing.plain_values import up_to_sign
from lab.advice.config_parsing.setting_rules import shown_key
from lab.advice.findings.unjudged_item import digest_of

_REASON: Final = "the lab does not know it in this place"


def name_open_entries(reading: Reading) -> None:
    """Add an unjudged item for the entries that are still open in a reading's ledger, unless a finding has their line.
    This is the last step of reading a cluster."""
    inventory = reading.inventory
    named = {str(line.place) for line in inventory.refused_lines}
    named |= {str(line.place) for line in inventory.misread_lines}
    named |= {str(unjudged_item.place) for unjudged_item in inventory.unjudged_items}
    decides = functools.cache(functools.partial(resembles_deciding, declared=reading.declared))
    unjudged: list[Unjudged] = []
    for entry in reading.ledger.open_entries():
        place = entry.file.place(entry.line)
        if str(place) not in named:
            key = up_to_sign(shown_key(entry, is_known=False))
            effect = Effect.DECIDING if decides(entry.key) else Effect.UNCOVERED
            reading.leave_out(key, entry.where, _REASON)
            unjudged.append(Unjudged(key, _REASON, effect, place, digest_of(entry.value)))
    inventory.unjudged_items += unjudged_items_of(unjudged)
