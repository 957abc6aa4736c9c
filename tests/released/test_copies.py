"""The copies of shipped system files that users made with a release find all that they use of the lab."""

import ast
import inspect

import pytest
from lab.systems.files.system_file import system_file_of
from lab.systems.files.templates import first_system_file

import brokerlab.system
from lab.plans.planfile import build_plan
from lab.plans.system_names import SHIPPED_SYSTEMS
from lab.systems.kafka import protocol
from tests.released import copied, names
from tests.released.lists import listed
from tests.unit.lab.systems.kafka.samples import batch


def test_all_that_the_copies_import_is_there_and_takes_the_same_arguments():
    assert list(names.broken(listed("copied.txt"))) == []


def test_the_copy_of_kafkas_file_from_0_2_0_reads_the_whole_batches_of_a_fetch():
    fetched = batch(2, [b"a", b"b"], protocol.TRANSACTIONAL) + batch(4, [b""], protocol.MARKER) + batch(5, [b"c"])[:-1]
    assert protocol.messages_in(fetched) == ([(2, b"a"), (3, b"b")], 5)


@pytest.mark.parametrize("shipped", [None, *SHIPPED_SYSTEMS])
def test_a_new_system_file_imports_only_public_names(shipped):
    used = set(copied.used_names(ast.parse(first_system_file(shipped))))
    assert set() < used <= {("brokerlab.system", name) for name in brokerlab.system.__all__}


@pytest.mark.parametrize("name", SHIPPED_SYSTEMS)
def test_a_new_file_behaves_like_the_shipped_system_that_it_extends(name, tmp_path):
    (tmp_path / "mine.py").write_text(first_system_file(name))
    plans = [build_plan({"cluster": {"system": system}}, "plan") for system in (name, str(tmp_path / "mine.py"))]
    shipped, mine = map(system_file_of, plans)
    assert mine.promise(plans[1]) == shipped.promise(plans[0])
    assert inspect.iscoroutinefunction(mine.system.client) == inspect.iscoroutinefunction(shipped.system.client)
