"""Finds the Helm charts, templates and Terraform files that deploy brokers, which the audit cannot read as they are.

The user must render them first, or save the settings of the running cluster.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from lab.advice.advisors import readers
from lab.advice.config_parsing.mentions import NOTHING
from lab.advice.discovery.helm import find_helm, is_rendered
from lab.advice.discovery.kustomize import find_kustomizations
from lab.advice.discovery.listing import WRITTEN, WRITTEN_MAX, YAML, is_compose, mounted_names
from lab.advice.discovery.unread import (
    Unread,
    UnreadFiles,
    UnreadForm,
    deployed_systems,
    is_manifest,
    named_systems,
    plain_text,
    systems_where,
    unbuildable_topologies,
)
from lab.plan.settings.formats.text_files import TextFile
from lab.plan.settings.formats.yaml_documents import is_yaml

TEMPLATE_ENDING: Final = re.compile(r"\.(?:j2|jinja2?|tpl|tmpl|gotmpl|ctmpl|tftpl|template|erb|epp|mustache|hbs)$")
SCRIPT: Final = re.compile(r"(?:^|/)(?:dockerfile|containerfile)[^/]*$|\.(?:sh|bash|env|service)$|-env\.conf$", re.I)
TERRAFORM: Final = (".tf", ".tfvars", ".tf.json", "terragrunt.hcl")

_EXPRESSION: Final = re.compile(r"\{\{-? *[.$a-z_][^{},\n]*\}\}")  # the terms of Erlang have commas
_STATEMENT: Final = re.compile(r"\{%[-+ ]|<%[-= ]|\{\{-? *(?:if|range|end|with)\b")
_ANSIBLE: Final = re.compile(r"/(?:(?:group|host)_vars/.+|(?:defaults|vars|tasks)/[^/]+\.ya?ml)$")
_BY_ENDING: Final = {
    UnreadForm.TERRAFORM: TERRAFORM,
    UnreadForm.PUPPET: (".pp",),
    UnreadForm.PROGRAM: (".sls", ".nomad", ".hcl", ".jsonnet", ".libsonnet", ".cue", ".nix", ".bicep"),
}


def find_unread_files(files: Sequence[TextFile]) -> UnreadFiles:
    """Return the Helm charts, kustomizations, templates and other descriptions of servers that must be rendered or
    dumped before the lab can read them. The result also names the files that must not be parsed as a broker's
    configuration."""
    unread = UnreadFiles()
    find_helm(files, unread)
    find_kustomizations(files, unread)
    for file in files:
        if file.name in unread.withheld or len(file.text) > WRITTEN_MAX or (form := _detect_form(file)) is None:
            continue
        if form is not UnreadForm.VARIABLES:  # a compose file may name these
            unread.withheld.add(file.name)
        unread.found += _file_forms(file, form)
    unread.found += [
        operator for file in files if file.name not in unread.withheld for operator in _unread_operators(file)
    ]
    return unread


def unknown_deployments(file: TextFile, servers: Mapping[str, Sequence[str]]) -> Iterator[Unread]:
    """Yield an `Unread` record for each system whose servers a manifest or a compose file seems to run, although no
    settings could be extracted from the file. ``servers`` has the names of each system's server configuration files."""
    if is_compose(file) and "compose" in file.path.name:
        mounted = mounted_names(file)
        for system, names in servers.items():
            if mounted_servers := [name for name in names if name in mounted]:
                yield Unread(UnreadForm.COMPOSE, system, [file.name, *mounted_servers])
    elif is_manifest(file) and "kind: CustomResourceDefinition" not in file.text and not any(_unread_operators(file)):
        deployed = deployed_systems(file, "image" if "kind: StatefulSet" in file.text else NOTHING)
        text = plain_text(file) if deployed or _mentions_system(file) else ""
        for system in deployed or systems_where(lambda signs: re.search(signs.keys, text)):
            unbuilt = unbuildable_topologies(system, [file])
            yield Unread(UnreadForm.RESOURCE, system, [file.name], unbuilt=unbuilt, is_certain=bool(deployed))


def _unread_operators(file: TextFile) -> Iterator[Unread]:
    """Yield an `Unread` record for each Kubernetes operator whose resources are in a file and that the lab cannot read.
    It is yielded even if the same file has another cluster that the lab can read."""
    for system, reader in readers().items():
        for operator, group in reader.signs.unread_operators.items():
            if group in file.text and re.search(rf"""apiversion["']? *: *["']?{re.escape(group)}/""", plain_text(file)):
                yield Unread(UnreadForm.OPERATOR, system, [file.name], service=operator)


def _mentions_system(file: TextFile) -> bool:
    """Return whether the path or the text of a file has the name of any known system."""
    text = f"{file.path.absolute()}\n{file.text}".lower()
    return bool(systems_where(lambda signs: any(word in text for word in signs.words)))


