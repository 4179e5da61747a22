"""A healthy cluster with the usual add-ons, on which an ordinary release must pass a gate.

Write it to a file with `python -m tests.support.reference_cluster > cluster.json`.
"""

import json
from itertools import cycle

from tests.support import manifests as m

NODES = [f"{zone}{index}" for index in (1, 2) for zone in "abc"]
CREATED = "2026-03-02T08:00:00Z"
EARLIER = "2026-03-02T07:20:00Z"
MESH = {"istio-injection": "enabled"}
NAMESPACES = {
    **{name: {} for name in ("default", "kube-system", "cert-manager", "istio-system", "kyverno", "argocd")},
    "gatekeeper-system": {},
    "monitoring": {},
    "apps": MESH,
    "shop": MESH | {"pod-security.kubernetes.io/enforce": "baseline"},
}
PROXY = {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"cpu": "2", "memory": "1Gi"}}
SIDECARS = [
    {"name": "istio-validation", "image": "example.com/proxy:1", "resources": PROXY},
    {"name": "istio-proxy", "image": "example.com/proxy:1", "resources": PROXY, "restartPolicy": "Always"},
]
READY = [{"type": "Ready", "status": "True"}]
DEPLOYMENTS = {
    "kube-system": {"coredns": 2, "ebs-csi-controller": 2, "karpenter": 2, "metrics-server": 1},
    "cert-manager": {"cert-manager": 1, "cert-manager-cainjector": 1, "cert-manager-webhook": 1},
    "istio-system": {"istiod": 2, "istio-ingressgateway": 2},
    "kyverno": {"kyverno-admission-controller": 3, "kyverno-background-controller": 1},
    "gatekeeper-system": {"gatekeeper-controller-manager": 3, "gatekeeper-audit": 1},
    "monitoring": {"prometheus-operator": 1, "grafana": 1},
    "argocd": {"argocd-server": 1, "argocd-repo-server": 2, "argocd-redis": 1},
    "apps": {"portal": 2},
    "shop": {"web": 3, "api": 2},
}
CUSTOM_KINDS = {
    "cert-manager.io": ("Certificate", "Issuer"),
    "networking.istio.io": ("VirtualService",),
    "monitoring.coreos.com": ("Alertmanager", "ServiceMonitor"),
    "argoproj.io": ("Application",),
    "karpenter.sh": ("NodePool", "NodeClaim"),
}


def live(obj, owner=None, **labels):
    metadata = obj["metadata"]
    metadata |= {"uid": f"{obj['kind']}-{metadata['name']}".lower(), "creationTimestamp": CREATED}
    metadata["labels"] = metadata.get("labels", {}) | labels
    if owner:
        reference = {key: owner[key] for key in ("apiVersion", "kind")} | {"controller": True}
        metadata["ownerReferences"] = [reference | {key: owner["metadata"][key] for key in ("name", "uid")}]
    return obj


def pod_of(owner, name, node, phase="Running"):
    namespace = owner["metadata"]["namespace"]
    template = owner["spec"]["template"]
    spec = template["spec"] | {"nodeName": node}
    if MESH.items() <= NAMESPACES[namespace].items():
        spec["initContainers"] = SIDECARS
    status = {"phase": phase, "startTime": CREATED, "conditions": READY if phase == "Running" else []}
    return live(m.pod(name, spec, namespace) | {"status": status}, owner, **template["metadata"]["labels"])


def replica_status(count):
    return dict.fromkeys(("replicas", "readyReplicas", "availableReplicas", "updatedReplicas"), count)


