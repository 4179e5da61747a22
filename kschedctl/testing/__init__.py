"""Test helpers for plugin authors: small sample clusters and a check of the plugin contract.

    from kschedctl.testing import check_plugin, node, pod, try_plugin

    def test_plugin_follows_the_contract():
        check_plugin(QuietHours)

    def test_quiet_nodes_are_rejected():
        answer = try_plugin(QuietHours, [node("a"), node("b", labels={"quiet": "yes"})], pod("p"))
        assert answer.rejected == {"b": "node(s) had quiet hours"}

`check_plugin` reports all contract violations together in one AssertionError.
"""

from kschedctl.testing.contract import check_plugin
from kschedctl.testing.plugin_runner import PluginAnswer, try_plugin
from kschedctl.testing.sample_cluster import CANDIDATES, SAMPLE, Data, node, pod

__all__ = ["CANDIDATES", "SAMPLE", "Data", "PluginAnswer", "check_plugin", "node", "pod", "try_plugin"]
