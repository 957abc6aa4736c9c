"""Recognizes charts, their values, and the files of Helmfile, Flux and Argo CD. No value is interpreted."""

import os
import posixpath
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from lab.discovery.listing import LEVELS_MAX, WRITTEN_MAX, YAML, is_compose
from lab.discovery.unread import (
    Unread,
    UnreadFiles,
    UnreadForm,
    deployed_systems,
    is_manifest,
    named_systems,
    plain_text,
    quoted,
    systems_where,
    unbuilt_in,
)
from lab.settings.formats.text_files import TextFile, text_file
from lab.settings.formats.yaml_documents import documents_of, list_of, table_of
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
    """Add the charts, releases and values among the files."""
    charts = [file for file in files if file.path.name == CHART]
    for chart in sorted(charts, key=lambda file: len(file.name)):
        if chart.name not in unread.withheld:
            prefix = chart.name.removesuffix(CHART)
            own = [file for file in files if file.name.startswith(prefix) and _is_of_chart(file, prefix)]
            unread.withheld |= {file.name for file in own}
            names = [*dict.fromkeys([chart.name, *(file.name for file in own)])]
            unread.charts |= dict.fromkeys(names, names)
            unread.found += _of_chart(chart, own)
    for file in files:
        name = file.path.name.lower()
        if file.name in unread.withheld or not name.endswith((*YAML, ".gotmpl")) or len(file.text) > WRITTEN_MAX:
            continue
        if is_manifest(file) and _RELEASE.search(file.text):
            unread.found += _of_releases(file)
        elif "releases:" in file.text and "chart:" in file.text and not is_manifest(file):
            unread.withheld.add(file.name)
            command = _helmfile_command(file.path, "ENVIRONMENT" if "environments:" in file.text else "")
            unread.found += [Unread(UnreadForm.HELMFILE, one, [file.name], [command]) for one in deployed_systems(file)]
        elif _is_values(file):
            unread.withheld.add(file.name)
            unread.found += _of_values(file)


def is_rendered(file: TextFile) -> bool:
    """Return whether a file is the output of Helm."""
    return "# Source: " in file.text and is_manifest(file)


def _is_of_chart(file: TextFile, prefix: str) -> bool:
    """Return whether a file below a chart's folder is a part of it, and no dump, export or output."""
    name = file.name.removeprefix(prefix)
    if name == CHART or name.startswith(("templates/", "charts/", "crds/")):
        return True
    if name.endswith(YAML):
        return _is_values(file) or not (is_manifest(file) or is_compose(file))
    return not name.endswith((".txt", ".json", ".log", ".out"))


def _is_values(file: TextFile) -> bool:
    name = file.path.name.lower()
    if name.startswith(("application", "bootstrap")) or "compose" in name or re.search(r"(?m)^kind:", file.text):
        return False
    if "values" in name or name.endswith(".gotmpl") or file.path.parent.name == "values":
        return not is_manifest(file) or not file.text.lstrip().startswith(("{", "-", "apiVersion"))
    return not is_manifest(file) and not is_compose(file) and _KEY_OF_VALUES.search(file.text) is not None


def _of_chart(chart: TextFile, files: Sequence[TextFile]) -> Iterator[Unread]:
    systems: dict[str, None] = {}
    for file in files:
        if file.path.name in (CHART, "requirements.yaml"):
            systems |= dict.fromkeys(deployed_systems(file, "name"))
        elif file.name.endswith(YAML):
            systems |= dict.fromkeys(deployed_systems(file))
            if "kind: StatefulSet" in file.text:
                systems |= dict.fromkeys(named_systems(file.path, 2))
    folder = chart.path.parent
    beside = [file for file in files if folder in file.path.parents[:2] and file.path.parent.name not in _NO_VALUES]
    values = [file for file in beside if file.name.endswith(YAML) and _is_values(file)]
    defaults = [file.name for file in values if file.path == folder / "values.yaml"]
    commands = [template_command(folder, file.path) for file in values if file.name not in defaults]
    commands.append(template_command(folder))
    parts = [file.name for file in files]
    for system in systems:
        yield Unread(UnreadForm.CHART, system, [chart.name, *defaults], commands, _preparation(folder), parts=parts)


def _of_values(file: TextFile) -> Iterator[Unread]:
    keys = re.findall(r"(?m)^([\w-]+):[ \t]*$(?!\s+enabled: *false)", text := plain_text(file))
    deployed = deployed_systems(file) or systems_where(lambda signs: re.search(signs.keys, text))
    steps = [re.sub(r"[._-]?values[._-]?", ".", step).strip(".") for step in file.path.resolve().parts[-3:]]
    named = systems_where(lambda signs: any(re.match(rf"(?:{signs.servers})(?:-\d+)?(?:\.|$)", one) for one in steps))
    nested = systems_where(lambda signs: any(re.fullmatch(signs.servers, key) for key in keys))
    is_for_tool = _is_for_tool(file, text)
    named = [] if is_for_tool else named
    systems = dict.fromkeys([*deployed, *named, *nested]) or ([] if is_for_tool else named_systems(file.path, 1))
    if not systems:
        return
    preparation = ""
    if chart := _above(file.path, (CHART,)):
        command, preparation = template_command(chart.parent, file.path), _preparation(chart.parent)
    elif helmfile := _above(file.path, HELMFILES):
        environment = re.search(r"/env(?:ironment)?s?/([^/]+)/", str(file.path.resolve()))
        command = _helmfile_command(helmfile, environment[1] if environment else "")
    elif file.name.endswith(".gotmpl"):
        command = "helmfile template"
    else:
        packaged = sorted(file.path.parent.glob("*-[0-9]*.tgz"), key=lambda path: version_numbers(path.name))
        values = quoted(file.path) if file.path.exists() else "VALUES"
        command = f"helm template RELEASE {quoted(packaged[-1]) if packaged else 'CHART'} -f {values}"
    for system in systems:
        unbuilt, is_certain = unbuilt_in(system, [file]), system in (*deployed, *named)
        yield Unread(UnreadForm.VALUES, system, [file.name], [command], preparation, "", unbuilt, is_certain)


