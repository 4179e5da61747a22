"""Advice for a PVC that blocks a pod on every node, whichever plugin rejects it first."""

import pytest

from tests.support.builders import decide, node, pod, session
from tests.support.storage import claim, storage_class

CLAIM = [{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}]


@pytest.mark.parametrize(
    ("objects", "plugin", "advice"),
    [
        ([], "VolumeRestrictions", "PersistentVolumeClaim default/c is not in the input"),
        ([claim("c", "fast")], "VolumeBinding", "StorageClass fast is not in the input"),
        (
            [claim("c", "fast"), storage_class("fast", wait=False)],
            "VolumeBinding",
            "StorageClass fast uses Immediate binding",
        ),
        ([claim("c", volume="gone")], "VolumeZone", "PersistentVolume gone is not in the input"),
    ],
    ids=["no claim", "no class", "immediate binding", "no volume"],
)
def test_missing_or_unbound_pvc_gets_specific_advice(objects, plugin, advice):
    decision = decide(session(node("n1"), objects), pod("p", volumes=CLAIM))
    assert decision.pre_filter is not None
    assert decision.pre_filter.plugin == plugin
    assert advice in str(decision.advice())


def test_no_storage_advice_for_an_ordinary_filter_failure():
    assert decide(session(node("n1", cpu="1")), pod("p", cpu="2")).advice() is None


def test_no_storage_advice_if_node_affinity_excludes_all_nodes():
    names = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["other"]}]}]
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": names}}
    decision = decide(session(node("n1")), pod("p", affinity={"nodeAffinity": required}))
    assert decision.advice() is None
