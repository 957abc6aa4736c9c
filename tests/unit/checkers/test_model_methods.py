"""A user's model is refused before the search if one of its methods takes wrong arguments."""

import pytest

from checkers.linearizability.models import model_mistakes


class Register:
    def init(self):
        return None

    def step(self, state, op):
        return True, state

    def pure(self, op, unused=None):
        return False

    partition = None


def test_a_sound_model_has_no_mistakes():
    assert not [*model_mistakes(Register())]


@pytest.mark.parametrize("name", ["init", "step", "pure", "partition", "may_reach"])
def test_a_method_with_wrong_arguments_is_named(name):
    model = type("Wrong", (Register,), {name: lambda self, one, two, three: True})()
    (mistake,) = model_mistakes(model)
    assert mistake.startswith(f"{name}() takes other arguments than {name}(self")


def test_a_name_that_only_a_type_checker_knows_is_no_mistake():
    class Annotated(Register):
        def step(self, state: OnlyForTheTypeChecker, op):  # noqa: F821
            return True, state

    assert not [*model_mistakes(Annotated())]
