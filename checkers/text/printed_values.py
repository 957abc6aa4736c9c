"""Finds the value that a log line prints behind a name, such as `password`, so that `passwords` can mask it.

It knows JSON, YAML and XML, headers, and Go's and Erlang's terms. A name is found first, and only the value of a wanted
name is read. The search goes on behind that value, so its time is proportional to the length of the text.
"""

import re
from collections.abc import Callable, Iterator
from typing import Final

Span = tuple[int, int]

_CONTEXT_CHARS: Final = 120
"""How much of the line before a name is looked at."""
_NAME: Final = re.compile(
    r"""(?x) (?<![\w.-]) (?P<name>[\w.-]{1,200}+)
    (?: (?P<variable> \\{0,8}" , [ ]? \\{0,8}"value\\{0,8}" : )  # {"name":"DB_PASSWORD","value":
      | (?P<quote> \\{0,8}["'] (?:>>)? )?
        (?: [ \t]{0,40} (?: (?P<colon> :(?!:|//) | ： ) | => ) | (?P<comma> , ) | (?P<tag> > ) )
    ) (?P<gap> [ \t]*+ )"""
)
_TUPLE_BEGIN: Final = re.compile(r"""\{ ?(?:<<)?\\{0,8}["']?$""")
_OPENING_QUOTE: Final = re.compile(r"""(?:<<|b|Some\()?(?P<quote>\\{0,8}["'])""")
_QUOTE_OR_LINE_END: Final = re.compile(r"""(?<!\\)(?P<escapes>\\*+)(?P<quote>["'])|\n""")
_ENCLOSED: Final = re.compile(
    r"""(?x) (?:\[\]\w{1,10}\{ (?P<bytes>[^}\n]*+)) | << (?P<binary>[^>\n]*+)
    | \[ (?P<list> (?: "(?:[^"\\\n]|\\.){0,200}" | [^\]\n] )* )"""
)
_ELEMENT_TEXT: Final = re.compile(r"[^<\n]*+")
_REST_OF_YAML_LINE: Final = re.compile(r"(?:[^\s]|[ \t]++(?![#\r\n]|$|[\w.-]{1,200}+[:=]))*")
_WORD: Final = re.compile(
    r"""(?x) (?: (?! [,;] ["']? [\w.-]{1,200}+ ["']? [:=] | \},\{ | \\{0,8}["'] (?:[\s,;)}\]]|$) ) \S )+"""
)
"""It ends before the next member of a record, and before the end of a string around it."""
_HEADER_NAME: Final = re.compile(r"(?i)(?:authorization|cookie)$")
_HEADER_PARAMETERS: Final = re.compile(r"""(?:[^\s"'\\]|(?<==)"[^"\n]*+"|(?<=[;,]) (?=[\w.-]{1,200}+=))+""")
_SCHEME: Final = re.compile(r"(?i)(?:bearer|basic|digest|negotiate|token|apikey|aws4-hmac-sha256) +(?=\S)")
_GO_FIELD: Final = re.compile(r"[A-Z][A-Za-z]{0,200}:")
_PORT: Final = re.compile(r"\d{1,5}(?![\w-])")
_FILE_NAME: Final = re.compile(r"\.(?:ya?ml|json|toml|conf|cfg|properties|env|txt|log|sh|py|go|java|erl|rs|js|c)$")
_PASSWORD_NAME: Final = re.compile(r"(?i)passw|pwd|passphrase|[a-z._-]pass$")
_TOPIC_NAME: Final = re.compile(r"(?i)auth|authorization|pass|jwt|credentials?|secrets")
"""Names with which loggers also begin a sentence."""
_FAILURE: Final = re.compile(r"(?i)\b(?:failed to|unable to|cannot|can't|could not|error \w+ing) [\w ]*$")
_TWO_WORDS: Final = re.compile(r"[A-Za-z][a-z]*+ [a-z]++(?![\w:=])")
_DIAGNOSTIC: Final = re.compile(
    r"""(?ix) [\[<(]?
    (?: a | an | the | this | it | is | was | has | does | did | must | should | may | can | cannot | could | no | not
      | for | to | in | of | with | (?-i:PASSWORD|TOKEN|SECRET)
      | yes | true | false | on | off | ok | none | null | nil | undefined | empty | unset | set | hidden | redacted
      | expired | invalid | missing | required | unknown | unexpected | expected | unsupported | malformed | wrong
      | incorrect | bad | too | mismatch | failed | failure | error | denied | refused | rejected | revoked | timeout
      | eof | enabled | disabled | accepted | valid | success | succeeded | unauthorized | forbidden
      | permission[ ]denied | access[ ]denied | authentication[ ]failed | connection[ ]re(?:fused|set) | timed[ ]out
      | (?:token|signature|password)[ ](?:is|has|expired)
    ) (?= [.,:;!)>\]}"'`\\]*+ (?:\s|$) | [,)}\]] )"""
)
"""The beginning of a value that says something about a secret or is a placeholder for one."""


