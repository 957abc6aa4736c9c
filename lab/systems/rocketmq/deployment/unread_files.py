"""Recognises files that mention a broker's settings and are no broker's file: templates, scripts and prose. Pure.

Read as properties, each of them would make a broker that does not exist.
"""

import posixpath
import re
from collections.abc import Collection
from typing import Final

from lab.settings.formats.yaml_documents import is_yaml
from lab.systems.rocketmq.deployment.cluster import Unread
from lab.systems.rocketmq.deployment.source_files import SOURCES
from nodes.config.rocketmq_keys import ROCKETMQ_TYPES

DOCUMENTS: Final = (".md", ".markdown", ".mdx", ".rst", ".adoc", ".html", ".log")
"""Endings of texts about a cluster, whose addresses may be examples."""
DOCUMENT_NAMES: Final = re.compile(r"(?:readme|notes|changelog|howto)\b|.*\.(?:example|sample)$")
PROPERTIES: Final = (".conf", ".properties", ".cfg", ".config", ".ini")
CONTAINERS: Final = (".yaml", ".yml", ".json")
"""Endings of files that may contain other files, as a ConfigMap does."""
TEMPLATES: Final = (".j2", ".jinja", ".jinja2", ".tpl", ".tmpl", ".gotmpl", ".erb")
SCRIPT_NAMES: Final = re.compile(r"(?:dockerfile|makefile)\b|.*\.(?:sh|bash|bat|cmd|ps1|env)$")
SCRIPT_LINE: Final = re.compile(r"\A#! ?/|^[^#\n]*(?:<<-? ?['\"]?[A-Z]{3}|\bmqbroker\b)", re.MULTILINE)
TEMPLATE_MARK: Final = re.compile(r"\{\{(?:-|[^{}\n]*\}\})|\{%[^%\n]*%\}|<%[^%\n]*%>")
"""An expression or a statement of Helm, Jinja or ERB."""
ABOUT_BROKERS: Final = re.compile(
    r"mqbroker|broker(?:Name|Role|ClusterName|IP1)|BROKER_ROLE|flushDiskType|dLegerSelfId|rocketmq\.apache\.org/v"
)
SETTING: Final = re.compile(r"[\w.-]+\s*=")


def template(where: str) -> Unread:
    """Return the remark about a template at this place."""
    return Unread(
        where=where,
        what="a template is not read",
        advice="render it first (helm template, or Ansible's template module), and audit a folder with the output",
    )


def script(where: str) -> Unread:
    """Return the remark about a script or a file of variables at this place."""
    what = "the settings of a broker in a script or an environment are not read"
    return Unread(where=where, what=what, advice="audit the file that is made of them")


def is_script(name: str, text: str) -> bool:
    """Return whether a file is a script, or holds variables for one."""
    base = posixpath.basename(name).lower()
    return bool(SCRIPT_NAMES.match(base) or (not base.endswith(PROPERTIES) and SCRIPT_LINE.search(text)))


def has_template_marks(text: str) -> bool:
    """Return whether a text has expressions of a template outside of its comments."""
    return any(map(TEMPLATE_MARK.search, _lines(text)))


def is_document(name: str) -> bool:
    """Return whether a file's name is that of a text for people, or of an example."""
    base = posixpath.basename(name).lower()
    return base.endswith(DOCUMENTS) or (not base.endswith(PROPERTIES) and DOCUMENT_NAMES.match(base) is not None)


def unread_file(name: str, text: str, names: Collection[str], *, has_broker_keys: bool) -> Unread | None:
    """Return why a file is not read although it is about brokers, or None for every other file.

    ``names`` are all files of the audit. ``has_broker_keys`` says that the file, read as properties, configures a
    broker.
    """
    folder, base = posixpath.split(name)
    base = base.lower()
    if is_document(name) and len(names) > 1:
        return Unread(where=name, what="a document is not read") if has_broker_keys else None
    if base.endswith(SOURCES):
        return Unread(where=name, what="a program is read for its name servers only") if has_broker_keys else None
    if not has_broker_keys and not ABOUT_BROKERS.search(text):
        return None
    if base.endswith(CONTAINERS):
        if base.startswith("values") and posixpath.join(folder, "Chart.yaml") in names:
            return template(name)
        if is_yaml(text) or base.endswith(".json"):  # JSON with tabs or comments is not valid YAML
            return None
        if has_template_marks(text):
            return template(name)
        return Unread(where=name, what="a file that is not valid YAML is not read", advice="correct it")
    if has_broker_keys and base.endswith(".txt") and _is_prose(text):  # notes may quote a command
        return Unread(where=name, what="a document is not read")
    if is_script(name, text) and not base.endswith(TEMPLATES):
        return script(name) if has_broker_keys else None
    if has_template_marks(text):
        return template(name) if has_broker_keys or base.endswith(TEMPLATES) else None
    if has_broker_keys and not base.endswith(PROPERTIES) and _is_prose(text):
        return Unread(where=name, what="a document is not read")
    return None


def _is_prose(text: str) -> bool:
    """Return whether at least a third of a text's lines are no settings."""
    lines = _lines(text)
    others = [line for line in lines if not SETTING.match(line) and re.split(r"[\s:]", line)[0] not in ROCKETMQ_TYPES]
    return 3 * len(others) >= len(lines)


def _lines(text: str) -> list[str]:
    """Return the lines of a text that are neither empty nor comments."""
    return [line for line in map(str.strip, text.splitlines()) if line and not line.startswith(("#", "!"))]
