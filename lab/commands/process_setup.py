"""Corrects the settings that the lab inherits from a shell and passes on to its nodes: PATH, limits and locale."""

import contextlib
import locale
import os
import resource
import sys
from typing import Final

SYSTEM_TOOLS: Final = ("/usr/sbin", "/sbin")  # iptables and mkfs are there, and Debian gives users a PATH without
OPEN_FILES: Final = 10_240 if sys.platform == "darwin" else 65_536
"""The soft limit that the lab asks for. The hard one may be a billion, and Erlang allocates memory for each."""
UTF8_LOCALES: Final = ("C.UTF-8", "en_US.UTF-8")


def set_up_process() -> None:
    """Make all corrections; a second call changes nothing. This may start the command again."""
    _add_system_tools()
    _raise_open_files_limit()
    if sys.platform == "linux":
        _choose_locale()


def _add_system_tools() -> None:
    """Append their folders to PATH. That must precede the first trial of an ability, whose result is kept: a default
    plan has a power cut only if mkfs is found, and --sudo keeps the user's PATH."""
    folders = os.environ.get("PATH", os.defpath).split(os.pathsep)
    os.environ["PATH"] = os.pathsep.join([*folders, *(folder for folder in SYSTEM_TOOLS if folder not in folders)])


def _raise_open_files_limit() -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = OPEN_FILES if hard == resource.RLIM_INFINITY else min(OPEN_FILES, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        with contextlib.suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def _choose_locale() -> None:
    """Set LC_ALL if a JVM could not open the lab's paths with the user's locale.

    A JVM takes the encoding of file names from its locale, and no option overrides that. With the locale C, or if any
    variable names a locale that is not installed, it uses ASCII, whereas Python uses UTF-8. A locale such as zh_CN.GBK
    is kept unless the paths are in UTF-8; Python has then misread them, too, and must start again.
    """
    python_uses_utf8 = sys.getfilesystemencoding() == "utf-8"
    if _is_utf8_locale("") or not (python_uses_utf8 or _has_utf8_paths()):
        return
    if name := next(filter(_is_utf8_locale, UTF8_LOCALES), None):
        os.environ["LC_ALL"] = name
        if not python_uses_utf8:
            command = [sys.executable, *sys.orig_argv[1:]]
            os.execv(command[0], command)


def _is_utf8_locale(name: str) -> bool:
    """Return whether a locale is installed and uses UTF-8. An empty name stands for that of the environment."""
    before = locale.setlocale(locale.LC_ALL)
    try:
        locale.setlocale(locale.LC_ALL, name)
        return locale.nl_langinfo(locale.CODESET) == "UTF-8"
    except locale.Error:
        return False
    finally:
        locale.setlocale(locale.LC_ALL, before)


def _has_utf8_paths() -> bool:
    """Return whether the current folder, the cache and the arguments are all valid UTF-8, and not just ASCII."""
    try:
        paths = [os.getcwd(), os.environ.get("HOME", ""), os.environ.get("XDG_CACHE_HOME", ""), *sys.argv]
        return not os.fsencode(" ".join(paths)).decode("utf-8").isascii()
    except (UnicodeError, FileNotFoundError):
        return False
