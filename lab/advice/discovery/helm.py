"""Recognizes Helm charts, values, and Helmfile, Flux and Argo CD files, which must be rendered before an audit.

No value is interpreted.
"""

import os
import posixpath
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from lab.advice.discovery.listing import LEVELS_MAX, WRITTEN_MAX, YAML, is_compose
from lab.advice.discovery.unread import (
    Unread,
    UnreadFiles,
    UnreadForm,
    deployed_systems,
    is_manifest,
    named_systems,
    plain_text,
    shell_argument,
    systems_where,
    unbuildable_topologies,
)
from lab.plan.settings.formats.text_files import TextFile, text_file
from lab.plan.settings.formats.yaml_documents import documents_of, list_of, table_of
from lab.systems.interface.versions import version_numbers

CHART: Final = "Chart.yaml"
HELMFILES: Final = ("helmfile.yaml", "helmfile.yml", "helmfile.yaml.gotmpl", "helmfile.d")

_KEY_OF_VALUES: Final = re.compile(
    r"(?m)^ {0,4}(?:replicaCount|(?:full)?nameOverride|architecture|(?:extra|common|override)Config\w*|natsBox"
    r"|persistence|configurationOverrides|podTemplate):|^config:\s+(?:cluster|jetstream):"
)
_NO_VALUES: Final = ("templates", "tests", "ci")
_TOOL: Final = re.compile(
    r"(?<![a-z])(?:operator|ui|akhq|kafdrop|kowl|console|dashboard|commander|insight|ingress|nginx|traefik|exporter"
    r"|prometheus|grafana|monitoring|connect|registry|cert-manager|nack|surveyor)(?![a-z])"
)
_KEY_OF_OPERATOR: Final = re.compile(r"(?m)^(?:watch(?:any)?namespaces?|installcrds):")
_RELEASE: Final = re.compile(r"(?m)^kind: *(?:HelmRelease|HelmChart|Application|ApplicationSet)\b")


def find_helm(files: Sequence[TextFile], unread: UnreadFiles) -> None:
    """Record in ``unread`` the Helm charts, releases, Helmfiles and values among the files. Files that could be
    mistaken for a broker's configuration are added to ``unread.withheld``, so that they are not parsed as one."""
    charts = [file for file in files if file.path.name == CHART]
    for chart in sorted(charts, key=lambda file: len(file.name)):  # an outer chart withholds those inside it
        if chart.name not in unread.withheld:
            _record_chart(chart, files, unread)
    for file in files:
        is_yaml = file.path.name.lower().endswith((*YAML, ".gotmpl"))
        if file.name in unread.withheld or not is_yaml or len(file.text) > WRITTEN_MAX:
            continue
        if is_manifest(file) and _RELEASE.search(file.text):
            unread.found += _release_forms(file)
        elif "releases:" in file.text and "chart:" in file.text and not is_manifest(file):
            unread.withheld.add(file.name)
            unread.found += _helmfile_forms(file)
        elif _is_values(file):
            unread.withheld.add(file.name)
            unread.found += _values_forms(file)


def is_rendered(file: TextFile) -> bool:
    """Return whether a file is the output of Helm."""
    return "# Source: " in file.text and is_manifest(file)


def _record_chart(chart: TextFile, files: Sequence[TextFile], unread: UnreadFiles) -> None:
    """Record in ``unread`` the Helm chart whose Chart.yaml is ``chart``. Those ``files`` that are parts of it are added
    to ``unread.withheld``, so that they are not parsed as a broker's configuration."""
    prefix = chart.name.removesuffix(CHART)
    parts = [file for file in files if file.name.startswith(prefix) and _belongs_to_chart(file, prefix)]
    unread.withheld |= {file.name for file in parts}
    names = [*dict.fromkeys([chart.name, *(file.name for file in parts)])]
    unread.charts |= dict.fromkeys(names, names)
    unread.found += _chart_forms(chart, parts)


