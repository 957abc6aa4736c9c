"""Adds to a container what the Dockerfile of its image says: the base image, files, variables and the command."""

import json
import posixpath
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import replace

from lab.plan.settings.deployment import Fact, Storage
from lab.plan.settings.formats.containers import CONFIGURATION, Container, Mount
from lab.plan.settings.formats.placed_texts import Placed, whole_text
from lab.plan.settings.formats.shell_commands import split_words
from lab.plan.settings.formats.text_files import TextFile


def built(
    container: Container, dockerfile: TextFile, context: str, names: Collection[str], *, has_entrypoint: bool
) -> Container:
    """Return a container whose image is built in the folder ``context``. ``names`` are those of the user's files."""
    steps = [*_instructions(dockerfile)]
    stages = [at for at, (instruction, _) in enumerate(steps) if instruction == "FROM"]
    if not stages:
        return container
    steps = steps[stages[-1] :]
    last = dict(steps)
    folder = "/"
    mounts: list[Mount] = []
    volumes: list[str] = []
    variables: dict[str, Placed] = {}
    for instruction, rest in steps:
        if instruction == "WORKDIR":
            folder = posixpath.join(folder, rest.text)
        elif instruction in ("COPY", "ADD") and "--from" not in rest.text:
            mounts += _copies(rest, context, folder, names)
        elif instruction == "VOLUME":
            volumes += re.findall(r'/[^\s",\]]+', rest.text)
        elif instruction == "ENV":
            variables |= _variables(rest)
    words = container.words
    if not has_entrypoint:
        words = (*_command(last.get("ENTRYPOINT")), *(words or _command(last.get("CMD"))))
    return replace(
        container,
        image=[*_operands(last["FROM"]), ""][0],
        image_place=last["FROM"].place,
        command=" ".join(word.text for word in words),
        words=words,
        variables={**variables, **container.variables},
        mounts=(*mounts, *container.mounts),
        image_volumes=tuple(volumes),
        hooks=(*container.hooks, *(rest.place for word, rest in steps if word == "RUN" and _edits(rest.text))),
    )


def _instructions(dockerfile: TextFile) -> Iterator[tuple[str, Placed]]:
    continued: list[Placed] = []
    for line in whole_text(dockerfile).lines():
        if (text := line.text.strip()) and not text.startswith("#"):
            continued.append(line.with_text(text.removesuffix("\\")))
            if not text.endswith("\\"):
                instruction, _, rest = " ".join(part.text for part in continued).partition(" ")
                yield instruction.upper(), continued[0].with_text(rest.strip())
                continued = []


def _operands(rest: Placed) -> list[str]:
    return [word.text.strip("[],") for word in split_words(rest) if not word.text.startswith("--")]


def _copies(rest: Placed, context: str, folder: str, names: Collection[str]) -> Iterator[Mount]:
    *sources, target = _operands(rest) or [""]
    for source in (posixpath.normpath(posixpath.join(context, source.lstrip("/"))) for source in sources):
        is_into_folder = source in names and (target.endswith("/") or not posixpath.splitext(target)[1])
        path = posixpath.join(folder, target, posixpath.basename(source) if is_into_folder else "")
        yield Mount(posixpath.normpath(path), source, Fact(Storage.CONTAINER, rest.place))


def _variables(rest: Placed) -> dict[str, Placed]:
    pairs = split_words(rest.with_text(re.sub(r"^(\w+)\s+", r"\1=", rest.text)))
    return {name: rest.with_text(value).spelled(name) for name, _, value in (one.text.partition("=") for one in pairs)}


def _command(rest: Placed | None) -> list[Placed]:
    if rest is None:
        return []
    with suppress(ValueError, RecursionError):
        if isinstance(words := json.loads(rest.text), list):
            return [rest.with_text(str(word)) for word in words]
    return [rest.with_text("sh"), rest.with_text("-c"), rest]


def _edits(script: str) -> bool:
    return any(CONFIGURATION.search(step) and not re.match(r"\s*ch(own|mod)", step) for step in script.split("&&"))
