"""Infers from file and folder names the environment (such as prod or dev), and which folders are nodes of one cluster.

For example, prod/redis.conf belongs to the environment "prod".
"""

import functools
import posixpath
import re
from collections.abc import Collection, Iterable
from typing import Final

_DEVELOPMENT: Final = re.compile(
    r"dev|devel|develop|development|devcontainer|local|tests?|testing|testdata|fixtures?|e2e|ci|github|circleci"
    r"|molecule|examples?|samples?|demos?|docs?|sandbox|minikube"
)
_DEPLOYED: Final = re.compile(r"(?:prod|production|prd|live|staging|stage|stg|preprod|nonprod|uat|qa|acceptance)\d*")
_HOST_NAME: Final = re.compile(r"(?<![a-z])(?:(?:vm|host|machine|node|server|srv|broker)[-_]?\d|master|primary|slave)")
_DEVELOPMENT_STAGE: Final = re.compile(r"dev|devel|develop|development|local|tests?|testing|e2e|sandbox|minikube")
_TEST_SCRIPT: Final = re.compile(r"smoke|(?:smoke|load|perf)tests?|bench|benchmarks?")
_GENERAL: Final = re.compile(
    r"\d+|(?:env|environment|cluster|stack|setup|conf|config|data|resource|manifest|topic|queue|stream|docker|compose"
    r"|k8s|integration|unit)s?"
)
_HOLD_ENVIRONMENTS: Final = frozenset({"environments", "envs", "env", "overlays", "clusters", "inventories", "regions"})
_SHARED: Final = frozenset({"base", "common", "shared", "all"})
_DOCUMENT: Final = re.compile(r"(?:^|/)(?:readme|notes|changelog|howto)[^/]*$|\.(?:txt|log|out|example|sample)$")
_NODE_WORD: Final = re.compile(
    r"(?:node|server|srv|host|vm|broker|controller|namesrv|nameserver|master|primary|slave|replica|secondary|leader"
    r"|follower|sentinel|conf|config|configuration|etc|opt|usr|local|data|kraft|r?mq|one|two|three|[a-z])s?"
)


def file_environments(names: Collection[str]) -> dict[str, str]:
    """Return the environment of each file by its name, such as "prod" for prod/redis.conf; empty for a file that all
    environments share.

    The folders tell the environment. The file's own name counts only beside a variant of it, as redis-prod.conf does
    beside redis-dev.conf or redis.conf. Alone, test-orders.json is just a topic.
    """
    split_names = {name: _split_off_environment(name) for name in names}
    variants: dict[str, set[str]] = {}
    for stem, named_environment in split_names.values():
        variants.setdefault(stem, set()).add(named_environment)
    environments = {}
    for name, (stem, named_environment) in split_names.items():
        from_folder = folder_environment(posixpath.dirname(name))
        from_name = named_environment if len(variants[stem]) > 1 else ""
        environments[name] = "/".join(filter(None, (from_folder, from_name)))
    return environments


def is_development(environment: str) -> bool:
    """Return whether an environment, or the name of a file, is one for tests, examples or development."""
    return any(
        any(map(_DEVELOPMENT.fullmatch, _split_words(step))) and not any(map(_DEPLOYED.fullmatch, _split_words(step)))
        for step in environment.split("/")
    )


def is_named_for_deployment(name: str) -> bool:
    """Return whether the path of a file names production, a stage on the way there, or one of several hosts."""
    return any(map(_DEPLOYED.fullmatch, _split_words(name))) or _HOST_NAME.search(name.lower()) is not None


def is_document(name: str) -> bool:
    """Return whether a file is a text for people, a log or a sample, whose commands nothing runs."""
    return _DOCUMENT.search(name.lower()) is not None


def is_named_for_development(name: str) -> bool:
    """Return whether the name of a script or a compose file says that it is for tests or development."""
    base = posixpath.basename(name)
    if "compose" in base:
        return is_development(base)
    if base.endswith((".sh", ".bash")) and any(map(_TEST_SCRIPT.fullmatch, _split_words(base))):
        return not any(map(_DEPLOYED.fullmatch, _split_words(base)))
    return is_development(base) and any(map(_DEVELOPMENT_STAGE.fullmatch, _split_words(base)))


