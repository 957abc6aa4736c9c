"""Reads the containers that shell scripts start with `docker run`. Nothing is executed."""

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Final

from lab.settings.deployment import Fact, NodeSet
from lab.settings.formats.compose_files import files_at, short_mounts
from lab.settings.formats.containers import Container, Workload
from lab.settings.formats.placed_texts import Placed, whole_text
from lab.settings.formats.shell_commands import commands_of, fields_of
from lab.settings.formats.text_files import Place, TextFile
from lab.settings.formats.yaml_tables import Table

SCRIPTS: Final = (".sh", ".bash")
_RUN: Final = re.compile(r"(?:docker|podman|nerdctl)\s+run\b")
_FLAG: Final = re.compile(r"-[ditP]+|--(?:detach|init|interactive|privileged|read-only|rm|tty)")
"""The options of `docker run` that take no value."""
_WORKING_FOLDER: Final = re.compile(r"\$\(pwd\)|`pwd`")


def runs_in(files: Sequence[TextFile]) -> list[Workload]:
    """Return one workload for each `docker run` in the scripts among these files."""
    by_name = {file.name: file for file in files}
    scripts = (file for file in files if file.name.lower().endswith(SCRIPTS) and _RUN.search(file.text))
    return [_workload(container, script, by_name) for script in scripts for container in _containers(script)]


def _containers(script: TextFile) -> Iterator[Container]:
    for command in commands_of(whole_text(script).lines()):
        words = [word.with_text(text) for word in command.words for text in fields_of(word.text, _in_working_folder)]
        words = words[1:] if words and words[0].text == "sudo" else words
        if _RUN.fullmatch(" ".join(word.text for word in words[:2])):
            yield from _container(words[2:], words[0].place)


def _in_working_folder(text: str) -> str:
    return _WORKING_FOLDER.sub("$PWD", text)


def _container(words: Sequence[Placed], place: Place) -> Iterator[Container]:
    """Yield the container that the arguments of `docker run` describe, if they name an image."""
    options: dict[str, list[Placed]] = {}
    rest = iter(words)
    for image in rest:
        key, has_value, value = image.text.partition("=")
        if not key.startswith("-"):
            break
        if not _FLAG.fullmatch(image.text):
            options.setdefault(key, []).append(image.with_text(value) if has_value else next(rest, image.with_text("")))
    else:
        return

    def values(*keys: str) -> list[Placed]:
        return [value for key in keys for value in options.get(key, ())]

    command = (*values("--entrypoint"), *rest)
    assignments = ((one, *one.text.partition("=")) for one in values("-e", "--env"))
    variables = {name: given.with_text(value).spelled(name) for given, name, _, value in assignments}
    yield Container(
        next((name.text for name in values("--hostname", "-h", "--name")), str(place)),
        " ".join(word.text for word in command),
        image.text,
        next((user.text for user in values("-u", "--user")), ""),
        {name: value.text for name, value in variables.items()},
        tuple(mount for one in values("-v", "--volume") for mount in short_mounts(one.text, place.name, one.place)),
        names=tuple(name.text for name in values("--name")),
        own_network=all(network.text != "host" for network in values("--network", "--net")),
        place=place,
        image_place=image.place,
        words=command,
        variables=variables,
        missing_variables=tuple(values("--env-file")),
    )


def _workload(container: Container, script: TextFile, files: Mapping[str, TextFile]) -> Workload:
    """Return the workload of a container. Its host is unknown, since a script may list the commands of several."""
    return Workload(
        nodes=NodeSet(container.name),
        place=container.place,
        containers=[container],
        count=partial(Fact, 1, container.place),
        files_at=partial(files_at, files, Table(script, 0)),
        scope=script.name,
        names=container.names,
        fixed_name=container.name,
    )
