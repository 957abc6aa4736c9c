"""Finds the lines of programs that may decide a loss: those with a broker's deciding words or its client's version,
and the definitions of the names in them. It searches plain text, and so works for any language."""

import re
from collections.abc import Collection, Iterator, Sequence
from functools import cached_property
from pathlib import PurePosixPath
from typing import Final

from lab.discovery.applications.source_files import SourceFile
from lab.discovery.applications.unjudged import is_client
from lab.settings.formats.program_texts import LINE_MAX
from lab.systems.registry import libraries_of, readers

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
        self.file = file
        self.is_build_file = BUILD_FILE.fullmatch(file.name) is not None
        self.is_program = not self.is_build_file and PROGRAM.fullmatch(file.name) is not None

    @cached_property
    def lines(self) -> list[str]:
        """All lines. A line's index is one less than its number."""
        if self.is_program:
            return [_STRING.sub(_without_prose, line) for line in self.file.code.split("\n")]
        lines = ("" if line.endswith("// indirect") else line for line in self.file.text.split("\n"))
        return [re.sub(r"(?:^|\s)(?:#|//).*", "", line) if len(line) <= LINE_MAX else "" for line in lines]

    @cached_property
    def snake_lines(self) -> list[str]:
        """The lines in lower case, with an underscore between the words of a name such as autoAck."""
        return snake_case("\n".join(self.lines)).split("\n")

    @cached_property
    def definitions(self) -> dict[str, list[int]]:
        """The indexes of the lines that give each name a value. For a function, these are its returns."""
        indexes: dict[str, list[int]] = {}
        function = ""
        for index, line in enumerate(self.lines):
            names = [*_defined_names(line, self.lines[index - 1] if index else "")]
            if (header := _FUNCTION.search(line)) and header[1] not in _WORDS_OF_LANGUAGES:
                function = header[1]
            if re.search(r"\breturn\b", line) or (header and "=" in line[header.end(2) :]):
                names += [function] if _SETTING_VALUE.search(line) else []
            for name in names:
                indexes.setdefault(name, []).append(index)
        return indexes

    def statement(self, index: int) -> str:
        """Return a line with its annotation, and with the following lines that only continue it or give it a plain
        argument. The members of a message and the body of a callback are left out."""
        lines = self.lines
        text = seen = lines[index].strip()
        if not self.is_program:
            is_in_pom = "<artifactId>" in text and "<version>" in "".join(lines[index + 1 : index + 2])
            return text + lines[index + 1].strip() if is_in_pom else text
        for line in filter(None, map(str.strip, lines[index + 1 : index + CONTINUED_MAX])):
            lacks_value = re.search(r"""(?:[=?.\\]|["']:)$|^[^=:,]*,$""", seen) is not None
            is_chained = line.startswith((".", "?", ":"))
            if not (lacks_value or is_chained or _open(seen, "()") > 0):
                break
            is_in_block = _open(seen, "{}") > 0
            is_argument = not is_in_block and _PLAIN_VALUE.fullmatch(line)
            ends_call = line.startswith((")", "}")) and ")" in line and _open(f"{seen}{line}", "()") <= 0
            spreads = line.startswith(("...", "**"))
            if lacks_value or is_argument or ends_call or spreads or (is_chained and not is_in_block):
                text += f" {line}"
            seen += f" {line}"
        return lines[index - 1].strip() + text if index and lines[index - 1].strip().startswith("@Value") else text

    def function_with(self, parameter: str, index: int) -> str:
        """Return the name of the nearest function above a line that has a parameter; empty if there is none."""
        headers = (_FUNCTION.search(line) for line in self.lines[index::-1] if parameter in line)
        names = (header[1] for header in headers if header and parameter in _NAME.findall(header[2]))
        return next((name for name in names if name not in _WORDS_OF_LANGUAGES), "")


Line = tuple[Code, int]
"""A file, and the index of one of its lines."""


def snake_case(text: str) -> str:
    """Return a text in lower case, with underscores where its names had capitals."""
    return re.sub(r"(?<=[a-z\d])(?=[A-Z])", "_", text).lower()


def lines_with_words(code: Code, system: str) -> list[int]:
    """Return the indexes of the lines that have a deciding word of a system, or in a build file one of its clients."""
    signs, libraries = readers()[system].signs, libraries_of(system)
    if code.is_build_file:
        names = {library.name for library in libraries if not library.is_general}
        packages = ((index, re.findall(r"[\w@][\w./:@-]*", line)) for index, line in enumerate(code.lines))
        return [index for index, words in packages if any(_is_package(word, names, signs.clients) for word in words)]
    if not code.is_program:
        return []
    words, lowered = signs.deciding_words, code.file.lowered
    cues = (*signs.words, *words.libraries, *(cue.lower() for library in libraries for cue in library.cues))
    if any(cue in lowered or cue in code.file.name.lower() for cue in cues):
        options, receiver = f"{words.own}|{words.common}", _NO_CLIENT_OBJECT
    elif re.search(f"{words.own}|{words.calls}", lowered):
        options, receiver = words.own, _CLIENT_OBJECT
    else:
        return []
    pattern = re.compile(rf"(?<![a-z])(?:{options})(?![a-z])|{receiver}(?:\??\.|->|::)(?:{words.calls})(?![a-z])")
    found = [index for index, line in enumerate(code.snake_lines) if pattern.search(line) and not _IMPORT.match(line)]
    return [*found, *_lines_that_wait(code, found)]