def _helmfile_forms(file: TextFile) -> Iterator[Unread]:
    """Yield an `Unread` record for each broker product that a Helmfile deploys, with the command that renders the
    file."""
    command = _helmfile_command(file.path, "ENVIRONMENT" if "environments:" in file.text else "")
    for system in deployed_systems(file):
        yield Unread(UnreadForm.HELMFILE, system, [file.name], commands=[command])


def _belongs_to_chart(file: TextFile, prefix: str) -> bool:
    """Return whether a file below a chart's folder ``prefix`` is a part of the chart, and no dump, export or output."""
    name = file.name.removeprefix(prefix)
    if name == CHART or name.startswith(("templates/", "charts/", "crds/")):
        return True
    if name.endswith(YAML):
        return _is_values(file) or not (is_manifest(file) or is_compose(file))
    return not name.endswith((".txt", ".json", ".log", ".out"))


def _is_values(file: TextFile) -> bool:
    """Return whether a YAML file has Helm values, by its name or by typical keys. Spring's files, compose files and
    Kubernetes resources do not."""
    name = file.path.name.lower()
    if name.startswith(("application", "bootstrap")) or "compose" in name or re.search(r"(?m)^kind:", file.text):
        return False
    if "values" in name or name.endswith(".gotmpl") or file.path.parent.name == "values":
        return not is_manifest(file) or not file.text.lstrip().startswith(("{", "-", "apiVersion"))
    return not is_manifest(file) and not is_compose(file) and _KEY_OF_VALUES.search(file.text) is not None


def _chart_forms(chart: TextFile, files: Sequence[TextFile]) -> Iterator[Unread]:
    """Yield an `Unread` record for each broker product that a Helm chart deploys. ``files`` are the chart's parts. The
    record has a command that renders the chart with each further file of values, and one for its defaults."""
    folder = chart.path.parent
    beside = [file for file in files if folder in file.path.parents[:2] and file.path.parent.name not in _NO_VALUES]
    values = [file for file in beside if file.name.endswith(YAML) and _is_values(file)]
    defaults = [file.name for file in values if file.path == folder / "values.yaml"]
    commands = [template_command(folder, file.path) for file in values if file.name not in defaults]
    commands.append(template_command(folder))
    for system in dict.fromkeys(_systems_in_chart(files)):
        yield Unread(
            UnreadForm.CHART,
            system,
            [chart.name, *defaults],
            commands=commands,
            preparation=_dependency_command(folder),
            parts=[file.name for file in files],
        )


def _systems_in_chart(files: Sequence[TextFile]) -> Iterator[str]:
    """Yield the systems that a chart's files name as a dependency, as an image, or in the path of a StatefulSet. A
    system may come several times."""
    for file in files:
        if file.path.name in (CHART, "requirements.yaml"):
            yield from deployed_systems(file, "name")
        elif file.name.endswith(YAML):
            yield from deployed_systems(file)
            if "kind: StatefulSet" in file.text:
                yield from named_systems(file.path, 2)


def _values_forms(file: TextFile) -> Iterator[Unread]:
    """Yield an `Unread` record, with the command that renders it, for each broker product that a file of Helm values
    outside of any chart configures."""
    systems = _systems_in_values(file)
    if not systems:
        return
    command, preparation = _values_commands(file)
    for system, is_certain in systems.items():
        yield Unread(
            UnreadForm.VALUES,
            system,
            [file.name],
            commands=[command],
            preparation=preparation,
            unbuilt=unbuildable_topologies(system, [file]),
            is_certain=is_certain,
        )


