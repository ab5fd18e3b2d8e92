"""One rule, drawn by a seed, in any hook of any machine on a path. DIAGNOSIS_SEEDS=7 or 0-99 chooses other seeds."""

import random

import pytest

from . import rules
from .paths import PATHS
from .seeds import seeds
from .site import stops

pytestmark = [pytest.mark.root, pytest.mark.needs(*rules.PROGRAMS)]


@pytest.mark.parametrize("seed", seeds("0-4"))
def test_one_controller_names_the_machine_and_the_rule(site, seed):
    chance = random.Random(f"path {seed}")
    make_path, one, other = chance.choice(PATHS)
    path = make_path(site, one, other)
    rule = rules.draw(seed, chance.choice(path.places))
    assert site.connects(path.source, path.address, path.port)
    with site.changed(rule.machine, rule.add, rule.remove):
        assert not site.connects(path.source, path.address, path.port), f"the rule stops nothing: {rule}"
        problems = site.problems()
    found = stops(problems)
    wrong = [(machine, cause) for machine, cause in found if machine != rule.machine or rule.name not in cause]
    assert not wrong, f"a wrong rule is named instead of {rule}"
    assert found, f"{rule} is not named in {problems}"
    assert site.problems() == []
