"""A ReplicaSet deletes the pod that has been ready for the shortest time, in an export and in its snapshot."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched
from tests.support.input_files import write_list
from tests.support.moving_clusters import NODES, deployment, spec

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def timed(pod, started, ready):
    """Return a pod that started, and last became ready, some minutes ago."""
    return patched(
        pod, status={"startTime": s.ago(started), "conditions": [s.condition("Ready", "True", "", age=ready)]}
    )


@pytest.mark.parametrize("is_snapshot", [False, True])
@pytest.mark.parametrize(
    ("older_ages", "younger_age", "expected"),
    [((600, 10), 100, "no"), ((600, 599), 100, "yes"), ((3, 1), 2, "no")],
    ids=["ready again", "ready since its start", "ready after two minutes"],
)
def test_scale_down_frees_the_node_of_the_pod_that_became_ready_last(is_snapshot, older_ages, younger_age, expected):
    *owners, older, younger = deployment("engine", ["a1", "b1"], 3000)
    pods = [timed(older, *older_ages), timed(younger, younger_age, younger_age)]
    cluster = write_list("export.json", [*NODES, m.pdb("none", minAvailable=1), *owners, *pods])
    if is_snapshot:
        cli.run("snapshot", "convert", cluster, "-o", cluster := "snapshot.json")
    release = write_list("web.json", [m.deployment("web", 1, spec(3000, nodeSelector={m.HOSTNAME: "b1"}))])

    arguments = ("-f", release, "--scale", "shop/deploy/engine=1", "-c", cluster, "--no-fixes", "-o", "json")

    assert cli.run("simulate", *arguments).report["verdict"] == expected
