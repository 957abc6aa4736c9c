"""Finds the lines of application code that may affect message loss, so that `lab audit --baseline` can compare them.

These are the lines with one of a broker's keywords or its client's version, and the definitions of the names in them.
It searches plain text, and so works for any language.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from functools import cached_property
from pathlib import PurePosixPath
from typing import Final

from lab.advice.advisors import advisor_named, readers
from lab.advice.discovery.applications.source_files import SourceFile
from lab.advice.discovery.applications.unjudged import is_client
from lab.advice.formats.program_texts import LINE_MAX

PROGRAM: Final = re.compile(
    r".*\.(?:java|kt|scala|groovy|clj|go|py|rb|[cm]?[jt]sx?|cs|fs|vb|rs|php|exs?|erl|[ch]|cc|[ch]pp|cxx|swift|dart|lua"
    r"|p[lm]|hs|ml|zig|nim|cr|jl|pas)"
)
BUILD_FILE: Final = re.compile(
    r"(?:.*/)?(?:pom\.xml|go\.mod|(?:package|composer)\.json|Gemfile|Pipfile|setup\.(?:py|cfg)|mix\.exs"
    r"|gradle\.properties|(?:pyproject|Cargo|[\w.]*versions)\.toml|[^/]*\.(?:gradle(?:\.kts)?|sbt|[cf]sproj|props)"
    r"|(?:[^/]*(?:requirements|constraints)[^/]*|requirements/[^/]*)\.(?:txt|in))"
)
DATA_FILE: Final = re.compile(r".*\.(?:ya?ml|properties|json|toml|ini|env)")
"""It may define a name that a program uses."""
STEPS_MAX: Final = 4  # from a deciding line to a definition, and from that to the next
CONTINUED_MAX: Final = 200  # lines of one statement

_STRING: Final = re.compile(r""""(?:\\.|[^"\\])*+"|'(?:\\.|[^'\\])*+'|`[^`]*+`""")
_PROSE_OR_ADDRESS: Final = re.compile(r".(?:(?!.*\w=[\w-])(?=.*[A-Za-z],? +[A-Za-z]).*|[\w.,:/-]+:\d{4,5}).")
_IMPORT: Final = re.compile(r"\s*(?:import|from|use|package|namespace|#include)\s|\s*using [\w.]+;")
_CLIENT_OBJECT: Final = r"(?<![a-z])(?:producer|consumer|channel|ch|js|nc)"
_NO_CLIENT_OBJECT: Final = r"(?<!\bres)(?<!\bresponse)(?<!\breply)(?<!\bws)(?<!socket)"
_PLAIN_VALUE: Final = re.compile(r"""\s*(?:\w+\s*[:=]\s*(?=true|false))?[!*&-]*[\w."'$\[\]]+(?:\(\))?[\s,;)}]*""", re.I)
_SETTING_VALUE: Final = re.compile(
    r"(?<![\w.\[])-?\d(?![\w.\]])"
    r"|(?:(?<![a-z])|(?=[A-Z]))(?i:true|false|all|none|leader|local|earliest|latest|memory|file|quorum)(?![\w(.])"
)
_FROM_ENVIRONMENT: Final = re.compile(r"(?i:env)\w*[.(\[]|@Value")
_ALIAS: Final = re.compile(r"(?:[=:]\s*!?|\bas )[A-Za-z_][\w.]*[;,]?$")
_NAME: Final = re.compile(r"(?<!\w)[A-Za-z_]\w*")
_DEFINED: Final = re.compile(
    r"""(?<!\w)(\w+)["'\]]*(?:\s*:\s*[\w.<>\[\]|?&]+| (?:bool|u?int\d*|string|\w+\.\w+))?\s*:?=(?!=)"""
    r"""|(?:^|[{,])[\s-]*["']?(\w+)["']?\s*:(?!:)|(?:#define|\bas|\(def|define\(|^\s*@)\s*["']?(\w+)"""
)
_SEVERAL_DEFINED: Final = re.compile(r"\s*(?:(?:const|let|va[rl]) )?[({\[]?\s*(\w+(?:,\s*\w+)+)\s*[)}\]]?\s*:?=(?!=)")
_PROPERTY: Final = re.compile(r"(?<!\w)(\w+)\s*\{\s*get;[^{}]*}\s*=")
_FIELD: Final = re.compile(r"(?<!\w)(\w+)\s*[;,)]")
_FUNCTION: Final = re.compile(r"(?<![\w.])(\w+)\s*\(([^()]*)\)[^;()]*(?:[{:]|=.*)\s*$")
_WORDS_OF_LANGUAGES: Final = frozenset(
    "_ as async await bool boolean catch const context ctx def else err error false final for func function if in int "  # noqa: SIM905
    "let new nil none not null private public return self static str string switch this true val var void while".split()
)