def deployment(namespace, name, count, nodes):
    available = {"type": "Available", "status": "True", "reason": "MinimumReplicasAvailable"}
    progressing = {"type": "Progressing", "status": "True", "reason": "NewReplicaSetAvailable"}
    owner = live(m.deployment(name, count, m.pod_spec(100), namespace=namespace))
    yield owner | {"status": replica_status(count) | {"conditions": [available, progressing]}}
    for revision, replicas in (("5d8f7c9b4", 0), ("7b6c5d4f8", count)):
        spec = m.pod_spec(100, image="example.com/app:1" if replicas else "example.com/app:0")
        replica_set = m.workload("ReplicaSet", name, spec, namespace, replicas=replicas)
        replica_set["metadata"]["name"] = f"{name}-{revision}"
        labels = {"app": name, "pod-template-hash": revision}
        replica_set["spec"]["selector"]["matchLabels"] = replica_set["spec"]["template"]["metadata"]["labels"] = labels
        yield live(replica_set, owner, **labels) | {"status": replica_status(replicas)}
        yield from (pod_of(replica_set, f"{name}-{revision}-{index}", next(nodes)) for index in range(replicas))
    yield m.manifest("v1", "Service", name, namespace, spec={"selector": {"app": name}, "ports": [{"port": 443}]})
    if count > 1:
        yield pdb(namespace, name, count)


def pdb(namespace, app, count, owner=None):
    status = {"expectedPods": count, "currentHealthy": count, "desiredHealthy": count - 1, "disruptionsAllowed": 1}
    spec = {"selector": m.selector(app), "maxUnavailable": 1}
    return live(m.manifest("policy/v1", "PodDisruptionBudget", app, namespace, spec=spec, status=status), owner)


def stateful_set(namespace, name, count, nodes, owner=None):
    workload = live(m.stateful_set(name, count, m.pod_spec(250), namespace=namespace), owner)
    yield workload | {"status": replica_status(count)}
    yield from (pod_of(workload, f"{name}-{ordinal}", next(nodes)) for ordinal in range(count))


def daemon_set(name):
    spec = m.pod_spec(50, tolerations=[{"operator": "Exists"}], priorityClassName="system-node-critical")
    workload = live(m.workload("DaemonSet", name, spec, "kube-system"))
    counts = ("desiredNumberScheduled", "currentNumberScheduled", "numberReady", "numberAvailable")
    yield workload | {"status": dict.fromkeys(counts, len(NODES))}
    yield from (pod_of(workload, f"{name}-{node}", node) for node in NODES)


