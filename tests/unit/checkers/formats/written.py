"""Writes small histories for tests: events `PROCESS TYPE F VALUE`, or whole operations."""

from checkers import History, check

KINDS = {">": "invoke", "<": "ok", "x": "fail", "?": "info"}


def done(f, argument, result=None, *, key=None, process=0, end="<", more=""):
    """Both events of an operation. Only its completion names the key, and without an `end` there is none."""
    members = " ".join(filter(None, ["" if key is None else f'key="{key}"', more]))
    completion = f"{process} {end} {f} {argument if result is None else result}{' | ' + members if members else ''}\n"
    return f"{process} > {f} {argument}\n{completion if end else ''}"


def decided(tmp_path, model, events, *, kind="jsonl", read=None, **options):
    """The decision about a file of these events; `read` has the options for reading it."""
    path = tmp_path / f"history.{kind}"
    path.write_text(WRITERS[kind]("\n".join(events)))
    return check(History.read(path, model, **(read or {})), model, **options)


def edn(text: str) -> str:
    """One map a line."""
    rows = []
    for event in filter(None, map(str.strip, text.split("\n"))):
        event, _, more = event.partition(" | ")
        process, kind, f, value = event.split(" ", 3)
        rows.append(
            f"{{:process {process}, :type :{KINDS[kind]}, :f :{f}, :value {value}{', ' + more if more else ''}}}\n"
        )
    return "".join(rows)


def jsonl(text: str) -> str:
    """JSON lines with an index; members are `name=JSON`."""
    rows = []
    for index, event in enumerate(filter(None, map(str.strip, text.split("\n")))):
        event, _, more = event.partition(" | ")
        process, kind, f, value = event.split(" ", 3)
        head = f'"index":{index},"process":{process},"type":"{KINDS[kind]}","f":"{f}","value":{value}'
        rows.append(
            "{" + ",".join([head, *(f'"{one.split("=")[0]}":{one.split("=")[1]}' for one in more.split())]) + "}\n"
        )
    return "".join(rows)


WRITERS = {"edn": edn, "jsonl": jsonl}
