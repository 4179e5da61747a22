"""Autoscalers that are forbidden or malformed do not make a live cluster unusable."""

import pytest

from kschedctl import Cluster, SimulationQuestion, simulate
from kschedctl.objects.kinds import KINDS
from kschedctl.simulation.modes import ReplicaMode
from kschedctl.whatif.changes.changes import Autoscale
from tests.support.live.server import Reply, take
from tests.support.mutated_workloads import hpa, nodes, running, scaled_object
from tests.support.whatif import CONFIGURATION, objects

HPAS = "/apis/autoscaling/v2/horizontalpodautoscalers"


@pytest.mark.parametrize("namespace", ["", "default"])
def test_forbidden_hpas_are_a_caveat_only_when_scaling_to_max_replicas(admin, server, namespace):
    for kind in (kind for kind in KINDS if kind.is_add_on or kind.group == "autoscaling"):
        server.always(f"/apis/{kind.api_versions[0]}/{kind.plural}", Reply(403, {}))
    server.always(HPAS.replace("v2/", "v2/namespaces/default/"), Reply(200, {"metadata": {}, "items": []}))
    header = take(admin, namespace=namespace).header
    assert [entry.resource for entry in header.missing if entry.weakens] == ["horizontalpodautoscalers.autoscaling"]
    cluster = Cluster(objects(nodes(), running(), scaled_object(maxReplicaCount=3)), CONFIGURATION, headers=(header,))
    for mode, codes in [(ReplicaMode.CURRENT, []), (ReplicaMode.MAX, ["replicas-not-applied"])]:
        report = simulate(cluster, SimulationQuestion(changes=[Autoscale(mode)]))
        assert [caveat.code for caveat in report.cluster.caveats if caveat.may_change_answer] == codes


def test_malformed_hpa_is_skipped_with_a_note(admin, server):
    server.always(HPAS, Reply(200, {"metadata": {}, "items": [hpa(1, 2), hpa("x", 2, name="bad")]}))
    snapshot = take(admin)
    assert [obj.name for obj in snapshot.objects if obj.kind == "HorizontalPodAutoscaler"] == ["web"]
    assert [note.code for note in snapshot.header.notes] == ["object-malformed"]
