"""Keeps passwords, tokens and access keys out of what is shown: screens, pages and bug reports.

A value is secret because of the name of its setting or option (`is_secret`), or because it stands in a URL. Any program
may take a password in a form of its own, so of a user's command only the words that cannot be one are shown. Only plans
and the nodes' own files keep such values, since they must run again; those files are private.
"""

import json
import re
import shlex
import tomllib
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import pairwise
from typing import Any, Final
from urllib.parse import quote, unquote

from checkers.text.printed_values import printed_value_spans

MASK: Final = "***"
SHORTEST: Final = 3
"""Searching a text for a shorter string would garble it, and would give the string away all the same."""
_SECRET_WORD: Final = re.compile(
    r"""(?ix)
    (?: (?<!by)(?<!proxy_)pass | pass(?:word|wd|phrase)s? | pwd | secrets? | token | cookie | credentials?
      | (?:master|primary|cli_)auth
      | (?:access|secret|api|private|encryption)[._-]?key(?:id)?
    ) (?![a-z])
    # Only at the end, since these words also begin the names of many ordinary settings:
    | (?: (?<![a-z])auth | authorization | jwt | nkeys?_seed(?:_str)?
        | (?:keystore|ssl)[._-]?key | key\.pem | jaas[._]config | user\.info | jetstream\.(?:prev_)?(?:key|ek)
        | initAuthenticationUser | socksProxyConfig | ExporterHeader
      ) $"""
)
_ABOUT_A_SECRET: Final = re.compile(
    r"(?i)[._-](?:file|path|dir|location|name|class|module|backend|provider|algorithm|type|enabled?"
    r"|ms|seconds|ttl|timeout|interval|length|size|count|iterations|service|server|host|port|topic|queue)$"
)
"""The last word of a name such as ``password_file``, whose value says where a secret is or how it is used."""
_SWITCH: Final = re.compile(r"(?i)|yes|no|true|false|on|off|none|null")
_URL_PASSWORD: Final = re.compile(r"://(?:[^\s/:@]*:)?([^\s/]+)(?=@)")
_ASSIGNMENT: Final = re.compile(
    r"(?!(?<=RequestHeader\()apiKey=[A-Z_]{1,60}, apiVersion=)"  # in Kafka's logs, this is the type of a request
    r"""(?<![\w.-])(?:(?P<name>[\w.-]{1,200})["']?(?:=(?!>[\s"'<])| = | ?[：＝] ?)"""
    r"""|(?P<option>--[\w.-]{1,200}) +(?!-))"""
)
_ASSIGNED: Final = re.compile(r"""\\?"[^"\n]*"|'[^'\n]*'|[^\s&;`'")]*[^\s&;`'"),\\]""")
_SETTING_LINE: Final = re.compile(r"""([\w.-]{1,200})["'”]?(\s*[=:：＝]\s*|\s+)""")
_USER_RULE: Final = re.compile(r'\buser_\w{1,100}="([^"\n]+)"|(?:^|\s)>([^\s"\'`]+)')  # of JAAS and of Redis
_USER_SETTING: Final = re.compile(r"(?i)(?<![\w-])user=[^\n,'`]*")
_ROLL_OPTION: Final = "set"
_ROLL_SETTINGS: Final = re.compile(r"""(?m)(?<![\w.-])set(?:=| = ")([^,\n]*?)(?=(?:["'] ?[\]}]?)?(?:,|$))""")
_ROLL_SETTING: Final = re.compile(r"(?P<name>[\w.-]{1,200}) ?= ?(?P<value>.*?)(?=\+[\w.-]+=|$)")
_TABLE_PREFIX: Final = re.compile(r"^(?:role\.[\w-]+\.|(?:broker|master|slave|namesrv|proxy|topic|client)\.)+")
_COMMAND_KEY: Final = "run"
_ENV_OPTION: Final = "--env"
"""Its values are secret whatever the name of the variable is."""
_OPTION_NAME: Final = re.compile(r"[\w.-]+")
_SHELL_KEYS: Final = ("command", "monitor", "monitor.command")
_SHELL_OPTIONS: Final = (
    "--monitor",
    "--producer",
    "--consumer",
    "--request",
    "--acknowledged-query",
    "--handled-query",
)
_COMMAND_LINE: Final = re.compile(r"""(?<![\w-])(?P<key>run|command)["'”]?\s*[=:：＝]\s*""")
_VARIABLE: Final = re.compile(r"\$\{\w+\}|\$[A-Z_]+")
_PROGRAM: Final = re.compile(r"[\w./~+,${} -]+")
_OPTION: Final = re.compile(r"-\w|-jar|-cp|--[a-z.-]*")
_HARMLESS_VALUE: Final = re.compile(r"\d{1,4}|[|&;<>]+|[\w./-]+\.(?:py|sh|[cm]?js|ts|jar|java|go|rb|pl|php|dll)")
_LOGIN_OPTION: Final = re.compile(r"-[apPuUwH]|--(?:user|header)")
"""Options that often take a password, and in other programs something else."""
_VENDORS_TOOL: Final = re.compile(r"mqadmin|(?:redis|valkey)-cli|rabbitmq(?:ctl|-\w+)|kafka-[\w-]+(?:\.sh)?|nats")
_ABOUT_LOGINS: Final = re.compile(r"(?i)user|acl|auth|pass|secret|token|cred|scram|jaas|^[^/]*:.*@")
_BEFORE_LOGIN: Final = ("auth", "auth-pass", "add_user", "change_password", "authenticate_user")
"""The words of valkey-cli and rabbitmqctl that are followed by a name and a password."""
_declared_names: Final[set[str]] = set()


