"""Finding the controller that recreates a pod, from its owner or mirror pod annotation.

A Node owner counts the same as the annotation.
"""

import pytest

from kschedctl.control_plane.workloads.controllers import (
    MIRROR_ANNOTATION,
    is_daemon_set_pod,
    is_recreated,
    is_static_pod,
)
from tests.support.builders import made, pod

NODE = {"apiVersion": "v1", "kind": "Node", "name": "n1"}
DAEMON_SET = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "d"}
REPLICA_SET = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "r"}


@pytest.mark.parametrize(
    ("owner", "annotations", "static", "daemon", "recreated"),
    [
        (None, {}, False, False, False),
        (REPLICA_SET, {}, False, False, True),
        (DAEMON_SET, {}, False, True, False),
        (NODE, {}, True, False, False),
        (None, {MIRROR_ANNOTATION: "x"}, True, False, False),
        (NODE, {MIRROR_ANNOTATION: "x"}, True, False, False),
    ],
    ids=["bare", "replica", "daemon", "owned by its node", "mirror", "mirror owned by its node"],
)
def test_pod_is_classified_as_static_daemon_set_or_recreated(owner, annotations, static, daemon, recreated):
    data = pod("p", "n1", owner=owner)
    data["metadata"]["annotations"] = annotations
    result = made(data)
    assert (is_static_pod(result), is_daemon_set_pod(result), is_recreated(result)) == (
        static,
        daemon,
        recreated,
    )
