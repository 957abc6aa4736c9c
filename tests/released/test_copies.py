"""The copies of shipped system files that users made with a release find all that they use of the lab."""

from lab.systems.kafka import protocol
from tests.released import names
from tests.released.test_names import listed
from tests.unit.lab.test_kafka_file import batch


def test_all_that_the_copies_import_is_there_and_takes_the_same_arguments():
    assert list(names.broken(listed("copied.txt"))) == []


def test_the_copy_of_kafkas_file_from_0_2_0_reads_the_whole_batches_of_a_fetch():
    fetched = batch(2, [b"a", b"b"], protocol.TRANSACTIONAL) + batch(4, [b""], protocol.MARKER) + batch(5, [b"c"])[:-1]
    assert protocol.messages_in(fetched) == ([(2, b"a"), (3, b"b")], 5)