def with_definitions(lines: Collection[Line], others: Sequence[Code]) -> set[Line]:
    """Return these lines with the definitions of the names in them. A name that its own file does not define is
    searched in ``others``, where only a definition counts that looks like a setting."""
    found, newest = {*lines}, {*lines}
    for step in range(STEPS_MAX):
        newest = {line for code, index in newest for line in _definitions(code, index, others, step == 0)} - found
        found |= newest
    return found


def referred_files(users: Collection[Code], files: Collection[Code]) -> list[Code]:
    """Return those of the files whose names occur in the code of their possible users."""
    names = {name for code in users for name in _NAME.findall(code.file.text)}
    return [code for code in files if PurePosixPath(code.file.name).stem in names]


def _definitions(code: Code, index: int, others: Sequence[Code], has_word: bool) -> Iterator[Line]:
    statement = code.statement(index)
    if not (has_word or _is_setting(statement)) or not (code.is_program or code.is_build_file):
        return
    for name in _used_names(statement):
        if code.is_build_file:
            builds = (other for other in (code, *others) if other.is_build_file)
            yield from ((other, line) for other in builds for line in _versions_named(name, statement, other))
            continue
        own = [line for line in code.definitions.get(name, ()) if line != index]
        yield from ((code, line) for line in own if has_word or _is_setting(code.statement(line)))
        if function := code.function_with(name, index):
            yield from _calls_with_settings(function, [code, *others])
            continue
        is_member = re.search(rf"""[."'{{]{name}\b(?!\()""", statement) is not None
        for other in others if is_member or not own else ():
            if (other.is_program or (is_member and not other.is_build_file)) and name in other.file.text:
                lines = other.definitions.get(name, ())
                yield from ((other, line) for line in lines if _is_shared_setting(name, other, line))


def _defined_names(line: str, line_above: str) -> Iterator[str]:
    """Yield the names to which a line gives a value. Spring's annotation gives one to a field or a parameter."""
    yield from (name for found in _DEFINED.findall(line) for name in found if name)
    yield from _PROPERTY.findall(line)
    if several := _SEVERAL_DEFINED.match(line):
        yield from _NAME.findall(several[1])
    if "@Value" in line or line_above.lstrip().startswith("@Value"):
        yield from _FIELD.findall(line)


def _used_names(statement: str) -> set[str]:
    """Return the names that a statement reads, and not those of its keys and of the variables that it sets."""
    values = re.sub(r"""(?<![\w"'{.])\w+\s*(?::?=(?!=)|:(?!:))""", " ", statement)
    return {name for name in _NAME.findall(values) if name.lower() not in _WORDS_OF_LANGUAGES}


def _is_setting(statement: str) -> bool:
    """Return whether a definition has a value that an option might have, or takes one from a name or a variable."""
    return any(pattern.search(statement) for pattern in (_SETTING_VALUE, _FROM_ENVIRONMENT, _ALIAS))


def _is_shared_setting(name: str, code: Code, index: int) -> bool:
    """Return whether a definition in another file counts. Names such as `key` are everywhere, so that of a variable
    needs a literal or the environment."""
    statement = code.statement(index)
    if code.is_program and name[0].isupper():
        return _is_setting(statement)
    return bool(_SETTING_VALUE.search(statement) or _FROM_ENVIRONMENT.search(statement))


def _calls_with_settings(function: str, files: Sequence[Code]) -> Iterator[Line]:
    """Yield the calls of a function that pass a literal such as true or 0, or a constant."""
    call = re.compile(
        rf"""\b{function}\((?:.*[,=:]\s*)?(?:["']?(?i:true|false|all|-?\d)["']?|[\w.]*[A-Z_]{{3}})\s*[,)]"""
    )
    for code in (code for code in files if code.is_program and function in code.file.text):
        yield from ((code, index) for index, line in enumerate(code.lines) if call.search(line))


def _versions_named(name: str, statement: str, build: Code) -> Iterator[int]:
    """Yield the lines of a build file that give a version to a name in a placeholder of ``statement``."""
    if name != "version" and re.search(rf"""(?:\$[{{(]?[\w.\['-]*|ref\s*=\s*"|[%+]\s*)\b{name}\b""", statement):
        definition = re.compile(rf"""\b{name}\b[\w.-]*["']?\s*[=:>]\s*["']?\d""")
        yield from (index for index, line in enumerate(build.lines) if definition.search(line))


def _lines_that_wait(code: Code, indexes: Sequence[int]) -> Iterator[int]:
    """Yield the lines that wait for, or examine, a result that one of these lines keeps in a variable."""
    kept = (re.match(r"[^(=]*?(\w+)\s*:?=.*[.>]\w+\(", code.lines[index]) for index in indexes)
    if names := "|".join({found[1] for found in kept if found} - _WORDS_OF_LANGUAGES):
        waits = re.compile(
            rf"(?i)(?:await |<-)(?:{names})\b|\b(?:{names})\.(?:get|result|join|a?wait|when|add_?\w+back)"
        )
        yield from (index for index, line in enumerate(code.lines) if waits.search(line))


def _open(text: str, brackets: str) -> int:
    return text.count(brackets[0]) - text.count(brackets[1])


def _is_package(word: str, names: Collection[str], clients: str) -> bool:
    return word.lower() in names or is_client(word, clients)


def _without_prose(string: re.Match[str]) -> str:
    return '""' if _PROSE_OR_ADDRESS.fullmatch(string[0]) else string[0]
