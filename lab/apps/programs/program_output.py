"""Decodes the output of a user's application, and extracts the ids of acknowledged messages by a pattern. Pure."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from string import ascii_letters
from typing import Final

from checkers.programs.output import KeyLines
from lab.errors import PlanError

LEADING_MIN: Final = 4
"""The text before a key (such as "placed ") must have this many characters to split a line that two threads have
printed together. A shorter one, such as `#`, may be part of a key."""
_STYLING: Final = re.compile(
    r"\x1b(?:\[[0-?]*[ -/]*[@-~]|[\]PX^_][^\x07\x1b]*(?:\x07|\x1b\\)|[ -/]*[0-~])|[\x07\x0e\x0f]"
)
"""What a terminal does not show: the control sequences, control strings and escape sequences of ECMA-48, the bell, and
the shifts between character sets. They set colours, move the cursor or make links, and loggers write them into files,
too."""


_LONGEST_PREFIX: Final = 4  # a longer one is the unfinished line of another thread
_NEGATION: Final = re.compile(r"(?i)\bnot (?:yet |be |been )?$")
_LONGEST_NEGATION: Final = len("not been ")
_NEGATING_WORD: Final = re.compile(r"(?i)(?:\b(?:not|never|cannot)|n't)\b")
_NEGATED_WORD: Final = re.compile(r"(?i)(?: +(?:yet|be|been|being|get|got|have|[a-z]+ly)\b)* +([a-z]+)")
_LETTERS: Final = re.compile(r"[^\W\d_]+")
_WORD: Final = re.compile(r"[^\s,;\[\](){}'\"]+")


class Acknowledged(list[str]):
    """The acknowledged keys in the order in which the program printed them first. ``counts`` says how often it printed
    each.

    ``other_words`` are the other words of the same lines. ``no_keys_text`` says what the program printed if there is no
    key at all. ``failure_text`` says how the program ended before it had acknowledged everything. ``program`` is
    its name. ``database`` is as for `KeyLines`.
    """

    def __init__(
        self,
        counts: Counter[str],
        other_words: Iterable[str] = (),
        *,
        no_keys_text: str = "",
        failure_text: str = "",
        program: str = "",
        database: str = "",
    ) -> None:
        super().__init__(counts)
        self.counts = Counter(counts)
        self.other_words = frozenset(other_words)
        self.no_keys_text = no_keys_text
        self.failure_text = failure_text
        self.program = program
        self.database = database


class PrintedKeys(KeyLines):
    """The keys that one pattern has found in the output of a program. Times are of the machine's monotonic clock."""

    def __init__(self, option: str, pattern: str | None) -> None:
        super().__init__()
        self.option = option
        self.pattern = compiled(option, pattern)
        self.other_words: set[str] = set()  # the other words of the lines with keys

    def add(self, line: str, now_ns: int, *, cut: bool) -> tuple[str, ...]:
        """Take the keys of a line, and return them. ``cut`` is as for `keys_in`."""
        if self.pattern is None:
            return ()
        keys = tuple(dict.fromkeys(keys_in(self.pattern, line, cut=cut, skips_negated=self.option == "acknowledged")))
        if keys:
            self.add_keys(keys, now_ns)
            self.other_words.update(words_in(line))
        return keys

    def ambiguous_line(self, lines: Sequence[str]) -> str | None:
        """Return one of the program's lines that has counted, although it may say the opposite. A consumer's "not
        billed 17" may report an error, or a message that it skips on purpose."""
        if (pattern := self.pattern) is None:
            return None
        negated = (
            line
            for line in filter(_NEGATING_WORD.search, lines)
            if any(_is_negated(match) for match in pattern.finditer(line) if not self._ignores(match))
        )
        return lookalike_line(pattern, lines) or next(negated, None)

    def _ignores(self, match: re.Match[str]) -> bool:
        return self.option == "acknowledged" and _follows_not(match)


def compiled(option: str, pattern: str | None) -> re.Pattern[str] | None:
    """Return the regular expression that was given for an option. Raises PlanError if it is none."""
    try:
        return None if pattern is None else re.compile(pattern)
    except re.error as error:
        raise PlanError(f"{option}={pattern!r} is not a pattern: {error}") from None