def nodes_and_storage():
    for name in NODES:
        node = m.node(name, f"eu-west-1{name[0]}")
        resources = {"cpu": "7910m", "memory": "31Gi", "ephemeral-storage": "90Gi", "pods": "58"}
        node["status"] |= {"capacity": resources, "allocatable": resources}
        node["status"]["nodeInfo"] = {"kubeletVersion": "v1.34.3-eks-1a2b3c4"}
        labels = {
            "kubernetes.io/os": "linux",
            "kubernetes.io/arch": "amd64",
            "node.kubernetes.io/instance-type": "m6i.2xlarge",
            "karpenter.sh/nodepool": "default",
            "karpenter.sh/capacity-type": "on-demand",
            "karpenter.sh/registered": "true",
            "karpenter.sh/initialized": "true",
        }
        yield live(node, **labels)
        driver = {"name": "ebs.csi.aws.com", "nodeID": name, "topologyKeys": [m.ZONE], "allocatable": {"count": 26}}
        yield m.manifest("storage.k8s.io/v1", "CSINode", name, spec={"drivers": [driver]})
    yield m.manifest("storage.k8s.io/v1", "CSIDriver", "ebs.csi.aws.com", spec={"attachRequired": True})
    default = {"name": "gp3", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    yield m.storage_class() | {"metadata": default, "provisioner": "ebs.csi.aws.com"}
    template = {
        "nodeClassRef": {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"},
        "requirements": [{"key": "karpenter.sh/capacity-type", "operator": "In", "values": ["on-demand"]}],
    }
    spec = {"template": {"spec": template}, "limits": {"cpu": "200"}}
    yield m.manifest("karpenter.sh/v1", "NodePool", "default", spec=spec, status={"conditions": READY})
    yield m.manifest("karpenter.k8s.aws/v1", "EC2NodeClass", "default", spec={}, status={"conditions": READY})


def webhook(kind, name, service, group, resources, **fields):
    """Return a Validating or Mutating configuration with one webhook. `service` is `namespace/name`."""
    rule = {"apiGroups": [group], "apiVersions": ["*"], "operations": ["CREATE", "UPDATE"], "resources": resources}
    entry = {
        "name": name,
        "rules": [rule],
        "clientConfig": {"service": dict(zip(("namespace", "name"), service.split("/"), strict=True))},
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "failurePolicy": "Fail",
    }
    return m.manifest(
        "admissionregistration.k8s.io/v1", f"{kind}WebhookConfiguration", name, webhooks=[entry | fields]
    )


def webhooks():
    not_system = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["kube-system", "kyverno"]}
    for kind in ("Mutating", "Validating"):
        yield webhook(kind, "webhook.cert-manager.io", "cert-manager/cert-manager-webhook", "cert-manager.io", ["*/*"])
        operator = "monitoring/prometheus-operator"
        yield webhook(kind, "rules.monitoring.coreos.com", operator, "monitoring.coreos.com", ["prometheusrules"])
        yield webhook(
            kind,
            f"{'mutate' if kind == 'Mutating' else 'validate'}.kyverno.svc-fail",
            "kyverno/kyverno-admission-controller",
            "",
            ["pods", "pods/ephemeralcontainers"],
            namespaceSelector={"matchExpressions": [not_system]},
        )
    injected = {"matchLabels": MESH}
    yield webhook(
        "Mutating", "sidecar-injector.istio.io", "istio-system/istiod", "", ["pods"], namespaceSelector=injected
    )
    yield webhook("Validating", "validation.istio.io", "istio-system/istiod", "networking.istio.io", ["*"])
    yield webhook(
        "Validating",
        "validation.gatekeeper.sh",
        "gatekeeper-system/gatekeeper-controller-manager",
        "*",
        ["*", "pods/exec", "pods/eviction", "pods/binding", "deployments/scale"],
        failurePolicy="Ignore",
    )


def policy(name, resources, *expressions, **fields):
    """Return a ValidatingAdmissionPolicy and a binding that denies."""
    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE", "UPDATE"], "resources": resources}
    validations = [{"expression": expression} for expression in expressions]
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": validations, **fields}
    binding = {"policyName": name, "validationActions": ["Deny"]}
    return [
        m.manifest("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy", name, spec=spec),
        m.manifest("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicyBinding", name, spec=binding),
    ]


def policies():
    """Yield policies of the kinds that platforms, add-ons and cluster administrators install."""
    is_admin = "'platform:admins' in request.userInfo.groups"
    yield from policy(
        "protect-namespaces", ["*"], f"request.?namespace.orValue('') != 'platform-system' || {is_admin}"
    )
    managed = "has(object.metadata.labels) && 'platform.example.com/managed' in object.metadata.labels"
    may_edit = "authorizer.group('platform.example.com').resource('addons').check('edit').allowed()"
    yield from policy("protect-add-ons", ["*"], may_edit, matchConditions=[{"name": "managed", "expression": managed}])
    is_agent = [{"name": "agent", "expression": "request.userInfo.username == 'system:serviceaccount:gpu:agent'"}]
    own_node = "object.spec.nodeName == request.userInfo.extra['authentication.kubernetes.io/node-name'][0]"
    yield from policy("own-node", ["resourceslices", "pods"], own_node, matchConditions=is_agent)
    yield from policy("no-external-ips", ["services"], "!has(object.spec.externalIPs)")
    yield from policy("replica-limit", ["deployments", "statefulsets"], "object.spec.replicas <= 100")
    same_owner = "oldObject == null || oldObject.metadata.?labels.?owner == object.metadata.?labels.?owner"
    yield from policy("keep-owner", ["deployments", "statefulsets"], same_owner)
    containers = [
        {"name": "containers", "expression": "object.spec.containers + object.spec.?initContainers.orValue([])"}
    ]
    yield from policy(
        "pod-rules",
        ["pods"],
        "variables.containers.all(c, !c.image.startsWith('untrusted.example/'))",
        "variables.containers.all(c, !('SYS_MODULE' in c.?securityContext.?capabilities.?add.orValue([])))",
        "variables.containers.all(c, quantity(c.resources.?requests.?cpu.orValue('0')).isLessThan(quantity('32')))",
        "!has(object.spec.volumes) || object.spec.volumes.all(v, !has(v.gitRepo))",
        variables=containers,
    )
    audited, binding = policy("team-label", ["deployments"], "'team' in object.metadata.labels")
    yield from (audited, binding | {"spec": binding["spec"] | {"validationActions": ["Warn", "Audit"]}})


def stale_events():
    """Yield the failures that preceded the current, healthy state."""
    for index, (api_version, kind, name, reason, message) in enumerate(
        [
            ("apps/v1", "ReplicaSet", "web-7b6c5d4f8", "FailedCreate", "Error creating: failed calling webhook"),
            ("apps/v1", "ReplicaSet", "api-5d8f7c9b4", "FailedCreate", "Error creating: exceeded quota: team"),
            ("v1", "Pod", "web-7b6c5d4f8-0", "FailedScheduling", "0/4 nodes are available: 4 Insufficient cpu."),
            ("v1", "Pod", "web-5d8f7c9b4-9", "FailedScheduling", "Failed to schedule pod, incompatible with nodepool"),
            ("v1", "Pod", "api-7b6c5d4f8-1", "FailedAttachVolume", "Multi-Attach error for volume"),
        ]
    ):
        target = {"apiVersion": api_version, "kind": kind, "namespace": "shop", "name": name}
        fields = {"involvedObject": target | {"uid": f"{kind}-{name}".lower()}, "reason": reason, "message": message}
        time = EARLIER if index % 2 else "2026-03-02T08:00:05Z"
        yield m.manifest("v1", "Event", f"{name}.{index}", "shop", **fields, type="Warning", lastTimestamp=time)


def definitions():
    for group, kinds in CUSTOM_KINDS.items():
        for kind in kinds:
            scale = {"scale": {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}}
            version = {
                "name": "v1",
                "served": True,
                "storage": True,
                "subresources": scale if kind == "Alertmanager" else {},
            }
            names = {"kind": kind, "plural": f"{kind.lower()}s"}
            spec = {"group": group, "names": names, "scope": "Namespaced", "versions": [version]}
            yield m.manifest(
                "apiextensions.k8s.io/v1", "CustomResourceDefinition", f"{names['plural']}.{group}", spec=spec
            )


def reference_cluster():
    """Return the objects, as `kubectl get` would list them."""
    nodes = cycle(NODES)
    objects = [*nodes_and_storage(), *webhooks(), *policies(), *stale_events(), *definitions()]
    for name, labels in NAMESPACES.items():
        objects.append(live(m.manifest("v1", "Namespace", name), **labels, **{"kubernetes.io/metadata.name": name}))
    objects += [
        m.priority_class(f"system-{name}-critical", 2 * 10**9 + add) for name, add in (("cluster", 0), ("node", 1000))
    ]
    for namespace, counts in DEPLOYMENTS.items():
        for name, count in counts.items():
            objects += deployment(namespace, name, count, nodes)
    for name in ("aws-node", "kube-proxy", "ebs-csi-node", "istio-cni-node"):
        objects += daemon_set(name)
    objects += stateful_set("argocd", "argocd-application-controller", 1, nodes)
    for kind in ("Prometheus", "Alertmanager"):
        resource = live(m.manifest("monitoring.coreos.com/v1", kind, "main", "monitoring"))
        name = f"{kind.lower()}-main"
        objects += [*stateful_set("monitoring", name, 2, nodes, resource), pdb("monitoring", name, 2, resource)]
    job = live(
        m.workload("Job", "migrate", m.pod_spec(100, restartPolicy="Never"), "argocd") | {"apiVersion": "batch/v1"}
    )
    complete = {"succeeded": 1, "conditions": [{"type": "Complete", "status": "True"}]}
    return [*objects, job | {"status": complete}, pod_of(job, "migrate-x7k2p", "a1", "Succeeded")]


if __name__ == "__main__":
    print(json.dumps(m.as_list(reference_cluster())))