def _is_for_tool(file: TextFile, text: str) -> bool:
    """Return whether values are those of an operator or a tool, whatever the folder above them is called."""
    return bool(_TOOL.search("/".join(file.path.resolve().parts[-2:]).lower()) or _KEY_OF_OPERATOR.search(text))


def _of_releases(file: TextFile) -> Iterator[Unread]:
    if not deployed_systems(file, "chart|name|repository"):
        return
    for document in documents_of(file.text):
        metadata, spec = table_of(document.get("metadata")), table_of(document.get("spec"))
        name = _word(metadata.get("name"), "NAME")
        if document.get("kind") in ("HelmRelease", "HelmChart"):
            chart = table_of(table_of(spec.get("chart")).get("spec")).get("chart")
            charts = [chart, spec.get("chart"), table_of(spec.get("chartRef")).get("name"), name]
            target = _word(spec.get("targetNamespace"), "") if document["kind"] == "HelmRelease" else ""
            release = _word(spec.get("releaseName"), f"{target}-{name}".lstrip("-"))
            namespace = _word(spec.get("storageNamespace") or metadata.get("namespace"), "NAMESPACE")
            form, command = UnreadForm.FLUX, f"helm get manifest {release} -n {namespace}"
            origin = table_of(table_of(spec.get("chart")).get("spec")) or spec
            chart = _chart_arguments(origin.get("chart"), origin.get("repo"), origin.get("version"))
        elif document.get("kind") in ("Application", "ApplicationSet"):
            if template := table_of(spec.get("template")):
                spec, name = table_of(template.get("spec")), "NAME"
            sources = [table_of(source) for source in (spec.get("source"), *list_of(spec.get("sources")))]
            charts = [source.get("chart") for source in sources]
            origin = next((source for source in sources if _systems_of_charts([source.get("chart")])), {})
            release = _word(table_of(origin.get("helm")).get("releaseName"), name)
            chart = _chart_arguments(origin.get("chart"), origin.get("repoURL"), origin.get("targetRevision"))
            form, command = UnreadForm.ARGO, f"argocd app manifests {name}"
        else:
            continue
        commands = [command, f"helm template {release} {chart} -f VALUES"]
        yield from (Unread(form, system, [file.name], commands) for system in _systems_of_charts(charts))


def _chart_arguments(chart: object, repository: object, version: object) -> str:
    """Return the arguments of Helm that name a chart. An address with a user or a query may hold a secret."""
    name, address = _word(chart, "CHART"), str(repository)
    if re.fullmatch(r"https?://[\w.-]+(?::\d+)?[\w./-]*", address):
        name = f"{name} --repo {address}"
    elif re.fullmatch(r"(?:oci://)?[\w-]+\.[\w./-]+", address):
        name = f"oci://{address.removeprefix('oci://').rstrip('/')}/{name}"
    return f"{name} --version {version}" if _word(version, "") else name


def _systems_of_charts(charts: Sequence[object]) -> list[str]:
    names = [posixpath.basename(chart) for chart in charts if isinstance(chart, str)]
    return systems_where(lambda signs: any(re.fullmatch(signs.servers, name) for name in names))


def _word(value: object, otherwise: str) -> str:
    """Return a name from a resource if it can stand in a command."""
    return value if isinstance(value, str) and re.fullmatch(r"\w[\w.-]*", value) else otherwise


def template_command(chart: Path, values: Path | None = None) -> str:
    """Return the command that renders the chart in a folder."""
    folder = chart if chart.is_absolute() or str(chart).startswith(".") else f"./{chart}"
    return f"helm template {quoted(folder)}" + (f" -f {quoted(values)}" if values else "")


def _helmfile_command(helmfile: Path, environment: str) -> str:
    return f"helmfile -f {quoted(helmfile)}{f' -e {quoted(environment)}' if environment else ''} template"


def _preparation(chart: Path) -> str:
    """Return the command that downloads the charts on which one depends, if any of them is missing."""
    paths = [path for path in (chart / CHART, chart / "requirements.yaml") if path.is_file()]
    documents = [one for path in paths if (file := text_file(path, path.name)) for one in documents_of(file.text)]
    needed = [_word(table_of(one).get("name"), "") for top in documents for one in list_of(top.get("dependencies"))]
    present = {re.sub(r"-v?\d+\.\d.*\.tgz$", "", path.name) for path in chart.glob("charts/*")}
    return "" if present.issuperset(needed) else f"helm dependency update {quoted(chart)}"


def _above(path: Path, names: Sequence[str]) -> Path | None:
    """Return the nearest file with one of these names in the folders above a file, within its repository."""
    for folder in path.resolve().parents[:LEVELS_MAX]:
        for name in names:
            if (folder / name).exists():
                return folder / name if path.is_absolute() else Path(os.path.relpath(folder / name))
        if (folder / ".git").exists():
            break
    return None