def is_secret(name: str) -> bool:
    """Return whether a setting, an option or a variable with this name holds a secret, and not the name or the path of
    one. It does if it was declared so, or if it has a word such as ``password``. All of the lab decides that here."""
    name = name.strip()[-200:]
    return _bare_name(name) in _declared_names or _has_secret_word(name)


@lru_cache(maxsize=4096)
def _has_secret_word(name: str) -> bool:
    return bool(_SECRET_WORD.search(name)) and not _ABOUT_A_SECRET.search(name)


def declare_secrets(names: Iterable[str]) -> None:
    """Make `is_secret` true for these settings, for the rest of this process: a text that quotes a setting does not say
    to which system it belongs."""
    _declared_names.update(filter(None, map(_bare_name, names)))


def declare_secrets_of_plan(tables: Mapping[str, Any]) -> None:
    """Declare the secrets that a stored plan lists, so that showing its run needs no system file."""
    cluster = tables.get("cluster")
    names = cluster.get("masked_settings") if isinstance(cluster, Mapping) else None
    if isinstance(names, list | tuple):
        declare_secrets(map(str, names))


def secrets_in(tables: Any) -> set[str]:
    """Return the secret values in nested tables, such as those of a plan."""
    return set(_secrets(tables, ""))


def masked_tables(tables: Any, name: str = "") -> Any:
    """Return nested tables without their secret values. ``name`` is the key under which they stand."""
    if isinstance(tables, Mapping):
        return {key: masked_tables(value, str(key)) for key, value in tables.items()}
    if _is_command(name, tables):
        return type(tables)(masked_program_arguments(tables))
    if isinstance(tables, list | tuple):
        return type(tables)(masked_tables(value, name) for value in tables)
    if _is_secret_value(name, tables):
        return MASK
    if not isinstance(tables, str):
        return tables
    if name in _SHELL_KEYS:
        return masked_shell_command(tables)
    if name == _ROLL_OPTION:
        return masked_text(f"{name}={tables}").partition("=")[2]
    return masked_text(tables, set(_secrets(tables, name)) if _has_rules(name) else ())