class Code:
    """The lines of one file, without comments, messages and addresses."""

    def __init__(self, file: SourceFile) -> None:
        """Tell from a file's name whether it is a build file or a program; otherwise it holds data."""
        self.file = file
        self.is_build_file = BUILD_FILE.fullmatch(file.name) is not None
        self.is_program = not self.is_build_file and PROGRAM.fullmatch(file.name) is not None

    @cached_property
    def lines(self) -> list[str]:
        """The lines without comments. In a program, strings with prose or an address are emptied, too. A line's index
        is one less than its number."""
        if self.is_program:
            return [_STRING.sub(_blank_prose, line) for line in self.file.code.split("\n")]
        lines = ("" if line.endswith("// indirect") else line for line in self.file.text.split("\n"))
        return [re.sub(r"(?:^|\s)(?:#|//).*", "", line) if len(line) <= LINE_MAX else "" for line in lines]

    @cached_property
    def snake_lines(self) -> list[str]:
        """The lines in lower case, with an underscore between the words of a name such as autoAck."""
        return snake_case("\n".join(self.lines)).split("\n")

    @cached_property
    def definitions(self) -> dict[str, list[int]]:
        """For each name, the indexes of the lines that give it a value. For a function, these are the lines at which it
        returns something like a setting."""
        indexes: dict[str, list[int]] = {}
        function = ""
        for index, line in enumerate(self.lines):
            names = [*_defined_names(line, self.lines[index - 1] if index else "")]
            header = _FUNCTION.search(line)
            if header and header[1] not in _WORDS_OF_LANGUAGES:
                function = header[1]
            has_expression_body = header and "=" in line[header.end(2) :]
            if (re.search(r"\breturn\b", line) or has_expression_body) and _SETTING_VALUE.search(line):
                names.append(function)
            for name in names:
                indexes.setdefault(name, []).append(index)
        return indexes

    def statement(self, index: int) -> str:
        """Return the whole statement that begins in a line, as one text. In a program it has its continuation lines and
        a @Value annotation above it; in a pom.xml, an artifact has its version."""
        line = self.lines[index].strip()
        following = self.lines[index + 1 : index + CONTINUED_MAX]
        if not self.is_program:
            has_version_below = "<artifactId>" in line and "<version>" in "".join(following[:1])
            return line + following[0].strip() if has_version_below else line
        line_above = self.lines[index - 1].strip() if index else ""
        annotation = line_above if line_above.startswith("@Value") else ""
        return annotation + " ".join([line, *_continuation_lines(line, following)])

    def function_declaring(self, parameter: str, index: int) -> str:
        """Return the name of the nearest function at or above a line that has this parameter; empty if there is
        none."""
        headers = (_FUNCTION.search(line) for line in self.lines[index::-1] if parameter in line)
        names = (header[1] for header in headers if header and parameter in _NAME.findall(header[2]))
        return next((name for name in names if name not in _WORDS_OF_LANGUAGES), "")


Line = tuple[Code, int]
"""A file, and the index of one of its lines."""


def snake_case(text: str) -> str:
    """Return a text in lower case, with underscores where its names had capitals."""
    return re.sub(r"(?<=[a-z\d])(?=[A-Z])", "_", text).lower()


def find_broker_lines(code: Code, system: str) -> list[int]:
    """Return the indexes of a file's lines that may affect message loss with the broker ``system``. In a program, these
    have the client's options and calls; in a build file, they name its client libraries."""
    if code.is_build_file:
        return _client_dependency_lines(code, system)
    if not code.is_program or (pattern := _option_and_call_pattern(code, system)) is None:
        return []
    indexes = [index for index, line in enumerate(code.snake_lines) if pattern.search(line) and not _IMPORT.match(line)]
    return [*indexes, *_lines_that_wait(code, indexes)]


def _client_dependency_lines(build: Code, system: str) -> list[int]:
    """Return the indexes of the lines of a build file that name a client library of a system, known or not."""
    known_names = {library.name for library in advisor_named(system).libraries if not library.is_general}
    client_pattern = readers()[system].signs.clients
    indexes = []
    for index, line in enumerate(build.lines):
        words = re.findall(r"[\w@][\w./:@-]*", line)
        if any(word.lower() in known_names or is_client(word, client_pattern) for word in words):
            indexes.append(index)
    return indexes