def printed_value_spans(text: str, is_wanted: Callable[[str], bool]) -> Iterator[Span]:
    """Yield where a text has the values of the wanted names, without their quotes. A diagnostic, as in
    ``token: expired``, is no value."""
    position = 0
    while named := _NAME.search(text, position):
        position = named.end()
        if is_wanted(named["name"]) and (span := _value_span(named)):
            position = max(position, span[1])
            if span[0] < span[1]:
                yield span


def _value_span(named: re.Match[str]) -> Span | None:
    """Return where the value lies that a log prints behind a name (a match of `_NAME`); None if no value follows.

    The value may be the text of an XML element, a quoted string, a list or bytes in brackets, or a bare word.
    """
    text = named.string
    begin = named.end()
    before = text[max(0, named.start() - _CONTEXT_CHARS) : named.start()].rpartition("\n")[2]
    if named["tag"]:
        return _matched_span(_ELEMENT_TEXT, text, begin) if _is_element(named, before) else None
    if named["comma"] and not _is_key_of_tuple(named, before):
        return None
    if _FILE_NAME.search(named["name"]) or (before.endswith("/") and not named["quote"]):
        return None
    if opening := _OPENING_QUOTE.match(text, begin):
        return _quoted_span(opening)
    if _DIAGNOSTIC.match(text, begin) or text.startswith(("{", "&{", "#{", "map["), begin):
        return None  # the members of a record have names of their own
    if enclosed := _ENCLOSED.match(text, begin):
        return enclosed.span(enclosed.lastgroup or 0)
    return None if _is_other_text(named, before) else _unquoted_span(named, before)


def _is_key_of_tuple(named: re.Match[str], before: str) -> bool:
    """Return whether a name is an atom or a string that begins one of Erlang's tuples."""
    return bool(_TUPLE_BEGIN.search(before) and (named["quote"] or named["name"][0].islower()))


def _is_element(named: re.Match[str], before: str) -> bool:
    """Return whether a name is that of an XML element with a text, and no placeholder such as ``<password>``."""
    if not before.endswith("<") or not (span := _matched_span(_ELEMENT_TEXT, named.string, named.end())):
        return False
    return named.string.startswith("</", span[1])


def _quoted_span(opening: re.Match[str]) -> Span:
    """Return where the content of a quoted string lies, given the match of its opening quote.

    The string may stand inside another one, so that its quotes are escaped. If the line is cut short, the content
    reaches to its end.
    """
    text = opening.string
    begin = opening.end()
    quote = opening["quote"][-1]
    escapes = len(opening["quote"]) - 1
    doubled_until = 0
    for found in _QUOTE_OR_LINE_END.finditer(text, begin):
        if not found["quote"]:
            return begin, found.start()
        is_closing = found["quote"] == quote and len(found["escapes"]) % (2 * escapes + 2) == escapes
        if is_closing and text.startswith("''", found.start("quote")) and found.start() > begin:
            doubled_until = found.end() + 1  # YAML's way to escape a single quote
        elif is_closing and found.end() > doubled_until:
            return begin, found.start("quote") - escapes
    return begin, len(text)


def _is_other_text(named: re.Match[str], before: str) -> bool:
    """Return whether the unquoted text after a name such as "token:" is not its value, but a sentence, a port, or the
    next field of a Go struct.

    `named` is the match of the name, and `before` the line up to it.
    """
    text = named.string
    name = named["name"]
    begin = named.end()
    if named["gap"] and "{" in before and not named["quote"] and _GO_FIELD.match(text, begin):
        return True
    if _PASSWORD_NAME.search(name) or _SCHEME.match(text, begin):
        return False
    if not named["gap"] and not named["quote"] and _PORT.match(text, begin):
        return True
    begins_sentence = _TOPIC_NAME.fullmatch(name) or _FAILURE.search(before)
    return bool(begins_sentence and _TWO_WORDS.match(text, begin))


def _unquoted_span(named: re.Match[str], before: str) -> Span | None:
    """Return where a value without quotes lies behind a name; None if there is none. `before` is the line up to the
    name.

    It is the parameters of a header, the rest of a YAML line, or one word. A scheme such as "Bearer" and closing
    punctuation are left out. The span is empty if the value has no letter or digit.
    """
    text = named.string
    begin = named.end()
    if scheme := _SCHEME.match(text, begin):
        begin = scheme.end()
    if scheme and _DIAGNOSTIC.match(text, begin):
        return None
    if _HEADER_NAME.search(named["name"]):
        pattern = _HEADER_PARAMETERS
    elif named["colon"] and named["gap"] and not before.strip(" \t-"):
        pattern = _REST_OF_YAML_LINE
    else:
        pattern = _WORD
    if not (span := _matched_span(pattern, text, begin)):
        return None
    value = text[begin : span[1]].rstrip(".,;:)]}`")
    return (begin, begin + len(value)) if any(map(str.isalnum, value)) else (span[1], span[1])


def _matched_span(pattern: re.Pattern[str], text: str, begin: int) -> Span | None:
    """Return the span that a pattern matches at `begin`; None if it does not match there."""
    found = pattern.match(text, begin)
    return found.span() if found else None