def _systems_in_values(file: TextFile) -> dict[str, bool]:
    """Return the systems that a file of Helm values may configure, each with whether that is certain.

    Images, settings of servers and the name of a chart in the path make it certain. A top-level key or a folder with
    the system's name only suggests it. The path tells nothing if the values are those of a tool.
    """
    text = plain_text(file)
    deployed = deployed_systems(file) or systems_where(lambda signs: re.search(signs.keys, text))
    is_for_tool = _is_for_tool(file, text)
    steps = [re.sub(r"[._-]?values[._-]?", ".", step).strip(".") for step in file.path.resolve().parts[-3:]]
    in_path = systems_where(
        lambda signs: any(re.match(rf"(?:{signs.servers})(?:-\d+)?(?:\.|$)", step) for step in steps)
    )
    certain = deployed if is_for_tool else [*deployed, *in_path]
    enabled_keys = re.findall(r"(?m)^([\w-]+):[ \t]*$(?!\s+enabled: *false)", text)
    possible = systems_where(lambda signs: any(re.fullmatch(signs.servers, key) for key in enabled_keys))
    if not (certain or possible or is_for_tool):
        possible = named_systems(file.path, 1)
    return {system: system in certain for system in (*certain, *possible)}


def _values_commands(file: TextFile) -> tuple[str, str]:
    """Return the command that renders a file of Helm values, and the command that must run before it, which may be
    empty. It uses the chart or the Helmfile above the file, or else a packaged chart beside it."""
    if chart := _find_above(file.path, (CHART,)):
        return template_command(chart.parent, file.path), _dependency_command(chart.parent)
    if helmfile := _find_above(file.path, HELMFILES):
        environment = re.search(r"/env(?:ironment)?s?/([^/]+)/", str(file.path.resolve()))
        return _helmfile_command(helmfile, environment[1] if environment else ""), ""
    if file.name.endswith(".gotmpl"):
        return "helmfile template", ""
    packaged = sorted(file.path.parent.glob("*-[0-9]*.tgz"), key=lambda path: version_numbers(path.name))
    values = shell_argument(file.path) if file.path.exists() else "VALUES"
    return f"helm template RELEASE {shell_argument(packaged[-1]) if packaged else 'CHART'} -f {values}", ""


def _is_for_tool(file: TextFile, text: str) -> bool:
    """Return whether a file of values configures an operator or a tool such as a dashboard, and no broker. ``text`` is
    its `plain_text`."""
    return bool(_TOOL.search("/".join(file.path.resolve().parts[-2:]).lower()) or _KEY_OF_OPERATOR.search(text))


def _release_forms(file: TextFile) -> Iterator[Unread]:
    """Yield an `Unread` record for each broker's chart that a Flux or Argo CD resource in a manifest installs."""
    if not deployed_systems(file, "chart|name|repository"):
        return
    for document in documents_of(file.text):
        if document.get("kind") in ("HelmRelease", "HelmChart"):
            yield from _flux_forms(file, document)
        elif document.get("kind") in ("Application", "ApplicationSet"):
            yield from _argo_forms(file, document)


def _flux_forms(file: TextFile, resource: dict[Any, Any]) -> Iterator[Unread]:
    """Yield an unread form for each system that a HelmRelease or a HelmChart installs, with commands that print its
    manifests from the cluster or from the chart."""
    metadata = table_of(resource.get("metadata"))
    spec = table_of(resource.get("spec"))
    chart_spec = table_of(table_of(spec.get("chart")).get("spec"))
    name = _safe_word(metadata.get("name"), "NAME")
    target = _safe_word(spec.get("targetNamespace"), "") if resource["kind"] == "HelmRelease" else ""
    release = _safe_word(spec.get("releaseName"), f"{target}-{name}".lstrip("-"))
    namespace = _safe_word(spec.get("storageNamespace") or metadata.get("namespace"), "NAMESPACE")
    origin = chart_spec or spec
    chart = _chart_arguments(origin.get("chart"), origin.get("repo"), origin.get("version"))
    commands = [f"helm get manifest {release} -n {namespace}", f"helm template {release} {chart} -f VALUES"]
    chart_names = [chart_spec.get("chart"), spec.get("chart"), table_of(spec.get("chartRef")).get("name"), name]
    for system in _chart_systems(chart_names):
        yield Unread(UnreadForm.FLUX, system, [file.name], commands=commands)


