"""The options that change a plan. `lab.plan_checks.options` defines them, since an assessment takes them too."""

from lab.plan_checks.options import RunOptions as RunOptions
from lab.plan_checks.options import apply_options as apply_options
from lab.plan_checks.options import default_tables as default_tables
from lab.plan_checks.options import parse_properties as parse_properties