def _detect_form(file: TextFile) -> UnreadForm | None:
    """Return which kind of unread form a file is, such as Terraform, Ansible or a template; None for any other file."""
    name = file.name.lower()
    if form := next((form for form, endings in _BY_ENDING.items() if name.endswith(endings)), None):
        return form
    if "AWS::" in file.text and not is_manifest(file):
        return UnreadForm.PROGRAM
    if TEMPLATE_ENDING.search(name):
        return UnreadForm.TEMPLATE
    if SCRIPT.search(name):
        return UnreadForm.VARIABLES
    is_playbook = name.endswith(YAML) and file.text.count("hosts:") and re.search(r"(?m)^  (roles|tasks):", file.text)
    if (is_playbook or _ANSIBLE.search(f"/{file.path}")) and not is_manifest(file) and not is_compose(file):
        return UnreadForm.ANSIBLE
    if name.endswith(YAML) and "::" in file.text and re.search(r"(?m)^\w+::[\w:]+:", file.text):
        return UnreadForm.PUPPET
    return UnreadForm.TEMPLATE if _is_template(file) else None


def _is_template(file: TextFile) -> bool:
    """Return whether a file without a template's ending is a template all the same, by its expressions and its place.

    A single expression in a server's file is only a placeholder, which its reader deals with. Valid YAML is no
    template, since it may hold those of other programs, such as alerts.
    """
    if not any(mark in file.text for mark in ("{{", "{%", "<%")) or is_rendered(file):
        return False
    text = plain_text(file)
    expressions = len(_EXPRESSION.findall(text))
    has_statement = _STATEMENT.search(text) is not None
    if not expressions and not has_statement:
        return False
    if "templates" in file.path.absolute().parts[-3:-1]:
        return True
    if file.name.endswith(YAML):
        return bool(deployed_systems(file) or named_systems(file.path, 1)) and not is_yaml(file.text)
    return file.name.endswith((*WRITTEN, ".config", "stdin.txt")) and (has_statement or expressions > 1)


def _file_forms(file: TextFile, form: UnreadForm) -> Iterator[Unread]:
    """Yield an `Unread` record for each system whose servers a file describes. ``form`` is the kind of file, such as a
    template or Terraform.

    The record is marked as certain only if the file has settings or images of servers, and is no mere script.
    """
    text = plain_text(file)
    if form in (UnreadForm.TERRAFORM, UnreadForm.PROGRAM) and (managed := [*_managed_services(file, text)]):
        yield from managed
        return
    if form is not UnreadForm.TEMPLATE and not _mentions_system(file):
        return
    configured = _configured_systems(file, text, form)
    systems = configured or _hinted_systems(file, text, form)
    commands = []
    if form is UnreadForm.TERRAFORM and '"helm_release"' in text:
        systems = systems_where(lambda signs: re.search(rf'chart *= *"(?:\S*/)?(?:{signs.servers})"', text)) or systems
        commands = ["helm get manifest RELEASE -n NAMESPACE"]
    for system in systems:
        is_certain = system in configured and form is not UnreadForm.VARIABLES
        unbuilt = unbuildable_topologies(system, [file])
        yield Unread(form, system, [file.name], commands=commands, unbuilt=unbuilt, is_certain=is_certain)


def _configured_systems(file: TextFile, text: str, form: UnreadForm) -> list[str]:
    """Return the systems whose servers' settings are in a file's plain ``text``. For a template, their images count
    too, and so does a name such as redis.conf.j2."""
    systems = systems_where(lambda signs: re.search(signs.keys, text))
    if form is UnreadForm.TEMPLATE:
        systems = systems or deployed_systems(file)
        if not systems and re.match(r"[a-z]+(?:-server)?\.conf(?:ig)?\b", file.path.name):
            systems = named_systems(file.path, 0)
    return systems


def _hinted_systems(file: TextFile, text: str, form: UnreadForm) -> list[str]:
    """Return the systems that a file only hints at: by its path, or else, unless it is a template, by keys such as
    kafka_port in its plain ``text``. For a script, hints do not count."""
    if form is UnreadForm.VARIABLES:
        return []
    in_path = named_systems(file.path, 2)
    if in_path or form is UnreadForm.TEMPLATE:
        return in_path
    return systems_where(lambda signs: any(re.search(f"(?m)^{word}[_:]", text) for word in signs.words))


def _managed_services(file: TextFile, text: str) -> Iterator[Unread]:
    """Yield an unread form for each managed service, such as Amazon MSK, that a file of Terraform or CloudFormation
    defines. ``text`` is its `plain_text`."""
    definitions = "\n".join(re.findall(r'(?m)^[ \t]*(?:resource |source *=|"?type"? *:|"\w+": *\{).*', text))
    for system, reader in readers().items():
        for service, resources in reader.signs.managed.items():
            if re.search(resources, definitions):
                yield Unread(UnreadForm.MANAGED, system, [file.name], service=service)
