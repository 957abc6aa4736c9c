"""Resolves an include directive in a server's configuration file to one of the files that the user has given."""

from pathlib import Path

from lab.advice.config_parsing.file_reading import Reading
from lab.plan.settings.formats.text_files import TextFile, text_file


def included_file(reading: Reading, including: TextFile, target: str) -> TextFile | None:
    """Return the file that another includes. An absolute path is one of the user's server, so it is looked for among
    the files by its end; a relative one is also read from beside a file that was named alone."""
    if not target.startswith("/"):
        path = including.path.parent / target
        known = (file for file in reading.files if file.path.resolve() == path.resolve())
        if found := next(known, None) or (path.is_file() and text_file(path, target.removeprefix("./"))):
            return found
    steps = Path(target).parts
    for length in range(len(steps), 0, -1):
        same = [file for file in reading.files if file.path.parts[-length:] == steps[-length:] and file != including]
        beside = [file for file in same if file.path.parent == including.path.parent]
        if same:
            return (beside or same)[0] if len(beside or same) == 1 else None
    return None