def masked_text(text: str, secrets: Collection[str] = ()) -> str:
    """Return a text without these secrets, and without those that it gives as ``password=…``, as ``"token": …`` or in a
    URL. A secret that is an ordinary word stays where it is a part of a name or of a path."""
    for secret in sorted({form for one in secrets for form in _spellings(one)}, key=len, reverse=True):
        if secret in text:
            is_word = secret.isalpha() or len(secret) < 2 * SHORTEST
            pattern = rf"(?<![\w./-]){re.escape(secret)}(?![\w/-]|\.\w)" if is_word else re.escape(secret)
            text = re.sub(pattern, MASK, text)
    kept = []
    position = 0
    for begin, end in _secret_spans(text):
        kept.append(text[position:begin])
        position = end
    return MASK.join([*kept, text[position:]])


def masked_line(line: str) -> str:
    """Return a line of a plan, which may be mistyped, without all that follows the name of a secret setting."""
    if (command := _COMMAND_LINE.search(line)) and not re.match(r"\s*(text|name) = ", line):
        return masked_text(line[: command.end()]) + _masked_toml_command(command["key"], line[command.end() :])
    for match in _SETTING_LINE.finditer(line):
        is_first = not line[: match.start()].strip(" \t\"'“")
        is_assigned = is_first or (match[2].strip() and not re.search("[\"']", line[: match.start()].partition("=")[2]))
        if is_assigned and _is_secret_value(match[1], line[match.end() :].strip(' "')):
            return f'{line[: match.end()]}"{MASK}"'
    return masked_text(line)


def masked_plan(text: str) -> str:
    """Return the text of a plan that the lab has written, without its secrets."""
    return "\n".join(
        _USER_RULE.sub(_masked_rule, line) if _has_rules(line.partition("=")[0]) else line
        for line in map(masked_line, text.split("\n"))
    )


def has_secret(plan_text: str) -> bool:
    """Return whether the text of a plan has something that is never shown, so that its file must be private."""
    return masked_plan(plan_text) != plan_text


def masked_command(words: Sequence[str]) -> str:
    """Return a command as one line for a shell, without the secrets in its options."""
    return shlex.join(masked_arguments(words))


def masked_arguments(words: Sequence[str]) -> list[str]:
    """Return the words of a command of the lab without the secrets in its options and in the programs that it runs."""
    start = _start_of_program(words)
    shown = []
    for before, word in zip(("", *words), words[:start], strict=False):
        target, equals, value = re.sub("^--(set|vary|brokerlab-set)=", "", word).partition("=")
        name = target.rpartition(":")[2]  # `lab assess` takes CANDIDATE:KEY=VALUE
        follows_option = before.startswith("--") and "=" not in before and not word.startswith("-")
        if variable := re.match(r"[\w.-]+=" if before == _ENV_OPTION else rf"{_ENV_OPTION}=[\w.-]+=", word):
            shown.append(variable[0] + MASK)
        elif before in _SHELL_OPTIONS:
            shown.append(masked_shell_command(word))
        elif target in _SHELL_OPTIONS and equals:
            shown.append(f"{target}={masked_shell_command(value)}")
        elif follows_option and _is_secret_value(before, word):
            shown.append(MASK)
        elif equals and not re.search(r"[\s/,]", name.strip()):
            shown.append(masked_text(word.removesuffix(value)) + masked_tables(value, name))
        else:
            shown.append(masked_text(word))
    return shown + masked_program_arguments(words[start:])


def masked_shell_command(command: str) -> str:
    """Return a user's command for a shell with only the words that `masked_program_arguments` shows."""
    words = _shell_words(command)
    shown = masked_program_arguments(words)
    return command if shown == words else " ".join(shown)


