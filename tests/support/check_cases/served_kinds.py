"""Cases for the check of custom resources without a CRD."""

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, annotated
from tests.support.check_cases.common import BLOCKER, NODES, NOTE, NOTHING, UNKNOWN, WEB

MONITOR = m.manifest("monitoring.coreos.com/v1", "ServiceMonitor", "web", m.NAMESPACE)
SERVED = {"v1": ["Pod"], "apps/v1": ["Deployment"]}


def definition(version="v1", served=True):
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": "monitoring.coreos.com",
        "names": {"kind": "ServiceMonitor"},
        "versions": [{"name": version, "served": served, "storage": True, "schema": schema}],
    }
    name = "servicemonitors.monitoring.coreos.com"
    return m.manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", name, spec=spec)


def role(group):
    rules = [{"apiGroups": [group], "resources": ["*"], "verbs": ["*"]}]
    return m.manifest("rbac.authorization.k8s.io/v1", "ClusterRole", "operator") | {"rules": rules}


def snapshot(served, objects=()):
    header = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ClusterSnapshot", "takenAt": s.ago(0)}
    return header | {"servedKinds": served, "items": [*NODES, *objects]}


def gate(release, served=SERVED, objects=()):
    case = Case("gate --orders 1", (), [WEB, *release])
    case.files["cluster"] = snapshot(served, objects)
    return case


def in_wave(obj, wave):
    return annotated(obj, {"argocd.argoproj.io/sync-wave": str(wave)})


CASES = {}
CASES["crd-missing"] = {
    "no CRD": (BLOCKER, gate([MONITOR])),
    "served": (NOTHING, gate([MONITOR], SERVED | {MONITOR["apiVersion"]: ["ServiceMonitor"]})),
    "other kind": (BLOCKER, gate([MONITOR], SERVED | {MONITOR["apiVersion"]: ["PodMonitor"]})),
    "other version": (BLOCKER, gate([MONITOR], SERVED | {"monitoring.coreos.com/v2": ["ServiceMonitor"]})),
    "group under k8s.io": (BLOCKER, gate([m.manifest("gateway.networking.k8s.io/v1", "HTTPRoute", "a", m.NAMESPACE)])),
    "built in": (NOTHING, gate([m.manifest("networking.k8s.io/v1", "Ingress", "web", m.NAMESPACE)])),
    "its discovery failed": (NOTHING, gate([MONITOR], SERVED | {MONITOR["apiVersion"]: None})),
    "other discovery failed": (BLOCKER, gate([MONITOR], SERVED | {"metrics.k8s.io/v1beta1": None})),
    "no list": (NOTHING, gate([MONITOR], {})),
    "CRD in the release": (NOTHING, gate([MONITOR, definition()])),
    "CRD of another version": (BLOCKER, gate([MONITOR, definition("v2")])),
    "CRD that does not serve it": (BLOCKER, gate([MONITOR, definition(served=False)])),
    "CRD in an earlier wave": (NOTHING, gate([MONITOR, in_wave(definition(), -1)])),
    "CRD in a later wave": (BLOCKER, gate([MONITOR, in_wave(definition(), 1)])),
    "installer in an earlier wave": (UNKNOWN, gate([in_wave(MONITOR, 1), role("apiextensions.k8s.io")])),
    "installer in the same wave": (BLOCKER, gate([MONITOR, role("apiextensions.k8s.io")])),
}
CASES["crds-not-checked"] = {
    "no list": (NOTE, gate([MONITOR], {})),
    "its discovery failed": (NOTE, gate([MONITOR], SERVED | {MONITOR["apiVersion"]: None})),
    "no custom resource": (NOTHING, gate([], {})),
    "CRD in the cluster": (NOTHING, gate([MONITOR], {}, [definition()])),
    "CRD in the release": (NOTHING, gate([MONITOR, definition()], {})),
}
