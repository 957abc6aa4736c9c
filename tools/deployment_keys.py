"""Extracts the valid keys of Compose files, Kubernetes manifests and operators' resources from their schemas.

`lab audit` uses the resulting list.

    python -m tools.deployment_keys compose-spec.json _definitions.json CRD.yaml ...

The files are the schema of Compose, the OpenAPI definitions of Kubernetes, and CustomResourceDefinitions. Give those of
old releases, too: a key is known if any of them has it.
"""

import json
import sys
import textwrap
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

import yaml

from lab.advice.formats.deployment_keys import ANY, COMPOSE, ENVELOPE, LIST
from lab.advice.formats.kubernetes_files import WORKLOADS
from lab.plan.settings.formats.yaml_tables import LOADER

KINDS: Final = (*WORKLOADS, "ConfigMap", "Secret", "Service", "PersistentVolumeClaim", "PodDisruptionBudget")
HEAD: Final = """\
# Written by tools/deployment_keys.py. Each entry is a kind of table with its keys. `key=KIND` names the kind of a key's
# tables, and `*` stands for any key. What is below a key without a kind is not checked.
"""

type Tree = dict[str, Tree]


def united(*trees: Tree) -> Tree:
    """Return the keys that any of the trees has."""
    keys = dict.fromkeys(key for tree in trees for key in tree)
    return {key: united(*(tree[key] for tree in trees if key in tree)) for key in keys}


def tree_of(schema: Any, document: Any) -> Tree:
    """Return the keys of the tables that a schema allows, also in lists. ``document`` has what it refers to."""
    if not isinstance(schema, dict) or schema.get("x-kubernetes-preserve-unknown-fields"):
        return {}
    if "$ref" in schema:
        section, name = schema["$ref"].split("/")[-2:]
        return tree_of(document[section][name], document)
    own = {key: tree_of(inner, document) for key, inner in schema.get("properties", {}).items()}
    named = (schema.get("additionalProperties"), *schema.get("patternProperties", {}).values())
    if of_any := united(*(tree_of(inner, document) for inner in named)):
        own[ANY] = of_any
    alternatives = (schema.get("items"), *(one for word in ("oneOf", "anyOf", "allOf") for one in schema.get(word, ())))
    return united(own, *(tree_of(inner, document) for inner in alternatives))


def kinds_in(path: Path) -> Iterator[tuple[str, Tree]]:
    """Yield the kinds of documents that a file of schemas describes."""
    if path.suffix != ".json":
        for definition in filter(None, yaml.load_all(path.read_text(), LOADER)):
            spec = definition["spec"]
            for version in spec["versions"]:
                schema = version.get("schema", {}).get("openAPIV3Schema")
                yield f"{spec['group']}/{spec['names']['kind']}", tree_of(schema, None)
        return
    document = json.loads(path.read_text())
    if "services" in document.get("properties", ()):
        yield COMPOSE, tree_of(document, document)
    for name, schema in document.get("$defs", document.get("definitions", {})).items():
        if name.startswith("io.k8s.api.") and (kind := name.rpartition(".")[2]) in KINDS:
            yield kind, tree_of(schema, document)


def list_text(paths: Sequence[Path]) -> str:
    """Return the list, in which equal tables share one entry."""
    kinds: Tree = united(*({kind: tree} for path in paths for kind, tree in kinds_in(path)))
    envelope: Tree = {"apiVersion": {}, "kind": {}, "metadata": kinds["Pod"]["metadata"], "status": {}}
    kinds = {kind: tree if kind == COMPOSE else tree | envelope for kind, tree in kinds.items()}
    names: dict[str, str] = {}

    def members(tree: Tree, owner: str) -> str:
        return " ".join(
            f"{key}={name_of(inner, f'{owner}.item' if key == ANY else key)}" if inner else key
            for key, inner in sorted(tree.items())
        )

    def name_of(tree: Tree, key: str) -> str:
        if (text := members(tree, key)) not in names:
            names[text] = f"{key}.{1 + sum(name.rpartition('.')[0] == key for name in names.values())}"
        return names[text]

    kinds[ENVELOPE] = {**envelope, "spec": {}}
    entries = {kind: members(tree, kind) for kind, tree in kinds.items()}
    entries |= {name: text for text, name in names.items()}
    wrapper = textwrap.TextWrapper(120, subsequent_indent="    ", break_long_words=False, break_on_hyphens=False)
    return HEAD + "".join(f"{wrapper.fill(f'{name}: {text}')}\n" for name, text in sorted(entries.items()))


if __name__ == "__main__":
    LIST.write_text(list_text([*map(Path, sys.argv[1:])]))
