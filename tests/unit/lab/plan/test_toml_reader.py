"""Plan files as editors save them: they give the same plan, or an error with the line and the remedy."""

from pathlib import Path

import pytest

from lab.errors import PlanError
from lab.plan.mistakes import refusal
from lab.plan.planfile import read_plan
from lab.plan.toml_reader import BYTES_MAX
from lab.plan.toml_repairs import source_of

TEXT = 'name = "分区"\n[load]\nrate = 300 # 每秒\n'
TABLES = {"name": "分区", "load": {"rate": 300}}


@pytest.mark.parametrize(
    "data",
    [
        TEXT.encode(),
        TEXT.encode("utf-8-sig"),
        TEXT.encode("utf-16"),
        b"\xfe\xff" + TEXT.encode("utf-16-be"),
        "# 分区\n".encode("gbk") + TEXT.encode(),
        TEXT.replace("\n", "\r\n").encode(),
        TEXT.replace("\n", "\r").encode(),
        TEXT.replace("\n", "\r\n").encode("utf-16"),
    ],
    ids=[
        "utf-8",
        "mark",
        "utf-16",
        "utf-16-be",
        "foreign comment",
        "crlf",
        "cr",
        "notepad",
    ],
)
def test_encodings_and_line_ends(data: bytes, tmp_path: Path) -> None:
    path = tmp_path / "plan.toml"
    path.write_bytes(data)
    assert read_plan(path) == TABLES


@pytest.mark.parametrize(
    ("data", "words"),
    [
        (TEXT.encode("gb18030"), "plan.toml:1: this is not UTF-8 text; save the file as UTF-8"),
        (TEXT.encode("utf-16-le"), "plan.toml: it has zero bytes, as UTF-16 without a byte-order mark does"),
        (b"", "plan.toml is empty; `lab new FILE` writes"),
        (b"\xef\xbb\xbf\r\n", "plan.toml is empty; `lab new FILE` writes"),
        (b"#" * (BYTES_MAX + 1), "plan.toml is not a plan: it has more than 1,000,000 bytes"),
        (b"a = " + b"[" * 5000, "plan.toml is not a plan: its values are nested too deeply"),
        (b"[load]\nrate = 1\n[load]\ntopic = 'a'", "plan.toml:3: the table [load] stands twice; put its keys together"),
        (b"faults = ['a',\n'b'\ncount = 3", "plan.toml:3: this is not TOML: unclosed array"),
    ],
)
def test_what_cannot_be_read_says_why(data: bytes, words: str, tmp_path: Path) -> None:
    path = tmp_path / "plan.toml"
    path.write_bytes(data)
    with pytest.raises(PlanError) as caught:
        read_plan(path)
    assert str(caught.value).startswith(str(path.with_name(words)))


@pytest.mark.parametrize(
    ("text", "tables", "words"),
    [
        ("a = 5s", {"a": "5s"}, 'write a = "5s"'),
        ("a = kill:one,every=2s # x", {"a": "kill:one,every=2s"}, "need quotes"),
        ('a = [{ k = kill, at = 5s }, { k = "a=b c" }]', {"a": [{"k": "kill", "at": "5s"}, {"k": "a=b c"}]}, "quotes"),
        ("a = TRUE", {"a": True}, "written in lower case"),
        ('a = "x', {"a": "x"}, "not closed"),
        ('a = "x";', {"a": "x"}, "without a comma or semicolon"),
        ("```toml\na = 1\n```", {"a": 1}, "p:3: this line belongs to the page that the plan was copied from"),
        ("a：“it’s”", {"a": "it's"}, "TOML does not know ： “ ’ ”"),
    ],
)  # fmt: skip
def test_slips_are_told_and_read_past(text: str, tables: dict[str, object], words: str) -> None:
    """The message shows the line as it was meant."""
    source = source_of(text, "p")
    assert source.tables == tables
    assert words in str(refusal(source.mistakes, source))


def test_many_slips_end() -> None:
    """After a number of mistakes the remaining text is not read."""
    with pytest.raises(PlanError, match="21 mistakes in the plan; the text after the last one was not read"):
        source_of("\n".join(f"a{n} = x" for n in range(99)), "p")
