"""Gives a declared setting in every way in which a user can, for the test that each broker has in this folder.

That test has a value for each declared setting, and looks for it in the options of the server or client, which it makes
from the plans that `plans_with` yields. The claims and the result are checked here.
"""

from copy import deepcopy

from checkers.text.passwords import MASK
from lab.advice.discovery.preview import configuration_text
from lab.advice.discovery.reading import read_configuration
from lab.plan.planfile import tables_text
from lab.plan.settings.assignments import Layer, slot_of
from lab.stages.checking.checked_plan import NOWHERE, plan_of_tables
from lab.systems.registry import driver_named, driver_of


def plans_with(setting, value, other, folder, *, tables, claims, files=()):
    """Yield a description and a plan for each way to give a setting this value.

    `other` is another valid value, which --set has to replace. `tables` are those of a plan without the setting.
    `claims(plan)` returns what the system claims. Each of `files` takes a value, and returns the texts of a user's
    configuration files by name; there is one for each spelling that such files have.
    """
    found = []
    for key in setting.keys:
        plan = _written(folder, {"plan.toml": _plan_text(tables, key, value)}) / "plan.toml"
        found.append(_checked(f"{key} in a plan", plan, (), setting, value, Layer.PLAN))
        for replaced in setting.keys:
            plan = _written(folder, {"plan.toml": _plan_text(tables, replaced, other)}) / "plan.toml"
            way = f"--set {key} over {replaced} in a plan"
            found.append(_checked(way, plan, [f"{key}={value}"], setting, value, Layer.OPTION))
    yield from _with_equal_claims(found, claims)

    for number, texts in enumerate(files):
        found = [_checked(f"files {number}", _written(folder, texts(value)), (), setting, value, Layer.FILE)]
        for key in setting.keys:
            source = _written(folder, texts(other))
            way = f"--set {key} over files {number}"
            found.append(_checked(way, source, [f"{key}={value}"], setting, value, Layer.OPTION))
        yield from _with_equal_claims(found, claims)


def _checked(way, source, options, setting, value, layer):
    """Read a source as `lab assess` does, and check what its result says about the setting."""
    configuration = read_configuration(source, settings=options)
    shown = {one.name: one for one in configuration.settings}[setting.name]
    assert shown.origin.layer is layer, (way, shown)
    assert bool(shown.origin.line) == (layer is not Layer.OPTION), (way, shown)
    assert shown.value == MASK if setting.secret else setting.is_same(shown.value, value), (way, shown)
    assert not setting.deciding or str(shown) in configuration_text(configuration), way
    plan = plan_of_tables(configuration.tables, NOWHERE)
    assert driver_of(plan).resolved_settings(plan).has(setting.name, value), way
    return way, driver_of(plan).with_roles(plan, NOWHERE)


def _with_equal_claims(found, claims):
    """Advice is spelled as the user has spelled the setting, so `claims` should leave it out or normalize its keys."""
    expected = claims(found[0][1])
    for way, plan in found:
        assert claims(plan) == expected, way
        yield way, plan


def _plan_text(tables, key, value):
    tables = deepcopy(tables)
    table, own_key = slot_of(key)
    if table == "broker":
        table = driver_named(tables["cluster"]["system"]).table_of_setting(key)
    tables.setdefault(table, {})[own_key] = value
    return tables_text(tables)


def _written(folder, texts):
    own = folder / f"source-{len(list(folder.iterdir()))}"
    for name, text in texts.items():
        (own / name).parent.mkdir(parents=True, exist_ok=True)
        (own / name).write_text(text)
    return own
