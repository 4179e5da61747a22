"""A case for each check that casts doubt and has none in `tests/support/check_cases`."""

import gzip
import json

from kschedctl import __version__
from tests.gallery.clusters import A1, B1, BACKGROUND, ROOT, WithoutBudget, ask, autoscaled, fixture, scheduler_config
from tests.support import chains, dumps
from tests.support import karpenter as k
from tests.support import kueue as q
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.autoscaled_nodes import cluster_autoscaler, karpenter
from tests.support.cases import Case, annotated, job, labeled, patched, web
from tests.support.check_cases.common import HELM, LIVE, MOUNT, NODES, OPERATOR, SETTINGS, SHOP, WEB, core, hook
from tests.support.check_clusters import app, hpa, running
from tests.support.edit_cases import CHART_WITH_SETTINGS, OUTDATED_SIZES, WEB_WITH_PROXY, EditCase
from tests.support.own_formats import catalogue, scenario
from tests.support.recommendations import scan, vpa

QUEUES = [q.flavor(), q.cluster_queue(), q.local_queue()]
INVALID = m.deployment("root", "two", s.SPEC)
IMAGE_PATCH = WEB | {"spec": {"template": {"spec": {"containers": [{"name": "main", "image": "example.com/app:2"}]}}}}
PROMETHEUS = m.manifest("monitoring.coreos.com/v1", "Prometheus", "metrics", m.NAMESPACE, spec={"hostNetwork": True})
PLUGIN = """
from kschedctl.plugin_api import ExtensionPoint, NodePlugin, PluginSpec

class MaintenanceWindow(NodePlugin):
    spec = PluginSpec(name="MaintenanceWindow", points=frozenset({ExtensionPoint.FILTER}))

    def filter_node(self, pod, node):
        return None
"""


def reading(document, command="gate", release=(WEB,), **files):
    """Return a case whose cluster file is one document."""
    return Case(command, [document], release, **files)


def snapshot(**header):
    envelope = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ClusterSnapshot"}
    return envelope | header | {"items": [A1, B1, *BACKGROUND]}


def forbidden(resource, effect):
    return snapshot(missing=[{"resource": resource, "reason": "Forbidden", "weakens": effect}])


def partial_dump():
    files = {f"dump/{name}": json.dumps(data) for name, data in dumps.CLUSTER_INFO.items() if "public" not in name}
    return ask("gate -c dump", [WEB], **files)


def configured(options="", **fields):
    return ask(f"gate --scheduler-config scheduler.json {options}", [WEB], scheduler=scheduler_config(**fields))


def gang(command, name):
    return Case(command, fixture("gang/cluster.yaml"), fixture(f"gang/{name}.yaml"))


def cpu_hpa(maximum, load=None):
    def metrics(side, percent):
        return [
            {"type": "Resource", "resource": {"name": "cpu", side: m.metric_amount(side, averageUtilization=percent)}}
        ]

    status = {"currentMetrics": metrics("current", load)} if load else {}
    return patched(hpa(1, maximum), spec={"metrics": metrics("target", 60)}, status=status)


def planned_node_with_volume():
    driver = {"name": m.CSI_DRIVER, "nodeID": "a1", "allocatable": {"count": 2}}
    limit = m.manifest("storage.k8s.io/v1", "CSINode", "a1", spec={"drivers": [driver]})
    release = [m.stateful_set("db", 8, m.pod_spec(1000), zonal=True)]
    return ask("plan --catalogue types.json", release, [limit, m.storage_class()], types=catalogue("b1", "m6i.xlarge"))


def injected_sidecar():
    refused = s.deployment("web", failure="failed quota: team: must specify requests.cpu for: istio-proxy")
    defaults = core("LimitRange", "defaults", spec={"limits": [{"type": "Container", "defaultRequest": {"cpu": "1"}}]})
    return ask("simulate", [defaults], [*refused, m.quota({"requests.cpu": "9"})])


def recorded_as_unschedulable():
    deployment, replica_set = s.deployment("web")
    pod = s.unschedulable("web-abc-x7k2p", replica_set)
    event = s.event(pod, "FailedScheduling", "0/2 nodes are available: 2 Insufficient cpu.", 1, "default-scheduler")
    return ask("simulate", cluster=[deployment, replica_set, pod, event])


