"""Tables keyed by plugin name must use real names, because a wrong name would be silently ignored."""

import pytest

from kschedctl.advice import remedies
from kschedctl.advice.obstacles import claims, more_nodes
from kschedctl.plugins.registry import IN_TREE


@pytest.mark.parametrize(
    "names",
    [
        pytest.param(remedies._REMEDIES, id="remedies"),
        pytest.param(claims._PLUGINS, id="plugins that read claims"),
        pytest.param(more_nodes._STORAGE, id="plugins that keep pods where their storage is"),
    ],
)
def test_every_name_is_that_of_a_plugin(names):
    assert set(names) <= IN_TREE.keys()
