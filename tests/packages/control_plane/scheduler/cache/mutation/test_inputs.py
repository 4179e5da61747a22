"""Autoscalers and platform objects in manifests, dumps and snapshots."""

from pathlib import Path

import pytest
import yaml

from tests.support.cli import NoAnswerError
from tests.support.mutated_workloads import (
    BIN_PACKING,
    WEB,
    aks_scheduler,
    container,
    counts,
    hpa,
    manifest,
    messages,
    namespace,
    nodes,
    openshift_scheduler,
    running,
    scaled_object,
    vpa,
)
from tests.support.own_formats import caveats

MALFORMED = {
    "minReplicas": hpa("two", 5),
    "maxReplicas": hpa(6, 5),
    "scaleTargetRef.name": hpa(1, 5, {"kind": "Deployment"}),
    "maxReplicaCount": scaled_object(minReplicaCount=101),
    "paused-replicas": scaled_object({"paused-replicas": "some"}),
    "updateMode": vpa(mode="Sometimes"),
    "maxAllowed.cpu": vpa(maxAllowed={"cpu": "1 core"}),
    "maxAllowed.memory": vpa(maxAllowed={"memory": "-1"}),
    "controlledValues": vpa(controlledValues="requestsOnly"),
    "mode": manifest(
        "autoscaling.k8s.io/v1",
        "VerticalPodAutoscaler",
        targetRef=WEB,
        resourcePolicy={"containerPolicies": [{"containerName": "c", "mode": "off"}]},
    ),
    "idleReplicaCount": scaled_object(idleReplicaCount=-1),
    "profile": openshift_scheduler(profile="Fast"),
    "rawConfig": manifest("aks.azure.com/v1alpha1", "SchedulerConfiguration", rawConfig="a: ["),
}


@pytest.mark.parametrize(("field", "data"), MALFORMED.items(), ids=MALFORMED)
def test_malformed_object_is_a_cluster_caveat_but_a_manifest_error(ask, field, data):
    code, report = ask("simulate -c c.json", c=[*nodes(), *running(), data])
    assert (code, caveats(report)) == (0, ["object-malformed"])
    assert field in messages(report, "object-malformed")[0]
    Path("m.yaml").write_text(yaml.safe_dump(data))
    with pytest.raises(NoAnswerError, match=rf"m\.yaml(:|, line )\d+.*{field}"):
        ask("simulate -c c.json -f m.yaml")


AFFINITY = {
    "nodeSelectorTerms": [
        {"matchExpressions": [{"key": "topology.kubernetes.io/zone", "operator": "In", "values": ["zone-c"]}]}
    ]
}
PROFILE = {
    "schedulerName": "web-packer",
    "pluginConfig": [
        {
            "name": "NodeAffinity",
            "args": {"addedAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": AFFINITY}},
        }
    ],
}
CLUSTERS = {
    "Istio": (
        [
            namespace(labels={"istio-injection": "enabled"}),
            *running(containers=[container(), container("istio-proxy")]),
        ],
        4,
    ),
    "VPA": ([*running(), vpa("9", maxAllowed={"cpu": "3"})], 3),
    "KEDA": ([*running(), scaled_object({"paused-replicas": "7"}, triggers=[{"password": "hunter2"}])], 5),
    "GKE": (running(schedulerName=BIN_PACKING), 10),
    "OpenShift": (
        [*running(), openshift_scheduler(defaultNodeSelector="topology.kubernetes.io/zone=zone-c")],
        4,
    ),
    "AKS": (
        [
            *running(schedulerName="web-packer"),
            aks_scheduler(PROFILE, clientConnection={"kubeconfig": "hunter2"}),
        ],
        4,
    ),
}


@pytest.mark.parametrize(("objects", "fit"), CLUSTERS.values(), ids=CLUSTERS)
def test_snapshots_keep_the_result_but_no_secrets(ask, objects, fit):
    expected = ["vpa-update-pending" for obj in objects if obj["kind"] == "VerticalPodAutoscaler"]
    ask("snapshot convert c.json -o s.json", c=[*nodes(), *objects, hpa(2, 20)])
    ask("snapshot convert c.json --redact names -o r.json")
    for file in ("c.json", "s.json", "r.json"):
        _, report = ask(f"simulate --replicas max -c {file}")
        assert (counts(report)[0], caveats(report)) == (fit, expected)
    assert "hunter2" not in Path("s.json").read_text()
    assert not [name for name in ("web", "zone-c") if name in Path("r.json").read_text()]