def failed_scale_up():
    objects = chains.pending("web", m.pod_spec(3000))
    message = "pod didn't trigger scale-up: 1 in backoff after failed scale-up"
    event = s.event(objects[-1], "NotTriggerScaleUp", message, 0, "cluster-autoscaler", "Normal")
    cluster = [*objects, event, *app("root", "a1", "b1", cpu=3000)]
    return ask("gate --autoscale", [job(cpu=2000)], cluster, autoscaled(cluster_autoscaler, 2))


def argo_rollout(*steps):
    rollout = WEB | {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"}
    rollout = patched(rollout, spec={"strategy": {"canary": {"steps": list(steps)}}})
    _, replica_set, pod = app("web", "a1", cpu=400)
    return ask("gate", [rollout], [q.owned(replica_set, rollout), pod])


def failed_helm_revision():
    def chart(*objects):
        labels = {"app.kubernetes.io/managed-by": "Helm", "app.kubernetes.io/instance": "shop"}
        return [annotated(labeled(obj, labels), HELM) for obj in objects]

    kept, old, new = chart(WEB, *(m.deployment(name, 2, m.pod_spec(2500)) for name in ("legacy-cache", "root")))
    cluster = [*running(kept, "a1"), *running(old, "a1", "b1")]
    return ask("gate --base base.json", [kept, new], cluster, base=chart(WEB, hook(job(cpu=9000))))


def tainted_node_pool():
    *_, pool = nodes = autoscaled(karpenter, 2)
    return ask("gate", [patched(pool, spec={"template": {"spec": {"taints": [m.POOL_TAINT]}}})], nodes=nodes)


def scheduled_budget():
    *nodes, pool = autoscaled(karpenter, 2)
    budget = {"nodes": "0", "schedule": "0 9 * * *", "duration": "8h"}
    return ask("drain general --replace", nodes=[*nodes, patched(pool, spec={"disruption": {"budgets": [budget]}})])


def zonal_upgrade():
    database = running(m.stateful_set("db", 1, s.SPEC, zonal=True), "a1", zones={"a1": "eu-west-1a"})
    nodes = [labeled(node, {"eks.amazonaws.com/nodegroup": "general"}) for node in (A1, B1)]
    return ask("drain general --replace", cluster=[*database, m.storage_class()], nodes=nodes)


def endless_preemption():
    recorded = json.loads(
        gzip.decompress((ROOT / "tests/packages/control_plane/kueue/endless-preemption.json.gz").read_bytes())
    )
    objects = recorded.get("scenario", recorded)["objects"]
    jobs = [obj for obj in objects if obj["kind"] == "Job"]
    return ask("simulate --orders 1", jobs, [obj for obj in objects if obj not in jobs], [s.node("a1", cpu=64000)])


def template_without_digest():
    release = web(2, 3000)
    deployment, *others = running(release, "a1", "b1")
    return ask("gate", [release], [patched(deployment, spec={"template": {"kschedctlDigest": "unknown"}}), *others])


_INPUTS = {
    "annotations-dropped": reading(
        snapshot(takenBy=f"kschedctl {__version__}"),
        "gate --plugin window.py:MaintenanceWindow",
        **{"window.py": PLUGIN},
    ),
    "cluster-field-unknown": ask("gate", [WEB], [m.node("c1") | {"spec": {"taint": [m.POOL_TAINT]}}]),
    "collection-error": ask("gate", [WEB], [{"apiVersion": "v1", "kind": "Status", "code": 403}]),
    "directories-left-out": ask("gate -f deploy", **{"deploy/api": WEB, "deploy/jobs/migration": job()}),
    "kind-missing": reading(forbidden("resourcequotas", "quotas are not checked")),
    "kind-not-stored": reading(snapshot(takenBy="kschedctl 0.1.0")),
    "list-truncated": reading(m.as_list([A1, B1, *BACKGROUND]) | {"metadata": {"continue": "eyJ2IjoxfQ"}}),
    "namespace-only": partial_dump(),
    "no-pods": Case("gate", [A1, B1], [WEB]),
    "not-judged": reading(forbidden("persistentvolumeclaims", "volumes are not checked"), release=[web(**MOUNT)]),
    "object-malformed": ask("gate", [WEB], [patched(vpa("web", "1"), spec={"targetRef": "web"})]),
    "other-version": reading(snapshot(kubernetesVersion="v1.34.3"), "gate --kubernetes-version 1.36"),
    "pods-on-unknown-nodes": ask("gate", [WEB], app("root", "c1"), [m.node("a1")]),
    "unknown-version": reading(snapshot(kubernetesVersion="v1.29.8")),
    "version-assumed": ask("gate", [WEB], nodes=[patched(A1, status={"nodeInfo": {"kubeletVersion": "v1.29.8"}})]),
    "version-not-read": ask("gate", [WEB, k.pool() | {"apiVersion": "karpenter.sh/v1beta1"}]),
    "workload-pods-missing": ask("check", cluster=[q.owned(m.stateful_set("db", 2, s.SPEC), OPERATOR)]),
}
_ROOT = {"initContainers": [{"name": "chown", "image": "busybox", "securityContext": {"runAsUser": 0}}]}
ROOT_BROKER = {
    "apiVersion": "rabbitmq.com/v1beta1",
    "kind": "RabbitmqCluster",
    "metadata": {"name": "mail"},
    "spec": {"persistence": {"storage": "0"}, "override": {"statefulSet": {"spec": {"template": {"spec": _ROOT}}}}},
}
_RELEASES = {
    "base-not-deployed": ask("gate --base base.json", [web(1, 9000), SETTINGS], LIVE, base=web(1, 9000)),
    "base-outdated": ask(
        "gate --base base.json",
        [web(5, 1000), m.deployment("api", 1, m.pod_spec(1000))],
        running(m.deployment("api", 4, m.pod_spec(1000)), "a1", "a1", "b1", "b1"),
        base=[m.deployment("api", 1, m.pod_spec(1000))],
    ),
    "base-unreadable": ask("gate --base base.json", [WEB], base="replicas: ["),
    "custom-edit": ask("gate", [ROOT_BROKER]),
    "custom-fields-ignored": ask("gate", [PROMETHEUS]),
    "custom-rollout": argo_rollout({"experiment": {"templates": []}}),
    "document-invalid": ask(
        "gate --base base.json", [web(2), INVALID], running(annotated(WEB, HELM), "a1"), base=[WEB, INVALID]
    ),
    "helm-history-unknown": failed_helm_revision(),
    "larger-replacements": ask(
        "gate --max-utilization cpu=70%",
        [m.stateful_set("db", 2, m.pod_spec(3000), updateStrategy={"type": "OnDelete"})],
        running(m.stateful_set("db", 2, m.pod_spec(500), updateStrategy={"type": "OnDelete"}), "a1", "b1"),
    ),
    "manifests-unused": ask(
        "gate scenario.json", [WEB], scenario=scenario({"schedulable": "all"}, manifests=["jobs.json"]), jobs=job()
    ),
    "growth-covers-little": ask("capacity", cluster=[*app("db", "a1", cpu=3000), *app("proxy", "a1", "b1", cpu=10)]),
    "headroom-unusable": ask(
        "gate scenario.json",
        [web(2, 1900)],
        nodes=[A1, s.node("b1", tainted=True)],
        scenario=scenario({"schedulable": "manifests", "headroom": {"cpu": "30%"}}),
    ),
    "namespace-pruned": ask("gate --base base.json", [WEB], LIVE, base=[SHOP, WEB]),
    "node-name-set": ask("explain", [m.pod("solo", m.pod_spec(500, nodeName="a1"))]),
    "not-fully-checked": WithoutBudget(
        "gate", [A1, s.node("b1", cpu=1500), *BACKGROUND], [web(3, 1000), m.deployment("root", 2, m.pod_spec(600))]
    ),
    "operator-owned": ask(
        "simulate --delete shop/pod/db-1", cluster=[q.owned(s.pod("db-1", on="", spec=m.pod_spec(9000)), OPERATOR)]
    ),
    "order-dependent": ask(
        "gate", [web(1, 3500), m.deployment("root", 1, m.pod_spec(1000))], nodes=[A1, s.node("b1", cpu=1500)]
    ),
    "partial-growth": ask(
        "gate scenario.json",
        [web(2, 10), m.deployment("tenant", 1, m.pod_spec(3800))],
        nodes=[A1],
        scenario=scenario({"growth": "30%"}),
    ),
    "patch-drops-fields": ask("simulate --patch patch.json", cluster=LIVE, patch=IMAGE_PATCH),
    "replicas-not-applied": ask("simulate --scale shop/rs/web-5d4f=0", cluster=LIVE),
    "rollout-may-be-stuck": template_without_digest(),
    "unknown-fields": ask("simulate", [web(nodeSelectors={"pool": "general"})]),
    "unscheduled-not-counted": ask(
        "gate scenario.json", [web(1, 9000)], scenario=scenario({"drainable": "a1", "schedulable": False})
    ),
}
_SCHEDULERS = {
    "extenders-not-called": configured(extenders=[{"urlPrefix": "http://gpu-share.invalid", "filterVerb": "filter"}]),
    "feature-not-simulated": ask("gate --kubernetes-version 1.38 --feature-gates DRAPreemption=true", [WEB]),
    "gate-not-seen": ask(
        "gate --kubernetes-version 1.36", [WEB], app("root", "a1", pod={"schedulingGroup": {"podGroupName": "root"}})
    ),
    "group-field-dropped": gang("simulate", "job"),
    "plugins-ignored": configured(
        "--ignore-unknown-plugins", profiles=[{"plugins": {"filter": {"enabled": [{"name": "MaintenanceWindow"}]}}}]
    ),
    "pod-groups-dropped": gang("simulate --feature-gates GenericWorkload=false", "fits"),
    "pod-groups-not-evaluated": gang("simulate --effects immediate", "fits"),
    "queue-differs": ask("explain", cluster=[*QUEUES, *q.waiting_job("train-ranker", 1)]),
    "queue-endless-preemption": endless_preemption(),
    "queue-feature-ignored": ask(
        "gate", [q.job("train-ranker")], [q.flavor(topologyName="racks"), q.cluster_queue(), q.local_queue()]
    ),
    "resize-preempts": Case(
        "explain --kubernetes-version 1.38", fixture("upgrade-1.38/cluster.yaml"), [m.pod("solo", s.SPEC, "default")]
    ),
    "unknown-scheduler": ask("check", cluster=app("web", "a1", "b1", pod={"schedulerName": "volcano"})),
}
_RECORDS = {
    "recorded-injection": injected_sidecar(),
    "recorded-scale-up-failure": failed_scale_up(),
    "recorded-scheduling-failure": recorded_as_unschedulable(),
    "workload-waiting": ask("explain", cluster=[s.job("task", suspend=True)]),
}
_SCALING = {
    "autoscaler-disrupts-nodes": tainted_node_pool(),
    "autoscaler-not-modeled": Case(
        "simulate --autoscale",
        [*k.WITHOUT_POOLS, k.zonal_node_class("a"), k.zonal_pool("b")],
        [k.zonal_node_class(), k.web(6, "2")],
    ),
    "hpa-at-maximum": ask("simulate --right-size vpa", cluster=[*LIVE, cpu_hpa(3, load=60), vpa("web", "200m")]),
    "hpa-load-unknown": ask("gate", [web(1, 250)], [*LIVE, cpu_hpa(10)]),
    "hpa-maximum-reached": ask("simulate --right-size vpa", cluster=[*LIVE, cpu_hpa(2, load=60), vpa("web", "100m")]),
    "edit-side-effect": EditCase("gate chart -n shop", [*NODES, *LIVE], **CHART_WITH_SETTINGS),
    "resize-outdated": ask("simulate --changes sizes.json", cluster=LIVE, sizes=OUTDATED_SIZES),
    "resize-unnamed": EditCase("gate", [*NODES, *LIVE], [WEB_WITH_PROXY]),
    "right-size-placement": ask(
        "plan --shrink --survive none --right-size vpa",
        cluster=[*LIVE, m.pdb("web", maxUnavailable=0), vpa("web", "300m")],
    ),
    "right-size-skipped": ask("simulate --right-size krr.json", cluster=LIVE, krr={"scans": [scan("root", 0.2)]}),
    "right-size-stale": ask(
        "simulate --right-size krr.json",
        cluster=LIVE,
        krr={"scans": [scan("web", 0.2, allocations={"requests": {"cpu": 0.3, "memory": 2.0**27}, "limits": {}})]},
    ),
    "upgrade-assumed": ask("drain a1 b1 --replace --orders 1", cluster=app("web", "a1", "b1")),
    "upgrade-restricted": scheduled_budget(),
    "upgrade-zones-assumed": zonal_upgrade(),
    "replicas-do-not-fit": ask("explain", [m.deployment("web", 8, m.pod_spec(1500))]),
    "volume-limits-unknown": planned_node_with_volume(),
    "vpa-update-pending": ask(
        "gate",
        [job()],
        [
            *app("web", "a1", "b1"),
            patched(vpa("web", "3", lowerBound={"cpu": "2"}), spec={"updatePolicy": {"updateMode": "Recreate"}}),
        ],
    ),
}
CASES = _INPUTS | _RELEASES | _SCHEDULERS | _RECORDS | _SCALING
