"""An out-of-tree plugin end to end: its class and spec, its registry, and a configuration that enables it."""

import json

import numpy as np
import pytest

from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import PluginArgs
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import Plugin, PreFilterResult
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.framework.registry import Registry
from kschedctl.control_plane.scheduler.framework.status import Code, Detail
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts
from kschedctl.control_plane.scheduler.plugins.node_ports import NodePorts
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.diagnosis.advice.search_limits import FULL_LIMITS
from kschedctl.errors import ConfigurationError
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.api import explain
from kschedctl.operations.explain.single_pod import explain_request
from kschedctl.operations.scheduler import scheduler_of
from kschedctl.operations.shared.inputs.pod_selection import requests_from_manifests
from kschedctl.writers.formats import DisplayOptions, Format
from kschedctl.writers.writer_loading import writer_loaders
from tests.support.builders import node, pod, profile
from tests.support.input_files import write_files

pytestmark = pytest.mark.usefixtures("in_tmp_path")


class QuietHoursArgs(PluginArgs, frozen=True):
    """Which nodes have quiet hours."""

    nodes: tuple[str, ...] = ()


class QuietHours(Plugin):
    """Rejects nodes that have quiet hours, and prefers nodes with longer names."""

    spec = PluginSpec(
        name="QuietHours",
        points=frozenset({ExtensionPoint.FILTER, ExtensionPoint.PRE_FILTER, ExtensionPoint.SCORE}),
        args=QuietHoursArgs,
        reads=Reads.NODES,
        filter_state_missing="nobody knows the hours",
        score_title="Quiet",
    )

    def pre_filter(self, pod, cluster):
        return PreFilterResult(np.isin(cluster.nodes.names, self.context.args.nodes))

    def filter(self, state, rows):
        return Verdicts.reject(rows.column(state), Code.UNSCHEDULABLE, "node(s) had quiet hours")

    def details(self, state, rows, row):
        name = rows.node(row).name
        return (Detail(self.name, "node(s) had quiet hours", "quiet hours", f"{name} sleeps"),)

    def score(self, state, rows):
        names = rows.cluster.nodes.names
        return np.array([10 * len(names[row]) for row in rows.index.tolist()], np.int64)

    def score_gap(self, pod, cluster, feasible, row, other):
        return f"{cluster.nodes.names[row]} is the longer name"


WITH_IT = IN_TREE.with_plugins(QuietHours)


def explain_with(config, registry=WITH_IT):
    """Explain a pod on the nodes a, bb and ccc with a given configuration."""
    write_files(scheduler=config, cluster=[node(name) for name in ("a", "bb", "ccc")], pod=pod("p"))
    cluster = Cluster.load("cluster.json", scheduler=scheduler_of("scheduler.json", registry=registry))
    (result,) = explain(cluster, "pod.json")
    return result


ENABLED = {"multiPoint": {"enabled": [{"name": "QuietHours", "weight": 3}]}}


def test_explain_shows_custom_plugin_rejections_and_scores():
    report = explain_with(profile("QuietHours", {"nodes": ["ccc"]}, plugins=ENABLED))
    assert (report.outcome, report.selected_node) == ("Scheduled", "bb")
    (rejected,) = [n for n in report.nodes if not n.feasible]
    assert (rejected.name, rejected.status.plugin) == ("ccc", "QuietHours")
    assert rejected.status.reasons == ["node(s) had quiet hours"]
    assert rejected.all_failures[0].details[0].text == "ccc sleeps"
    (gap,) = report.comparison.gaps
    assert (gap.plugin, gap.points, gap.why) == ("QuietHours", 30, "bb is the longer name")
    write = writer_loaders("kschedctl.reports.explain.document")[Format.TABLE]()
    text = "".join(write([report], DisplayOptions(registry=WITH_IT)))
    assert "QUIET x3" in text
    assert "bb is the longer name" in text


def test_score_column_title_defaults_to_the_plugin_name():
    report = explain_with(profile(plugins=ENABLED))
    write = writer_loaders("kschedctl.reports.explain.document")[Format.TABLE]()
    assert "QUIETHOURS x3" in "".join(write([report], DisplayOptions()))


def test_custom_filter_without_its_pre_filter_reports_its_own_error():
    report = explain_with(profile(plugins=ENABLED | {"preFilter": {"disabled": [{"name": "QuietHours"}]}}))
    assert (report.outcome, report.message) == (
        "Error",
        'running "QuietHours" filter plugin: nobody knows the hours',
    )


def test_enabling_an_unregistered_plugin_is_a_configuration_error():
    with pytest.raises(ConfigurationError, match="QuietHours"):
        explain_with(profile(plugins={"score": {"enabled": [{"name": "QuietHours"}]}}), IN_TREE)


def test_unknown_field_in_custom_plugin_args_is_rejected():
    with pytest.raises(ConfigurationError, match='unknown field "node"'):
        explain_with(profile("QuietHours", {"node": ["ccc"]}, plugins=ENABLED))


def test_registry_rejects_duplicate_plugin_names():
    class Another(NodePorts):
        """Inherits the spec of NodePorts, and therefore its name."""

    with pytest.raises(ValueError, match="two plugins have the name NodePorts"):
        Registry((NodePorts, Another))
    assert Registry((NodePorts,)).with_plugins(Another)["NodePorts"] is Another


class Alone(Plugin):
    """Rejects nodes that already have a pod."""

    spec = PluginSpec(name="Alone", points=frozenset({ExtensionPoint.FILTER}), reads=Reads.USAGE)

    def filter(self, state, rows):
        return Verdicts.reject(rows.pod_count > 0, Code.UNSCHEDULABLE, "node(s) had a pod")


class OnlyOn(Plugin):
    """Restricts the search to one node, which does not exist."""

    spec = PluginSpec(
        name="OnlyOn",
        narrows_to="the lease allows only",
        points=frozenset({ExtensionPoint.PRE_FILTER}),
    )

    def pre_filter(self, pod, cluster):
        return PreFilterResult(nodes=frozenset({"z"}))


def _explained_with(tmp_path, plugin, objects):
    data = profile(plugins={"multiPoint": {"enabled": [{"name": plugin.spec.name}]}})
    for name, content in (
        ("scheduler", data),
        ("cluster", {"apiVersion": "v1", "kind": "List", "items": objects}),
        ("pod", pod("p")),
    ):
        (tmp_path / f"{name}.json").write_text(json.dumps(content))
    scheduler = scheduler_of(str(tmp_path / "scheduler.json"), registry=IN_TREE.with_plugins(plugin))
    cluster = Cluster.load(str(tmp_path / "cluster.json"), scheduler=scheduler)
    (question,) = requests_from_manifests(cluster, [str(tmp_path / "pod.json")])
    return explain_request(question, FULL_LIMITS)


def test_eviction_is_suggested_if_a_custom_filter_rejects_due_to_pods(tmp_path):
    report = _explained_with(tmp_path, Alone, [node("a"), pod("q", "a")])
    eviction = "At the cost of a pod that nothing recreates, evict default/q from a"
    assert eviction in [fix.steps[0].text for fix in report.fixes_for_workload]


def test_custom_pre_filter_explains_which_nodes_it_allows(tmp_path):
    report = _explained_with(tmp_path, OnlyOn, [node("a")])
    (failure,) = report.nodes[0].all_failures
    assert [detail.text for detail in failure.details] == ["the lease allows only z, which is not in the cluster"]
