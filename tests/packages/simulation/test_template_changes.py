"""Any change to a pod template starts a rollout, and server-side defaults do not."""

import json
import re
from copy import deepcopy
from pathlib import Path

import pytest

from tests.support.own_formats import caveats
from tests.support.whatif import node, owned_replica_set, replica, workload

pytestmark = pytest.mark.usefixtures("without_fixes")


def web(annotations=None, spec=None, **container):
    data = workload("Deployment", "web", 1, cpu="2", pod={"volumes": [{"name": "v", "configMap": {"name": "c"}}]})
    template = data["spec"]["template"]
    template["metadata"]["annotations"] = {"checksum/config": "1"} | (annotations or {})
    template["spec"] |= spec or {}
    template["spec"]["containers"][0] |= {
        "env": [{"name": "A", "value": "1"}],
        "readinessProbe": {"httpGet": {"port": 80}, "initialDelaySeconds": 0},
        "volumeMounts": [{"name": "v", "mountPath": "/v", "readOnly": False}],
    } | container
    return data


STORED = web(
    {"kubectl.kubernetes.io/restartedAt": "2026-01-01T00:00:00Z"},
    {
        "dnsPolicy": "ClusterFirst",
        "restartPolicy": "Always",
        "schedulerName": "default-scheduler",
        "securityContext": {},
        "volumes": [{"name": "v", "configMap": {"name": "c", "defaultMode": 420}}],
    },
    imagePullPolicy="Always",
    terminationMessagePolicy="File",
    readinessProbe={"httpGet": {"port": 80, "path": "/", "scheme": "HTTP"}, "periodSeconds": 10},
    volumeMounts=[{"name": "v", "mountPath": "/v"}],
)


def cluster(cpu):
    running = replica("web-abc-1", "n1", cpu="2", labels={"app": "web"})
    return [node("n1", cpu=cpu), STORED, owned_replica_set("web-abc", deepcopy(STORED)), running]


@pytest.mark.parametrize("source", ["c.json", "snapshot.json"])
@pytest.mark.parametrize(
    ("manifest", "code"),
    [
        pytest.param(web(), 0, id="unchanged"),
        pytest.param(web(resources={"requests": {"cpu": "2000m"}}), 0, id="same quantity"),
        pytest.param(web(spec={"nodeSelector": {}, "tolerations": []}), 0, id="empty fields"),
        pytest.param(web(spec={"nodeSelector": {"role": ""}}), 1, id="empty label value"),
        pytest.param(web(env=[{"name": "A", "value": "2"}]), 1, id="env"),
        pytest.param(web(env=[]), 1, id="env removed"),
        pytest.param(web(args=["-v"]), 1, id="args"),
        pytest.param(web(imagePullPolicy="Never"), 1, id="pull policy"),
        pytest.param(web({"kubectl.kubernetes.io/restartedAt": "2026-01-01T00:00:00Z"}), 0, id="same restart"),
        pytest.param(web({"kubectl.kubernetes.io/restartedAt": "2026-02-01T00:00:00Z"}), 1, id="new restart"),
        pytest.param(web({"checksum/config": "2"}), 1, id="annotation"),
        pytest.param(web(spec={"volumes": [{"name": "v", "configMap": {"name": "d"}}]}), 1, id="ConfigMap"),
        pytest.param(web(spec={"securityContext": {"runAsUser": 0}}), 1, id="zero that matters"),
        pytest.param(web(image="app:2"), 1, id="image"),
    ],
)
@pytest.mark.rotates("source")
def test_only_a_real_template_change_starts_a_rollout(ask, source, manifest, code):
    ask("snapshot convert c.json -o snapshot.json", c=cluster("2"))
    result, report = ask(f"simulate -c {source} -f m.json", m=manifest)
    assert (result, len(report["rollouts"])) == (code, code)
    assert "rollout-may-be-stuck" not in caveats(report)


def test_patch_of_an_ignored_field_starts_a_rollout(ask):
    template = {"spec": {"serviceAccountName": "other"}}
    patch = {"kind": "Deployment", "metadata": {"name": "web"}, "spec": {"template": template}}
    assert ask("simulate -c c.json --patch p.json", c=cluster("2"), p=patch)[0] == 1


@pytest.mark.parametrize(("cpu", "warned"), [("2", True), ("4", False)])
def test_snapshot_without_digest_warns_only_if_rollout_would_be_stuck(ask, cpu, warned):
    ask("snapshot convert c.json -o snapshot.json", c=cluster(cpu))
    old = json.loads(re.sub(r',\s*"kschedctlDigest":\s*"\w+"', "", Path("snapshot.json").read_text()))
    ask("snapshot convert old.json -o again.json", old=old)
    code, report = ask("simulate -c again.json -f m.json", m=web(args=["-v"]))
    assert (code, "rollout-may-be-stuck" in caveats(report)) == (0, warned)
