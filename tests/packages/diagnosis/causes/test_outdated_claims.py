"""The PVCs of a failed install are deleted if the template is corrected, and only if they lead to no data."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import annotated, patched

pytestmark = pytest.mark.usefixtures("in_tmp_path")
DEFAULT_CLASS = annotated(m.storage_class(), {"storageclass.kubernetes.io/is-default-class": "true"})
MISTAKE = {"storageClassName": "turbo-ssd"}


def stateful_set(**claim_fields):
    spec = m.deployment("db", 2, m.pod_spec(100))["spec"]
    claim = {"metadata": {"name": "data"}, "spec": claim_spec(**claim_fields)}
    fields = {"replicas": 2, "selector": spec["selector"], "template": spec["template"], "serviceName": "db"}
    return m.manifest("apps/v1", "StatefulSet", "db", m.NAMESPACE, spec=fields | {"volumeClaimTemplates": [claim]})


def claim_spec(**fields):
    return {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}} | fields


def first_fix(template_fields, claim_fields):
    claims = [
        patched(
            m.manifest(
                "v1", "PersistentVolumeClaim", f"data-db-{ordinal}", m.NAMESPACE, spec=claim_spec(**claim_fields)
            ),
            metadata={"uid": f"uid-{ordinal}", "creationTimestamp": "2024-01-01T00:00:00Z"},
        )
        for ordinal in range(2)
    ]
    cluster = [m.node("a1"), DEFAULT_CLASS, *claims]
    command = "simulate --allow-caveat kind-absent"  # the cluster has no CSINode
    fixes = cli.ask_json(command, cluster, [stateful_set(**template_fields)]).report["fixes"]
    return fixes[0] if fixes else {"changes": []}


def deleted_claims(fix):
    changes = (change for change in fix["changes"] if "kubectl delete pvc" in " ".join(change["commands"]))
    return [change["object"]["name"] for change in changes]


@pytest.mark.parametrize("template_fields", [{}, {"storageClassName": DEFAULT_CLASS["metadata"]["name"]}])
def test_unbound_claims_of_all_replicas_are_deleted(template_fields):
    fix = first_fix(template_fields, MISTAKE)
    assert (deleted_claims(fix), fix["proof"]) == (["data-db-0", "data-db-1"], "passes")


@pytest.mark.parametrize(
    "claim_fields",
    [
        {"volumeName": "restored"},
        {"selector": {"matchLabels": {"disk": "db"}}},
        {"dataSource": {"kind": "PersistentVolumeClaim", "name": "backup"}},
    ],
)
def test_claim_that_may_lead_to_data_is_not_simply_deleted(claim_fields):
    assert deleted_claims(first_fix({}, MISTAKE | claim_fields)) != ["data-db-0", "data-db-1"]
