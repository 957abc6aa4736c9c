"""The kill of a consumer is timed by its lines with handled keys."""

import re

from lab.programs.handled_lines import HandledLines


def test_only_new_and_complete_lines_with_keys_count(tmp_path):
    output = tmp_path / "stderr"
    output.write_bytes(b"billed 1\n")
    lines = HandledLines(output, re.compile(r"billed (\d+)$"))
    counts = []
    for printed in (b"", b"received 2\n", b"bil", b"led 2", b"\n", b"\x1b[32mbilled 3\x1b[0m\r\n\xff\nbilled 4\n", b""):
        with output.open("ab") as file:
            file.write(printed)
        counts.append(lines.count())
    assert counts == [0, 0, 0, 0, 1, 3, 3]
