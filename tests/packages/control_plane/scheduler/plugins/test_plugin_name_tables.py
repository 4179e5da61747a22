"""Tables keyed by plugin name must use real names, because a wrong name would be silently ignored."""

import pytest

from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.diagnosis.advice import candidates
from kschedctl.diagnosis.causes.pools import new_node_fixes
from kschedctl.diagnosis.causes.volumes import pvc_fixes


@pytest.mark.parametrize(
    "names",
    [
        pytest.param(candidates._GENERATOR_BY_PLUGIN, id="fixes"),
        pytest.param(pvc_fixes._PLUGINS, id="plugins that read claims"),
        pytest.param(new_node_fixes._STORAGE_PLUGINS, id="plugins that keep pods where their storage is"),
    ],
)
def test_plugin_names_in_fix_tables_exist_in_the_registry(names):
    assert set(names) <= IN_TREE.keys()