def is_stage(environment: str) -> bool:
    """Return whether an environment is a stage on the way to production, such as dev, and no folder such as docs."""
    return any(map(_DEVELOPMENT_STAGE.fullmatch, _split_words(environment)))


def topic_file_environment(name: str, environment: str, system_words: Collection[str]) -> str:
    """Return the ``environment`` of the topic file ``name``, without the words that only happen to be in an
    application's name.

    For example, docs-indexer/topics.yaml is not in the environment "docs", and so must not be skipped. The words of
    docs/, test-data/ and orders-dev/ do name an environment, and stay.
    """
    incidental: set[str] = set()
    meant: set[str] = set()
    for words in map(_split_words, name.split("/")[:-1]):
        development_words = {word for word in words if _DEVELOPMENT.fullmatch(word)}
        known_words = (*development_words, *system_words)
        names_application = any(word not in known_words and not _GENERAL.fullmatch(word) for word in words)
        if names_application and not _DEVELOPMENT_STAGE.fullmatch(words[-1]):
            incidental |= development_words
        else:
            meant |= development_words
    return "/".join(step for step in environment.split("/") if step not in incidental - meant)


def cluster_folder_key(name: str, system_words: Collection[str]) -> tuple[str, ...]:
    """Return the words in the folder path of a server's file that identify its cluster, without those that only tell
    nodes apart.

    Files in orders/redis-1/conf and orders/sentinel both give ("orders",), and one in cache/redis-1 gives ("cache",). A
    name that counts masters and slaves, such as 2m-2s, also identifies a cluster.
    """
    words = re.findall(r"cluster[-_]?(?:\d+|[a-z]\b)|\b\d+m(?:-\d+s)?\b|[^\W\d_]+", posixpath.dirname(name).lower())
    return tuple(word for word in words if word not in system_words and not _NODE_WORD.fullmatch(word))


def nearness(name: str, others: Iterable[str]) -> tuple[int, bool]:
    """Return a sort key for how near the file ``name`` is to the nearest of the ``others``; greater is nearer.

    The key has the number of leading folders that both paths share, and whether the other file lies directly in the
    last shared folder. For a/b/x and a/y it is (1, True).
    """
    folder = name.split("/")[:-1]
    best = (0, False)
    for other_folder in {tuple(other.split("/")[:-1]) for other in others}:
        shared = _common_prefix_length(folder, other_folder)
        best = max(best, (shared, shared == len(other_folder)))
    return best


def _common_prefix_length(first: Iterable[str], second: Iterable[str]) -> int:
    """Return how many leading items two sequences have in common."""
    length = 0
    for item, other_item in zip(first, second, strict=False):
        if item != other_item:
            break
        length += 1
    return length


@functools.lru_cache(maxsize=4096)
def folder_environment(folder: str) -> str:
    """Return the environment that a folder's path names, by a word such as "prod" or as a subfolder of one such as
    overlays/. Several are joined by slashes; empty if it names none."""
    steps = folder.replace("usr/local", "usr").split("/")
    environments = []
    for parent, step in zip(["", *steps], steps, strict=False):
        if parent in _HOLD_ENVIRONMENTS and step not in _SHARED:
            environments.append(step)
        else:
            label = step.lstrip(".").partition(".")[0]  # a host's domain, as in mq1.example.org, tells nothing
            environments += filter(_is_environment, _split_words(label))
    return "/".join(dict.fromkeys(environments))


def _split_off_environment(name: str) -> tuple[str, str]:
    """Split a file's name into the rest and the words that name an environment: redis-prod.conf gives "/redis-conf" and
    "prod". Spring's and Compose's files are not split, since their variants complete each other."""
    folder, _, base = name.rpartition("/")
    if base.startswith(("application", "bootstrap", ".env")) or "compose" in base:
        return name, ""
    words = _split_words(base)
    environment_words = [*filter(_is_environment, words)]
    return f"{folder}/{'-'.join(word for word in words if word not in environment_words)}", "-".join(environment_words)


def _is_environment(word: str) -> bool:
    """Return whether a word names an environment, such as "dev" or "prod"."""
    return bool(_DEVELOPMENT.fullmatch(word) or _DEPLOYED.fullmatch(word))


def _split_words(text: str) -> list[str]:
    """Return the runs of letters and digits in a text, in lower case."""
    return re.findall(r"[^\W_]+", text.lower())
