"""Builds the patterns that spot scripts, Terraform and variables which change a cluster, so the audit can list them.

They match commands, resources and variables whose effect the parsing of configuration files may have missed.
"""

from enum import Enum, auto
from typing import Final, NamedTuple

ANYTHING: Final = ""
NOTHING: Final = "(?!)"
LOOPBACK: Final = r"localhost|(?<![\w.])127\.[\d.]+"
GAP: Final = r"""(?:\\\n|\n(?=[ \t]*(?:- |--|["']|args:))|[^\n;&|]){0,400}?"""
"""What may stand between two words of one command, in a script or in a list of YAML."""
_VARIABLE_AS_PROGRAM: Final = r"""(?:^|[;&|]|\b(?:do|then|if|exec|sudo) )[ \t@]*"?\$[({]?\w+[)}]?"?(?=[ \t])"""


class Surroundings(Enum):
    """The text around a match that gives it its meaning."""

    COMMAND = auto()  # the script, or in YAML the service, pod or value that holds it
    START = auto()  # the same, for the options of a server; those in a workload are read with it
    RESOURCE = auto()  # the document
    VALUE = auto()  # the line, and what is indented below it


class Mention(NamedTuple):
    """The patterns are for text in lower case. ``requires`` and ``deciding`` are searched in the whole extent."""

    pattern: str
    extent: Surroundings
    what: str  # a clause for the finding
    requires: str = ANYTHING
    deciding: str = ANYTHING  # found if it creates a topic or gives a deciding value
    cues: tuple[str, ...] = ()  # plain texts, one of which each match has; they spare the search for a slow pattern
    next_step: str = ""  # if a dump does not show what it does
    is_for_unread_data: bool = False  # it counts only in a file of data that no reader has taken


def command(pattern: str, does: str, deciding: str = ANYTHING) -> Mention:
    """Return the mention of a command, or of a resource of Terraform or a task of Ansible that does the same."""
    return Mention(pattern, Surroundings.COMMAND, f"a command that {does} is not read", deciding=deciding)


def removal(pattern: str) -> Mention:
    """Return the mention of a command that deletes topics or messages. It counts only if a baseline lacks it, since
    many repositories have such a tool."""
    what = "a command that deletes data is not judged"
    step = "check that it cannot reach messages that are needed"
    return Mention(pattern, Surroundings.COMMAND, what, deciding=NOTHING, next_step=step)


def indirect_command(tool: str, changes: str, removals: str) -> Mention:
    """Return the mention of a ``tool`` that a variable, a function or an alias stands for, by its arguments."""
    arguments = f"{changes}|{removals}"
    return Mention(
        rf"{_VARIABLE_AS_PROGRAM}(?!{GAP}(?:{tool})){GAP}(?:{arguments})"
        rf"|(?:{tool}){GAP}\$\{{?[@*]|^[ \t]*alias \w+=.*(?:{tool})",
        Surroundings.COMMAND,
        "a command behind a variable or a function is not read",
        requires=arguments,
        deciding=changes,
        cues=("$", "alias "),
    )


def file_edits(keys: str) -> Mention:
    """Return the mention of a command that writes one of these deciding settings into a server's file."""
    return Mention(
        rf"\b(?:sed|perl)\b(?=.{{0,300}} -(?:\w?i|-in-place))(?:\\\n|.){{0,400}}?(?:{keys})"
        rf"|\b(?:echo|printf)\b.{{0,200}}?(?:{keys}).{{0,200}}?(?:>(?![&>]| */dev/)|\| *(?:sudo )?tee\b)",
        Surroundings.START,
        "the settings that a script writes into a server's file are not read",
        cues=("sed", "perl", "echo", "printf"),
    )


def declaration(pattern: str, noun: str) -> Mention:
    """Return the mention of a topic that Terraform, Ansible or CloudFormation declares."""
    return Mention(pattern, Surroundings.COMMAND, f"the declaration of {noun} is not read")


def start_options(pattern: str, deciding: str = ANYTHING) -> Mention:
    """Return the mention of options with which a script overrules a server's file."""
    return Mention(
        pattern, Surroundings.START, "the options that a script gives a server are not read", deciding=deciding
    )


def resources(group: str, unrelated: str, minor: str = NOTHING) -> Mention:
    """Return the mention of an operator's resources, apart from the kinds that bear on no message. A kind that the
    operator lacks counts, since it may be misspelt."""
    kind = r"""^[ \t-]*["']?kind["']?: *["']?"""
    return Mention(
        rf"""apiversion["']?: *["']?{group}/""",
        Surroundings.RESOURCE,
        "this resource is not read; check its kind, and that its cluster is among the files",
        requires=rf"\A(?![\s\S]*{kind}(?:{unrelated})\b)",
        deciding=rf"\A(?![\s\S]*{kind}(?:{minor})\b)",
    )


def weak_setting(keys: str, values: str, *, beside: str) -> Mention:
    """Return the mention of a key with a value that may lose messages, in JSON, YAML, TOML or properties of a form that
    the lab does not read. ``beside`` is found in the same document, and tells it from those of other products."""
    return Mention(
        rf"""(?:^[ \t-]*|[{{,] *)["']?(?:{keys})["']?[ \t]*[:=][ \t]*["']?(?:{values})(?![\w.])""",
        Surroundings.RESOURCE,
        "a setting that may lose messages is in a form that the lab does not read",
        requires=beside,
        next_step="describe this topic or client in a form that docs/audit.md lists, in place of this file",
        is_for_unread_data=True,
    )


def client_settings(word: str, keys: str, cues: tuple[str, ...]) -> tuple[Mention, ...]:
    """Return the mentions of clients' deciding ``keys`` in variables, in the YAML of other frameworks than Spring, and
    in files inside of a ConfigMap. Each key has one of the ``cues``."""
    return (
        Mention(
            r"""^[ \t]+["']?(?:application|bootstrap|producer|consumer|client)[\w.-]*\.(?:ya?ml|properties)["']?:"""
            r"|spring_application_json",
            Surroundings.VALUE,
            "an application's settings inside of another file are not read",
            requires=rf"{word}|bootstrap\.servers",
            deciding=rf"""(?<![a-z])(?:{keys})\\?["']? *[:=]""",
        ),
        Mention(
            r"(?<![\w{$.-])(?:[\w.-]{0,60}?[._-])??"  # a whole name, and not the placeholder that refers to it
            rf"""(?:{word})(?:[._][\w.-]{{0,60}}?)?[._](?:{keys})["']?[ \t]*(?:[:=]|$|,\s*"?value)""",
            Surroundings.VALUE,
            "a variable with a client option that affects safety is not read",
            cues=cues,
        ),
        Mention(
            rf"^(?:{word}|micronaut|quarkus|mp|app|application):[ \t]*$",
            Surroundings.VALUE,
            "clients' settings outside of Spring's own are not read",
            requires=rf"\A(?=[\s\S]*?(?:{word}))[\s\S]*?^[ \t]+(?:[\w.-]+\.)?(?!retries)(?:{keys}):",
            cues=cues,
        ),
    )