def words_in(text: str) -> list[str]:
    """Return the words between blanks, commas, brackets and quotation marks: for a batch these are its keys."""
    return _WORD.findall(text)


def decode_line(line: bytes) -> str:
    """Return a line of output as text without its line end and without colours. Bytes that are not UTF-8 are
    replaced."""
    return _STYLING.sub("", line.decode(errors="replace")).rstrip("\r")


def keys_in(pattern: re.Pattern[str], line: str, *, cut: bool = False, skips_negated: bool = False) -> Iterator[str]:
    """Yield the keys in a line: what the first group of the pattern matches, or the whole match if it has no group.
    Empty matches are left out, and with ``skips_negated`` those after the word "not", as in "not placed 17".

    ``cut`` says that the line is incomplete, because the program was killed while it wrote. A key at the end of such a
    line is left out, since it may be incomplete, too.
    """
    *complete_parts, last = _split_shared_line(pattern, line)
    group = 1 if pattern.groups else 0
    for part in (*complete_parts, last):
        for match in pattern.finditer(part):
            is_cut = cut and part is last and match.end(group) == len(part)
            is_negated = skips_negated and _follows_not(match)
            if match[group] and not (is_cut or is_negated):
                yield match[group]


def _follows_not(match: re.Match[str]) -> bool:
    return bool(_NEGATION.search(match.string, max(match.start() - _LONGEST_NEGATION, 0), match.start()))


def _is_negated(match: re.Match[str]) -> bool:
    """Return whether a negation that the pattern does not name refers to a word that it names.

    It does in the clause that leads up to the first such word, as in "could not be billed 17", and directly before a
    later one, as in "order 17 was never billed". Any other negation that a wildcard has matched is a message's text.
    """
    line = match.string
    key = range(*match.span(1 if match.re.groups else 0))
    words = (word for word in _LETTERS.finditer(line, *match.span()) if word.start() not in key)
    first = next((word.start() for word in words if _is_named(match, *word.span())), max(key.start, match.start()))
    without_key = line[: key.start] + " " * len(key) + line[key.stop :] if key else line
    clause = len(without_key[:first].rstrip(ascii_letters + "' -"))
    for negation in _NEGATING_WORD.finditer(without_key, clause, match.end()):
        negated = _NEGATED_WORD.match(without_key, negation.end())
        refers = negation.start() < first or (negated is not None and _is_named(match, *negated.span(1)))
        if refers and not _is_named(match, *negation.span()):
            return True
    return False


def _is_named(match: re.Match[str], start: int, end: int) -> bool:
    """Return whether the pattern needs the word at this place of the line: with other letters there it matches
    differently, or not at all."""
    line = match.string
    other = match.re.match(line[:start] + "q" * (end - start) + line[end:], match.start())
    return other is None or other.span() != match.span()


def lookalike_line(pattern: re.Pattern[str], lines: Sequence[str]) -> str | None:
    """Return a line in which the pattern matches only the end of a word that it matches as a whole in other lines, as
    "acked 17" in "nacked 17". Such a line may say the opposite."""
    if not pattern.groups:
        return None
    line_by_prefix: dict[str, str] = {}
    for line in lines:
        if (match := pattern.search(line)) and line[match.start() : match.start(1)][:1].isalpha():
            before = line[: match.start()]
            line_by_prefix.setdefault(before[len(before.rstrip(ascii_letters + "_")) :], line)
    prefixed = (line for prefix, line in line_by_prefix.items() if 0 < len(prefix) <= _LONGEST_PREFIX)
    return next(prefixed, None) if "" in line_by_prefix else None


def _split_shared_line(pattern: re.Pattern[str], line: str) -> Iterator[str]:
    """Split a line that two threads have printed at the same time, as in "placed 17placed 18"."""
    while again := _repeated_prefix_at(pattern, line):
        yield line[:again]
        line = line[again:]
    yield line


def _repeated_prefix_at(pattern: re.Pattern[str], line: str) -> int:
    """Return the position within a matched key at which the text before a key begins again; 0 if it does not."""
    if pattern.groups:
        for match in pattern.finditer(line):
            leading = line[match.start() : match.start(1)]
            if match[1] and len(leading) >= LEADING_MIN:
                at = line.find(leading, match.start(1), match.end(1) - 1 + len(leading))
                if at > 0:
                    return at
    return 0
