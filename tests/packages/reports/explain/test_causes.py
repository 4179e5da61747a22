"""Reasons carry a code, an object, a field path and numbers."""

import pytest

from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause
from kschedctl.reports.simulate.pending_inspection import Inspector
from tests.support.builders import HOST, decide, node, pod, session

PORT = [{"name": "c", "image": "app", "ports": [{"containerPort": 80, "hostPort": 80}]}]
TERM = {
    "requiredDuringSchedulingIgnoredDuringExecution": [
        {"topologyKey": HOST, "labelSelector": {"matchLabels": {"app": "db"}}}
    ]
}
VOLUMES = [{"name": "tmp", "emptyDir": {}}, {"name": "d", "persistentVolumeClaim": {"claimName": "data"}}]


def only_reason(cluster, **spec):
    (reason,) = Inspector(keep_node_results=False).inspect(decide(cluster, pod("new", **spec))).reasons
    return reason


@pytest.mark.parametrize(
    ("spec", "cause", "path"),
    [
        (
            {"cpu": "5"},
            Cause("InsufficientResource", "cpu"),
            ["containers", 0, "resources", "requests", "cpu"],
        ),
        ({"nodeSelector": {"disk": "ssd"}}, Cause("NodeSelector", "disk"), ["nodeSelector", "disk"]),
        (
            {"containers": PORT},
            Cause("HostPort", "80/TCP", "Pod", "default", "db"),
            ["containers", 0, "ports", 0, "hostPort"],
        ),
        (
            {"affinity": {"podAntiAffinity": TERM}},
            Cause("PodAntiAffinity", HOST, "Pod", "default", "db"),
            ["affinity", "podAntiAffinity", "requiredDuringSchedulingIgnoredDuringExecution", 0],
        ),
        ({"volumes": VOLUMES}, Cause.of_pvc("PVCUnusable", "default", "data"), ["volumes", 1]),
    ],
)
def test_rejection_reason_has_cause_and_pod_field_path(spec, cause, path):
    reason = only_reason(session(node("n1"), pod("db", "n1", labels={"app": "db"}, containers=PORT)), **spec)

    assert (reason.cause, reason.field_path) == (cause, ["spec", *path])


def test_reason_has_min_and_max_free_amount_across_nodes():
    reason = only_reason(session(node("n1", cpu="1"), node("n2", cpu="2")), cpu="3")

    assert (reason.needs, reason.min_free, reason.max_free) == (3000, 1000, 2000)


def test_blocking_pod_is_omitted_if_it_differs_between_nodes():
    cluster = session(node("n1"), node("n2"), pod("a", "n1", containers=PORT), pod("b", "n2", containers=PORT))

    assert only_reason(cluster, containers=PORT).cause == Cause("HostPort", "80/TCP")