def masked_program_arguments(argv: Sequence[str], secrets: Collection[str] = ()) -> list[str]:
    """Return a user's command with only the words that cannot be a password: the program, the names of options and of
    scripts, variables and small numbers.

    The forms of the vendors' tools are known. Their arguments are shown without their secrets and these, up to the
    first one that is about logins.
    """
    places = _secret_places(argv)
    is_known = bool(argv) and _VENDORS_TOOL.fullmatch(argv[0].rpartition("/")[2]) is not None
    shown = [name if _PROGRAM.fullmatch(name) else MASK for name in argv[:1]]
    for place, word in enumerate(argv[1:], 1):
        if place in places or (is_known and _ABOUT_LOGINS.search(word) and re.search("[:=]", word)):
            shown.append(MASK)
        else:
            shown.append(masked_text(word, secrets) if is_known else _word_of_unknown_program(argv[place - 1], word))
        is_known = is_known and not _ABOUT_LOGINS.search(word)
    return shown


def command_secrets(argv: Sequence[str]) -> set[str]:
    """Return what may be a password among the arguments of a user's command, for masking the command's output."""
    secrets = {argv[place] for place in _secret_places(argv)}
    for before, word in pairwise(argv):
        secrets.update(_secrets(word, ""), command_secrets(_shell_words(word)) if before == "-c" else ())
        option = _LOGIN_OPTION.match(word)
        value = word if _LOGIN_OPTION.fullmatch(before) else word[option.end() :] if option else ""
        password = re.split("[:= ]", value)[-1]  # of USER:PASSWORD, or of a header
        if password and not _VENDORS_TOOL.search(argv[0]) and not re.fullmatch(r"[a-z_-]+|[\d.]+|[$/.-].*", password):
            secrets.add(password)
    return secrets


def _word_of_unknown_program(before: str, word: str) -> str:
    option, equals, value = word.partition("=")
    if word.startswith("--") and equals and _OPTION.fullmatch(option):
        return f"{option}={_word_of_unknown_program(option, value)}"
    if _VARIABLE.fullmatch(word):
        return word
    if _LOGIN_OPTION.fullmatch(before) or (before.startswith("-") and _is_secret_value(before, word)):
        return MASK
    is_module = before == "-m" and re.fullmatch(r"[a-z_.]+", word)
    return word if is_module or _OPTION.fullmatch(word) or _HARMLESS_VALUE.fullmatch(word) else MASK


def _shell_words(command: str) -> list[str]:
    try:
        return shlex.split(command)
    except ValueError:  # a quote is not closed
        return command.split()


def _start_of_program(words: Sequence[str]) -> int:
    """Return where the user's program begins in a call of `lab try` or `lab exec`; in any other call, its end."""
    command = next((place for place, word in enumerate(words[:5]) if word in ("try", "exec")), len(words))
    if "--" in words[command:]:
        return words.index("--", command) + 1
    for place in range(command + 2, len(words)):
        is_value = words[place - 1].startswith("-") and "=" not in words[place - 1]
        if not is_value and not words[place].startswith("-"):
            return place
    return len(words)


def _masked_toml_command(key: str, text: str) -> str:
    """Return the value of a plan's key for a command; a mask if the rest of the line is not one TOML value."""
    try:
        value = tomllib.loads(f"value = {text}")["value"]
    except tomllib.TOMLDecodeError, RecursionError:
        return f'"{MASK}"'
    shown = masked_tables(value, key)
    return text if shown == value else json.dumps(shown, ensure_ascii=False, default=str)


def _secret_places(argv: Sequence[str]) -> set[int]:
    """Return the arguments that are secret as a whole: in ``--password X``, ``CONFIG SET requirepass X``, and the
    forms of the vendors' tools. One that only names a variable is no secret."""
    is_redis_cli = bool(argv) and argv[0].endswith(("redis-cli", "valkey-cli"))
    places = set()
    for place in range(2, len(argv)):
        word = argv[place]
        before = argv[place - 1]
        second_before = argv[place - 2]
        follows_name = _OPTION_NAME.fullmatch(before) and _is_secret_value(before, word) and not word.startswith("-")
        if before.lower() in _BEFORE_LOGIN and place + 1 < len(argv):  # the name of a user
            continue
        is_of_redis = is_redis_cli and (before == "-a" or word.startswith(">"))
        if (follows_name or is_of_redis or second_before.lower() in _BEFORE_LOGIN) and not _VARIABLE.fullmatch(word):
            places.add(place)
    return places