def _option_and_call_pattern(program: Code, system: str) -> re.Pattern[str] | None:
    """Return the pattern for a system's options and calls in a program; None if the program has none of them.

    If the program names the system or one of its libraries, ordinary words and calls on nearly any object count.
    Otherwise only the system's own words count, and calls on objects such as `producer`.
    """
    signs = readers()[system].signs
    words = signs.deciding_words
    library_cues = (cue.lower() for library in advisor_named(system).libraries for cue in library.cues)
    cues = (*signs.words, *words.libraries, *library_cues)
    if any(cue in program.file.lowered or cue in program.file.name.lower() for cue in cues):
        options = f"{words.own}|{words.common}"
        receiver = _NO_CLIENT_OBJECT
    elif re.search(f"{words.own}|{words.calls}", program.file.lowered):
        options = words.own
        receiver = _CLIENT_OBJECT
    else:
        return None
    return re.compile(rf"(?<![a-z])(?:{options})(?![a-z])|{receiver}(?:\??\.|->|::)(?:{words.calls})(?![a-z])")


def follow_definitions(lines: Collection[Line], other_files: Sequence[Code]) -> set[Line]:
    """Return ``lines`` together with the lines that define the names used in them, the lines that define the names in
    those, and so on for up to `STEPS_MAX` steps. For acks=ACKS, that adds ACKS = 0.

    A name that its own file does not define is searched in ``other_files``, where only a definition that looks like a
    setting counts.
    """
    reached = {*lines}
    newest = {*lines}
    for step in range(STEPS_MAX):
        definitions = {
            line
            for code, index in newest
            for line in _defining_lines(code, index, other_files, is_broker_line=step == 0)
        }
        newest = definitions - reached
        reached |= newest
    return reached


def referred_files(users: Collection[Code], files: Collection[Code]) -> list[Code]:
    """Return those ``files`` whose base names, without the extension, occur as a word in the code of ``users``."""
    names = {name for code in users for name in _NAME.findall(code.file.text)}
    return [code for code in files if PurePosixPath(code.file.name).stem in names]


def _continuation_lines(first_line: str, following: Sequence[str]) -> Iterator[str]:
    """Yield those ``following`` lines that continue the statement in ``first_line``, or give it a plain argument. The
    fields of a message and the body of a callback are left out, since they do not affect whether it is lost."""
    seen = first_line
    for line in filter(None, map(str.strip, following)):
        lacks_value = re.search(r"""(?:[=?.\\]|["']:)$|^[^=:,]*,$""", seen) is not None
        is_chained = line.startswith((".", "?", ":"))
        if not (lacks_value or is_chained or _open_brackets(seen, "()") > 0):
            break
        is_in_block = _open_brackets(seen, "{}") > 0
        is_argument = not is_in_block and _PLAIN_VALUE.fullmatch(line)
        ends_call = line.startswith((")", "}")) and ")" in line and _open_brackets(f"{seen}{line}", "()") <= 0
        spreads = line.startswith(("...", "**"))
        if lacks_value or is_argument or ends_call or spreads or (is_chained and not is_in_block):
            yield line
        seen += f" {line}"


def _defining_lines(code: Code, index: int, other_files: Sequence[Code], *, is_broker_line: bool) -> Iterator[Line]:
    """Yield the lines that give a value to the names used in the statement at ``index``, in its own file or in
    ``other_files``.

    If the statement has a broker's option or call (``is_broker_line``), every definition in its file counts. Otherwise
    both the statement and the definition must look like a setting, such as `retries = 0`, so that the search does not
    spread over the whole program.
    """
    statement = code.statement(index)
    if not (is_broker_line or _is_setting(statement)) or not (code.is_program or code.is_build_file):
        return
    for name in _used_names(statement):
        if code.is_build_file:
            builds = (other for other in (code, *other_files) if other.is_build_file)
            yield from ((build, line) for build in builds for line in _version_definitions(name, statement, build))
            continue
        local_lines = [line for line in code.definitions.get(name, ()) if line != index]
        yield from ((code, line) for line in local_lines if is_broker_line or _is_setting(code.statement(line)))
        if function := code.function_declaring(name, index):
            yield from _calls_passing_settings(function, [code, *other_files])
            continue
        is_member = re.search(rf"""[."'{{]{name}\b(?!\()""", statement) is not None
        if is_member or not local_lines:
            yield from _definitions_in_other_files(name, other_files, is_member=is_member)


