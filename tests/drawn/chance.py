"""The random decisions for one history."""

import random


class Chance:
    """Each named decision has its own generator, so a new decision leaves the others as they are."""

    def __init__(self, seed):
        self._seed = seed
        self._generators = {}
        self._traits = {}
        self._share_of_flaws = self.pick("share of flaws", 0.02, 0.07, 0.12, 0.2, 0.3, 0.4)
        self._severity = self.pick("severity of flaws", 1, 1, 1, 2, 5)

    def _fraction(self, name):
        if name not in self._generators:
            self._generators[name] = random.Random(f"{self._seed} {name}")
        return self._generators[name].random()

    def pick(self, name, *options):
        """Return one of the options, anew for each call."""
        return options[int(self._fraction(name) * len(options))]

    def some(self, name, options):
        """Return about half of the options."""
        return [option for option in options if self._fraction(name) < 0.5]

    def has(self, trait, share):
        """Return whether the history has a trait, which this share of all histories has."""
        if trait not in self._traits:
            self._traits[trait] = self._fraction(trait)
        return self._traits[trait] < share

    def flaw(self, name, rate=0.15):
        """Return whether something goes wrong now. Each history has a few flaws, which occur at their rates."""
        return self.has(name, self._share_of_flaws) and self._fraction(name) < rate * self._severity

    def rare_flaw(self, name, rate=0.5):
        """The same for a flaw that leaves the checks little to decide, which fewer histories have."""
        return self.has(name, self._share_of_flaws / 4) and self._fraction(name) < rate

    def damaged(self, name, fields, rate=0.1):
        """Return the fields of an event, of which one may be missing or have a value of another type."""
        if not fields or not self.flaw(f"damaged {name}", rate):
            return fields
        key = self.pick("damaged key", *fields)
        if self.pick("is missing", True, False):
            return {other: value for other, value in fields.items() if other != key}
        return fields | {key: self.pick("damaged value", None, None, "xy", 0, True, [["x"], 1], {"x": [1, None]})}
