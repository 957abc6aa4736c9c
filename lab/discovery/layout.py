"""What the names of files and folders tell: the environment, and whether folders are nodes of one cluster."""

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
_OF_A_HOST: Final = re.compile(r"(?<![a-z])(?:(?:vm|host|machine|node|server|srv|broker)[-_]?\d|master|primary|slave)")
_AS_SUFFIX: Final = re.compile(r"dev|devel|develop|development|local|tests?|testing|e2e|sandbox|minikube")
_OF_TEST_SCRIPTS: Final = re.compile(r"smoke|(?:smoke|load|perf)tests?|bench|benchmarks?")
_GENERAL: Final = re.compile(
    r"\d+|(?:env|environment|cluster|stack|setup|conf|config|data|resource|manifest|topic|queue|stream|docker|compose"
    r"|k8s|integration|unit)s?"
)
_HOLD_ENVIRONMENTS: Final = frozenset({"environments", "envs", "env", "overlays", "clusters", "inventories", "regions"})
_SHARED: Final = frozenset({"base", "common", "shared", "all"})
_DOCUMENT: Final = re.compile(r"(?:^|/)(?:readme|notes|changelog|howto)[^/]*$|\.(?:txt|log|out|example|sample)$")
_OF_A_NODE: Final = re.compile(
    r"(?:node|server|srv|host|vm|broker|controller|namesrv|nameserver|master|primary|slave|replica|secondary|leader"
    r"|follower|sentinel|conf|config|configuration|etc|opt|usr|local|data|kraft|r?mq|one|two|three|[a-z])s?"
)


def environments_of(names: Collection[str]) -> dict[str, str]:
    """Return the environment of each file, such as "production"; empty for one that all environments share.

    The name of a file counts only beside its like, as redis-prod.conf does beside redis-dev.conf or redis.conf. Alone,
    test-orders.json is just a topic.
    """
    split = {name: _without_environment(name) for name in names}
    variants: dict[str, set[str]] = {}
    for rest, own in split.values():
        variants.setdefault(rest, set()).add(own)
    environments = {}
    for name, (rest, own) in split.items():
        of_folder = environment_of_folder(posixpath.dirname(name))
        of_file = own if len(variants[rest]) > 1 else ""
        environments[name] = "/".join(filter(None, (of_folder, of_file)))
    return environments


def is_development(environment: str) -> bool:
    """Return whether an environment, or the name of a file, is one for tests, examples or development."""
    return any(
        any(map(_DEVELOPMENT.fullmatch, _words(step))) and not any(map(_DEPLOYED.fullmatch, _words(step)))
        for step in environment.split("/")
    )


def is_named_for_deployment(name: str) -> bool:
    """Return whether the path of a file names production, a stage on the way there, or one of several hosts."""
    return any(map(_DEPLOYED.fullmatch, _words(name))) or _OF_A_HOST.search(name.lower()) is not None


def is_document(name: str) -> bool:
    """Return whether a file is a text for people, a log or a sample, whose commands nothing runs."""
    return _DOCUMENT.search(name.lower()) is not None


def is_named_for_development(name: str) -> bool:
    """Return whether the name of a script or a compose file says that it is for tests or development."""
    base = posixpath.basename(name)
    if "compose" in base:
        return is_development(base)
    if base.endswith((".sh", ".bash")) and any(map(_OF_TEST_SCRIPTS.fullmatch, _words(base))):
        return not any(map(_DEPLOYED.fullmatch, _words(base)))
    return is_development(base) and any(map(_AS_SUFFIX.fullmatch, _words(base)))


def is_stage(environment: str) -> bool:
    """Return whether an environment is a stage on the way to production, such as dev, and no folder such as docs."""
    return any(map(_AS_SUFFIX.fullmatch, _words(environment)))


def environment_of_topics(name: str, environment: str, system_words: Collection[str]) -> str:
    """Return the environment of a file of topics without the words that are only a part of an application's name, as
    in docs-indexer/. Those of docs/, test-data/ and orders-dev/ stay."""
    incidental: set[str] = set()
    meant: set[str] = set()
    for words in map(_words, name.split("/")[:-1]):
        own = {word for word in words if _DEVELOPMENT.fullmatch(word)}
        others = [word for word in words if word not in (*own, *system_words) and not _GENERAL.fullmatch(word)]
        (incidental if others and not _AS_SUFFIX.fullmatch(words[-1]) else meant).update(own)
    return "/".join(step for step in environment.split("/") if step not in incidental - meant)


def home_of(name: str, system_words: Collection[str]) -> tuple[str, ...]:
    """Return the folder of a server's file without what tells nodes apart: orders/redis-1/conf and orders/sentinel
    have the same, and cache/redis-1 has another. So has a layout that is named after its masters, such as 2m-2s."""
    words = re.findall(r"cluster[-_]?(?:\d+|[a-z]\b)|\b\d+m(?:-\d+s)?\b|[^\W\d_]+", posixpath.dirname(name).lower())
    return tuple(word for word in words if word not in system_words and not _OF_A_NODE.fullmatch(word))


def nearness(name: str, others: Iterable[str]) -> tuple[int, bool]:
    """Return how many leading folders a file shares with the nearest of others, and whether that one has no more."""
    folder = name.split("/")[:-1]
    folders = {tuple(other.split("/")[:-1]) for other in others}
    shared = ((_shared_steps(folder, other), len(other)) for other in folders)
    return max(((count, count == length) for count, length in shared), default=(0, False))


def _shared_steps(first: Iterable[str], second: Iterable[str]) -> int:
    return [*(one == other for one, other in zip(first, second, strict=False)), False].index(False)


@functools.lru_cache(maxsize=4096)
def environment_of_folder(folder: str) -> str:
    """Return the environment that the path of a folder names; empty if it names none."""
    steps = folder.replace("usr/local", "usr").split("/")
    found = []
    for parent, step in zip(["", *steps], steps, strict=False):
        if parent in _HOLD_ENVIRONMENTS and step not in _SHARED:
            found.append(step)
        else:
            own = step.lstrip(".").partition(".")[0]  # a host's domain, as in mq1.example.org, tells nothing
            found += filter(_is_environment, _words(own))
    return "/".join(dict.fromkeys(found))


def _without_environment(name: str) -> tuple[str, str]:
    """Return the name of a file without the words of environments, and these. Spring and compose layer their files."""
    folder, _, base = name.rpartition("/")
    if base.startswith(("application", "bootstrap", ".env")) or "compose" in base:
        return name, ""
    words = _words(base)
    own = [*filter(_is_environment, words)]
    return f"{folder}/{'-'.join(word for word in words if word not in own)}", "-".join(own)


def _is_environment(word: str) -> bool:
    return bool(_DEVELOPMENT.fullmatch(word) or _DEPLOYED.fullmatch(word))


def _words(step: str) -> list[str]:
    return re.findall(r"[^\W_]+", step.lower())