def _definitions_in_other_files(name: str, files: Sequence[Code], *, is_member: bool) -> Iterator[Line]:
    """Yield the lines of programs that define a name as a setting. If the name ``is_member`` of an object or a key,
    data files such as YAML count, too."""
    for code in files:
        may_define = code.is_program or (is_member and not code.is_build_file)
        if may_define and name in code.file.text:
            yield from ((code, line) for line in code.definitions.get(name, ()) if _is_shared_setting(name, code, line))


def _defined_names(line: str, line_above: str) -> Iterator[str]:
    """Yield the names to which a line gives a value. Spring's @Value, in the line or in the ``line_above``, gives one
    to a field or a parameter."""
    yield from (name for groups in _DEFINED.findall(line) for name in groups if name)
    yield from _PROPERTY.findall(line)
    if several := _SEVERAL_DEFINED.match(line):
        yield from _NAME.findall(several[1])
    if "@Value" in line or line_above.lstrip().startswith("@Value"):
        yield from _FIELD.findall(line)


def _used_names(statement: str) -> set[str]:
    """Return the names that a statement reads. Keys and assigned variables are left out: `acks = level` gives only
    "level"."""
    values = re.sub(r"""(?<![\w"'{.])\w+\s*(?::?=(?!=)|:(?!:))""", " ", statement)
    return {name for name in _NAME.findall(values) if name.lower() not in _WORDS_OF_LANGUAGES}


def _is_setting(statement: str) -> bool:
    """Return whether a statement looks like the definition of a setting: it has a literal such as true or 0, reads the
    environment, or copies another name."""
    return any(pattern.search(statement) for pattern in (_SETTING_VALUE, _FROM_ENVIRONMENT, _ALIAS))


def _is_shared_setting(name: str, code: Code, index: int) -> bool:
    """Return whether line ``index`` of ``code`` defines ``name`` as a setting that another file is likely to use.

    Names such as `key` are everywhere, so a variable counts only if it gets a literal or a value from the environment.
    A constant may also copy another name.
    """
    statement = code.statement(index)
    if code.is_program and name[0].isupper():
        return _is_setting(statement)
    return bool(_SETTING_VALUE.search(statement) or _FROM_ENVIRONMENT.search(statement))


def _calls_passing_settings(function: str, files: Sequence[Code]) -> Iterator[Line]:
    """Yield the lines that call a function with a literal such as true or 0, or with a constant."""
    call = re.compile(
        rf"""\b{function}\((?:.*[,=:]\s*)?(?:["']?(?i:true|false|all|-?\d)["']?|[\w.]*[A-Z_]{{3}})\s*[,)]"""
    )
    for code in files:
        if code.is_program and function in code.file.text:
            yield from ((code, index) for index, line in enumerate(code.lines) if call.search(line))


def _version_definitions(name: str, statement: str, build: Code) -> Iterator[int]:
    """Yield the indexes of the lines of a build file that give ``name`` a version, if ``statement`` uses that name in a
    placeholder such as ${name}."""
    if name != "version" and re.search(rf"""(?:\$[{{(]?[\w.\['-]*|ref\s*=\s*"|[%+]\s*)\b{name}\b""", statement):
        definition = re.compile(rf"""\b{name}\b[\w.-]*["']?\s*[=:>]\s*["']?\d""")
        yield from (index for index, line in enumerate(build.lines) if definition.search(line))


def _lines_that_wait(code: Code, indexes: Sequence[int]) -> Iterator[int]:
    """Yield the indexes of the lines that wait for the result of a call in one of the lines ``indexes``, such as
    `future.get()` after `future = producer.send(...)`. Removing such a line may lose messages."""
    assignments = (re.match(r"[^(=]*?(\w+)\s*:?=.*[.>]\w+\(", code.lines[index]) for index in indexes)
    if names := "|".join({assignment[1] for assignment in assignments if assignment} - _WORDS_OF_LANGUAGES):
        waits = re.compile(
            rf"(?i)(?:await |<-)(?:{names})\b|\b(?:{names})\.(?:get|result|join|a?wait|when|add_?\w+back)"
        )
        yield from (index for index, line in enumerate(code.lines) if waits.search(line))


def _open_brackets(text: str, brackets: str) -> int:
    """Return how many brackets of one pair, such as "()", a text leaves open."""
    return text.count(brackets[0]) - text.count(brackets[1])


def _blank_prose(string: re.Match[str]) -> str:
    """Return the replacement for a matched string literal: an empty literal if it holds prose or a network address, and
    else the literal itself. A change to prose or an address does not affect message loss."""
    return '""' if _PROSE_OR_ADDRESS.fullmatch(string[0]) else string[0]
