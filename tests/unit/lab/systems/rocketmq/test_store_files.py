"""Store files as RocketMQ lays them out, made here byte by byte: zeros ahead, fillers, gaps, several files."""

import struct
from pathlib import Path

import pytest

from lab.systems.rocketmq.apache import mapped_files
from lab.systems.rocketmq.apache.mapped_files import ENTRY, read_piece
from lab.systems.rocketmq.apache.store_files import StoreFiles, complete_records
from lab.systems.rocketmq.apache.system import address_of
from lab.systems.rocketmq.dump import Dump, Index, lines_of
from lab.systems.rocketmq.log_entries import plain_entries
from nodes.remoting.message import encode_filler, encode_record, parse_host

HOST = parse_host("10.0.0.1", 10911)
FILE = 1000


def record(offset_log: int, offset_queue: int, queue_id: int = 0) -> bytes:
    return bytes(
        encode_record(
            topic=b"lab",
            queue_id=queue_id,
            queue_offset=offset_queue,
            offset_log=offset_log,
            body=b"0123abcd/1/%d ..." % offset_queue,
            born_host=HOST,
            store_timestamp=2,
            store_host=HOST,
        )
    )


def two_files(root: Path) -> tuple[list[int], int]:
    """A log of two files: records and a filler, then records and zeros. Places of the records, and the end."""
    folder = root / "commitlog"
    folder.mkdir(parents=True)
    positions: list[int] = []
    data = b""
    for _ in range(6):
        encoded = record(len(data), len(positions))
        positions.append(len(data))
        data += encoded
    (folder / f"{0:020}").write_bytes(data + encode_filler(FILE - len(data)))
    second_file = b""
    for _ in range(2):
        positions.append(FILE + len(second_file))
        second_file += record(FILE + len(second_file), len(positions) - 1)
    (folder / f"{FILE:020}").write_bytes(second_file + bytes(FILE - len(second_file)))
    return positions, FILE + len(second_file)


def test_a_log_is_read_record_by_record_across_files(tmp_path: Path) -> None:
    """Every record and the filler come out as lines of a dump, and zeros ahead are not taken for anything."""
    positions, end = two_files(tmp_path)
    files = StoreFiles(tmp_path)
    dump = Dump("broker-a-0", 0, 0, complete=False)
    lines = []
    while dump.end < end:
        piece = files.read_log(dump.end, end)
        assert piece is not None
        assert piece.data
        lines += list(lines_of(piece.data, plain_entries(piece.data, dump.end), "broker-a", Index(), [], dump))
        assert dump.end == piece.next_offset
    assert [line["o"] for line in lines if line["d"] != "filler"] == positions
    assert [line["k"] for line in lines if line["d"] != "filler"] == list(range(8))
    assert dump.records == 8


def test_no_place_in_the_log_is_no_piece(tmp_path: Path) -> None:
    """Neither behind the last file nor without any."""
    assert StoreFiles(tmp_path).read_log(0, 10) is None
    _, end = two_files(tmp_path)
    assert StoreFiles(tmp_path).read_log(5 * FILE, end) is None


def test_a_piece_holds_whole_records_only() -> None:
    """A record that is cut short belongs to the next piece; zeros end a piece."""
    first = record(0, 0)
    assert complete_records(first + record(len(first), 1)[:-1], 0) == (len(first), len(first))
    assert complete_records(first + bytes(100), 50) == (len(first), 50 + len(first))
    assert complete_records(struct.pack(">iI", 700, 0xCBD43194), 300) == (8, 1000)


def queue(root: Path, queue_id: int, start: int, entries: list[tuple[int, int, int]], room: int) -> None:
    folder = root / "consumequeue" / "lab" / str(queue_id)
    folder.mkdir(parents=True, exist_ok=True)
    data = b"".join(ENTRY.pack(*entry) for entry in entries)
    (folder / f"{start * ENTRY.size:020}").write_bytes(data + bytes(room * ENTRY.size - len(data)))


def test_bounds_of_queues(tmp_path: Path) -> None:
    """Zeros are not entries, a gap at the beginning is not either, and a full file is followed by the next."""
    queue(tmp_path, 0, 0, [(0, 100, 1), (100, 100, 1)], 5)
    queue(tmp_path, 1, 0, [(0, 0x7FFFFFFF, 0)] * 3 + [(500, 100, 1)], 5)
    queue(tmp_path, 2, 0, [(n * 100, 100, 1) for n in range(5)], 5)
    queue(tmp_path, 2, 5, [(500, 100, 1)], 5)
    queue(tmp_path, 3, 0, [], 5)
    assert StoreFiles(tmp_path).queues() == {
        "lab@0": {"min": 0, "max": 2},
        "lab@1": {"min": 3, "max": 4},
        "lab@2": {"min": 0, "max": 6},
        "lab@3": {"min": 0, "max": 0},
    }
    assert StoreFiles(tmp_path).bounds("absent", 0) == (0, 0)


def test_a_queue_that_begins_far_into_its_first_file(tmp_path: Path) -> None:
    """Gaps go on for longer than what is read at once."""
    queue(tmp_path, 0, 0, [(0, 0x7FFFFFFF, 0)] * 9000 + [(500, 100, 1)] * 2, 9010)
    queue(tmp_path, 1, 0, [(0, 0x7FFFFFFF, 0)] * 9000, 9000)
    assert StoreFiles(tmp_path).bounds("lab", 0) == (9000, 9002)
    assert StoreFiles(tmp_path).bounds("lab", 1) == (9000, 9000)


