"""Gives the lab's own JVMs a locale with which they can open the lab's paths. Users' programs keep the user's.

A JVM takes the encoding of file names from its locale, and no option overrides that. With the locale C, or if any
variable names a locale that is not installed, it uses ASCII, whereas Python uses UTF-8.
"""

import locale
import sys
from collections.abc import Mapping
from functools import cache
from typing import Final

UTF8_LOCALES: Final = ("C.UTF-8", "en_US.UTF-8")


@cache
def locale_variables() -> Mapping[str, str]:
    """Return LC_ALL for a JVM; nothing if the user's locale encodes paths as the lab does."""
    if sys.platform != "linux" or sys.getfilesystemencoding() != "utf-8" or _is_utf8_locale(""):
        return {}
    return next(({"LC_ALL": name} for name in UTF8_LOCALES if _is_utf8_locale(name)), {})


def locale_prefix() -> list[str]:
    """Return the words that set `locale_variables` at the start of a command line."""
    assignments = [f"{name}={value}" for name, value in locale_variables().items()]
    return ["env", *assignments] if assignments else []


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