def _bare_name(name: str) -> str:
    return _TABLE_PREFIX.sub("", name.casefold())


def _is_secret_value(name: str, value: object) -> bool:
    return is_secret(name) and value is not None and not _SWITCH.fullmatch(str(value))


def _is_command(name: str, value: object) -> bool:
    return name == _COMMAND_KEY and isinstance(value, list | tuple) and all(isinstance(word, str) for word in value)


def _has_rules(name: str) -> bool:
    return _bare_name(name.strip(' "')) == "user" or "jaas" in name


def _masked_rule(match: re.Match[str]) -> str:
    return match[0].replace(match[1] or match[2], MASK)


def _secrets(value: Any, name: str) -> Iterator[str]:
    if isinstance(value, Mapping):
        for key, inner in value.items():
            yield from _secrets(inner, str(key))
    elif _is_command(name, value):
        yield from command_secrets(value)
    elif name in _SHELL_KEYS and isinstance(value, str):
        yield from command_secrets(["sh", "-c", value])
    elif isinstance(value, list | tuple):
        for inner in value:
            yield from _secrets(inner, name)
    else:
        text = f"{name}={value}" if name == _ROLL_OPTION else str(value)
        yield from [text] if _is_secret_value(name, value) else []
        yield from (text[begin:end].strip("\\\"'") for begin, end in _secret_spans(text))
        yield from ("".join(found) for found in _USER_RULE.findall(text) if _has_rules(name))


def _secret_spans(text: str) -> list[tuple[int, int]]:
    """Return where a text has secrets that their surroundings give away, in order; no two spans overlap."""
    if _OPTION_NAME.fullmatch(text):  # a single word, as most values are, has no surroundings
        return []
    spans = [match.span(1) for match in _URL_PASSWORD.finditer(text)] if "://" in text else []
    spans += (dict(_assigned_spans(text)) | dict(_spans_in_rolls(text))).items()
    spans += (span for span in printed_value_spans(text, is_secret) if not _SWITCH.fullmatch(text, *span))
    for user in _USER_SETTING.finditer(text):
        spans += [rule.span(2) for rule in _USER_RULE.finditer(text, *user.span()) if rule[2]]
    apart: list[tuple[int, int]] = []
    for begin, end in sorted(spans):
        if apart and begin < apart[-1][1]:
            apart[-1] = (apart[-1][0], max(end, apart[-1][1]))
        else:
            apart.append((begin, end))
    return apart


def _assigned_spans(text: str) -> Iterator[tuple[int, int]]:
    """Yield where the secrets of ``NAME=VALUE`` and ``--NAME VALUE`` are, with their quotes."""
    end = 0
    for match in _ASSIGNMENT.finditer(text):
        name = match["name"] or match["option"]
        if match.end() >= end and is_secret(name) and (value := _ASSIGNED.match(text, match.end())):
            end = value.end()
            if _is_secret_value(name, value[0].strip("\\\"'")):
                yield value.span()


def _spans_in_rolls(text: str) -> Iterator[tuple[int, int]]:
    """Yield where the secrets of ``roll,set=KEY=VALUE+KEY=VALUE`` are, which may have spaces without any quotes."""
    for option in _ROLL_SETTINGS.finditer(text):
        for setting in _ROLL_SETTING.finditer(text, *option.span(1)):
            begin, end = setting.span("value")
            if _is_secret_value(setting["name"], setting["value"]):
                is_masked = setting["value"].startswith(MASK)  # then a sentence may go on behind it
                yield begin, begin + len(MASK) if is_masked else end


def _spellings(secret: str) -> set[str]:
    """Return a secret as it is, and as URLs, JSON and Python's messages have it."""
    forms = {secret, quote(secret, safe="", errors="replace"), unquote(secret)}
    forms |= {json.dumps(secret, ensure_ascii=False)[1:-1], repr(secret)[1:-1]}
    return {form for form in forms if len(form) >= SHORTEST and form != MASK}