@pytest.mark.parametrize("stale", [0, 1, 5])
def test_entries_from_before_a_cut_are_none(tmp_path: Path, stale: int) -> None:
    """RocketMQ cuts a queue by moving its end, and leaves what stood behind it."""
    positions, end = two_files(tmp_path)
    sizes = [len(record(position, number)) for number, position in enumerate(positions)]
    entries = [(position, size, 1) for position, size in zip(positions, sizes, strict=True)]
    behind = [(positions[2], sizes[2], 1), (end, sizes[0], 1), (end + 5 * FILE, sizes[0], 1), (positions[3] + 7, 90, 1)]
    queue(tmp_path, 0, 0, [*entries, *(behind * 2)[:stale]], 20)
    assert StoreFiles(tmp_path).bounds("lab", 0) == (0, len(positions))


def test_correct_entries_between_truncated_ones_are_read(tmp_path: Path) -> None:
    """A start has revived the entry 5, and the broker has appended two more."""
    positions, end = two_files(tmp_path)
    entries = [(position, len(record(position, number)), 1) for number, position in enumerate(positions)]
    entries[5] = (positions[3] + 7, 90, 1)
    queue(tmp_path, 0, 0, [*entries, *[(end, 90, 1)] * 3], 20)
    data, _, _ = StoreFiles(tmp_path).read_index("lab", 0, 6, 2)
    assert list(ENTRY.iter_unpack(data)) == entries[6:]


def test_nothing_is_read_behind_an_end_that_was_cut_back(tmp_path: Path) -> None:
    """A broker that restarted may tell an end below where a dump had come to; a file has a gigabyte behind it."""
    positions, _ = two_files(tmp_path)
    piece = StoreFiles(tmp_path).read_log(positions[3], positions[2])
    assert piece is not None
    assert (piece.data, piece.next_offset) == (b"", positions[3])


def test_a_record_longer_than_a_piece_comes_whole(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """But only one, and never beyond the end."""
    positions, end = two_files(tmp_path)
    monkeypatch.setattr(mapped_files, "PIECE", 20)
    size = positions[1] - positions[0]
    assert read_piece(tmp_path / "commitlog", 0, end, lambda front: size) == record(0, 0)
    piece = StoreFiles(tmp_path).read_log(0, end)
    assert piece is not None
    assert piece.data == record(0, 0)
    assert read_piece(tmp_path / "commitlog", 0, size - 1, lambda front: size) == record(0, 0)[:20]


def test_how_far_the_log_is_indexed(tmp_path: Path) -> None:
    """By the last entry of any queue."""
    files = StoreFiles(tmp_path)
    assert files.indexed_end(400) == 0
    queue(tmp_path, 0, 0, [(0, 100, 1), (300, 100, 1)], 5)
    queue(tmp_path, 1, 0, [(100, 200, 1)], 5)
    assert files.indexed_end(400) == 400


@pytest.mark.parametrize("kept", [0, 3, 7])
def test_truncated_entries_with_their_old_records_do_not_count_as_indexed(tmp_path: Path, kept: int) -> None:
    """A slave's dump was then read before it had indexed its last records."""
    positions, _ = two_files(tmp_path)
    entries = [(position, len(record(position, number)), 1) for number, position in enumerate(positions)]
    queue(tmp_path, 0, 0, entries, 20)
    assert StoreFiles(tmp_path).indexed_end(positions[kept]) == positions[kept]


@pytest.mark.parametrize("written", [1, 2])
def test_an_old_entry_that_matches_the_last_record_hides_no_missing_one(tmp_path: Path, written: int) -> None:
    """The log has two records of queue 1 and then one of queue 0. Queue 1 ends with truncated entries."""
    size = len(record(0, 0))
    records = [record(0, 0, queue_id=1), record(size, 1, queue_id=1), record(2 * size, 0)]
    (tmp_path / "commitlog").mkdir()
    (tmp_path / "commitlog" / f"{0:020}").write_bytes(b"".join(records).ljust(FILE, b"\0"))
    queue(tmp_path, 0, 0, [(2 * size, size, 1)], 20)
    queue(tmp_path, 1, 0, [*[(number * size, size, 1) for number in range(written)], (5 * size, size, 1)], 20)
    assert StoreFiles(tmp_path).indexed_end(3 * size) == (3 * size if written == 2 else size)


def test_index_entries(tmp_path: Path) -> None:
    """From an offset on, to the end of a file, and never more than asked for."""
    entries = [(n * 100, 100, 1) for n in range(6)]
    queue(tmp_path, 0, 0, entries[:5], 5)
    queue(tmp_path, 0, 5, entries[5:], 5)
    files = StoreFiles(tmp_path)
    assert files.read_index("lab", 0, 3, 100) == (b"".join(ENTRY.pack(*e) for e in entries[3:5]), 0, 6)
    assert files.read_index("lab", 0, 5, 100) == (ENTRY.pack(*entries[5]), 0, 6)
    assert files.read_index("lab", 0, 0, 1) == (ENTRY.pack(*entries[0]), 0, 6)
    assert files.read_index("lab", 0, 6, 100) == (b"", 0, 6)


def test_addresses_in_the_kernels_table() -> None:
    """As IPv4, and as IPv4 inside IPv6, which is what a JVM's sockets are."""
    packed = f"{struct.unpack('=I', bytes([10, 77, 0, 3]))[0]:08X}"
    assert address_of(packed) == "10.77.0.3"
    assert address_of("0000000000000000FFFF0000" + packed) == "10.77.0.3"