def _argo_forms(file: TextFile, resource: dict[Any, Any]) -> Iterator[Unread]:
    """Yield an unread form for each system that an Application or an ApplicationSet of Argo CD installs, with commands
    that print its manifests from Argo CD or from the chart."""
    spec = table_of(resource.get("spec"))
    name = _safe_word(table_of(resource.get("metadata")).get("name"), "NAME")
    if template := table_of(spec.get("template")):  # an ApplicationSet generates the names
        spec = table_of(template.get("spec"))
        name = "NAME"
    sources = [table_of(source) for source in (spec.get("source"), *list_of(spec.get("sources")))]
    origin = next((source for source in sources if _chart_systems([source.get("chart")])), {})
    release = _safe_word(table_of(origin.get("helm")).get("releaseName"), name)
    chart = _chart_arguments(origin.get("chart"), origin.get("repoURL"), origin.get("targetRevision"))
    commands = [f"argocd app manifests {name}", f"helm template {release} {chart} -f VALUES"]
    for system in _chart_systems([source.get("chart") for source in sources]):
        yield Unread(UnreadForm.ARGO, system, [file.name], commands=commands)


def _chart_arguments(chart: object, repository: object, version: object) -> str:
    """Return the arguments of Helm that name a chart, its repository and its version. An address with a user or a query
    is left out, since it may hold a secret."""
    name = _safe_word(chart, "CHART")
    address = str(repository)
    if re.fullmatch(r"https?://[\w.-]+(?::\d+)?[\w./-]*", address):
        name = f"{name} --repo {address}"
    elif re.fullmatch(r"(?:oci://)?[\w-]+\.[\w./-]+", address):
        name = f"oci://{address.removeprefix('oci://').rstrip('/')}/{name}"
    return f"{name} --version {version}" if _safe_word(version, "") else name


def _chart_systems(charts: Sequence[object]) -> list[str]:
    """Return the systems whose servers the charts with these names run. Values that are no text are ignored."""
    names = [posixpath.basename(chart) for chart in charts if isinstance(chart, str)]
    return systems_where(lambda signs: any(re.fullmatch(signs.servers, name) for name in names))


def _safe_word(value: object, placeholder: str) -> str:
    """Return a value from a resource if it is a plain word that can stand in a shell command, and else the
    placeholder."""
    return value if isinstance(value, str) and re.fullmatch(r"\w[\w.-]*", value) else placeholder


def template_command(chart: Path, values: Path | None = None) -> str:
    """Return the command that renders the chart in a folder."""
    folder = chart if chart.is_absolute() or str(chart).startswith(".") else f"./{chart}"
    return f"helm template {shell_argument(folder)}" + (f" -f {shell_argument(values)}" if values else "")


def _helmfile_command(helmfile: Path, environment: str) -> str:
    """Return the command that renders a Helmfile, for an ``environment`` unless that is empty."""
    return (
        f"helmfile -f {shell_argument(helmfile)}{f' -e {shell_argument(environment)}' if environment else ''} template"
    )


def _dependency_command(chart: Path) -> str:
    """Return the command that downloads the dependencies of the chart in a folder; empty if all are there."""
    needed = []
    for path in (chart / CHART, chart / "requirements.yaml"):
        if path.is_file() and (file := text_file(path, path.name)):
            for document in documents_of(file.text):
                needed += [
                    _safe_word(table_of(entry).get("name"), "") for entry in list_of(document.get("dependencies"))
                ]
    present = {re.sub(r"-v?\d+\.\d.*\.tgz$", "", path.name) for path in chart.glob("charts/*")}
    return "" if present.issuperset(needed) else f"helm dependency update {shell_argument(chart)}"


def _find_above(path: Path, names: Sequence[str]) -> Path | None:
    """Return the nearest file with one of these names in the folders above a file, within its repository."""
    for folder in path.resolve().parents[:LEVELS_MAX]:
        for name in names:
            if (folder / name).exists():
                return folder / name if path.is_absolute() else Path(os.path.relpath(folder / name))
        if (folder / ".git").exists():
            break
    return None
