"""Generate pairs of an admission policy and a manifest.

Half of the conditions test a random field of the object that the API server built, so they do not depend on which
defaults kschedctl knows.
"""

import copy
import json
import random

from tests.support import manifests as m

API = "admissionregistration.k8s.io/v1"
KINDS = (
    "Pod", "Pod", "Deployment", "Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "Job", "CronJob", "Service",
    "ConfigMap", "PersistentVolumeClaim", "PodDisruptionBudget",
)  # fmt: skip
_CAPABILITIES = {"drop": ["ALL"], "add": []}
_NODE_NAME = {"fieldRef": {"fieldPath": "spec.nodeName"}}
_CONTAINER_FIELDS = {
    "image": ["nginx", "nginx:latest", "example.com:5000/app", "example.com/app:1.2", f"app@sha256:{'a' * 64}"],
    "resources": [{}, {"limits": {"cpu": 1, "memory": "1024Mi"}}, {"requests": {"cpu": "0.25", "memory": "1e8"}}],
    "securityContext": [{}, {"privileged": True}, {"runAsNonRoot": False, "capabilities": _CAPABILITIES}],
    "env": [[], [{"name": "A", "value": ""}], [{"name": "B", "valueFrom": _NODE_NAME}]],
    "ports": [[{"containerPort": 80}], [{"containerPort": 53, "hostPort": 53, "protocol": "UDP"}]],
    "readinessProbe": [{"httpGet": {"port": 80}}, {"tcpSocket": {"port": 80}, "periodSeconds": 0}],
    "imagePullPolicy": ["Always", ""],
    "tty": [False],
    "args": [["--url=https://example.com:8443/a", ""], None],
}  # fmt: skip
_POD_FIELDS = {
    "hostNetwork": [True, False],
    "hostPID": [True, False],
    "securityContext": [{"fsGroup": 1000}, {"runAsUser": 0, "seccompProfile": {"type": "RuntimeDefault"}}, None],
    "serviceAccountName": ["default"],
    "automountServiceAccountToken": [False, True],
    "priorityClassName": ["high", ""],
    "nodeSelector": [{}, {"pool": "general"}],
    "tolerations": [[{"operator": "Exists"}], [{"key": "a", "value": "b", "effect": "NoSchedule"}]],
    "initContainers": [[{"name": "init", "image": "busybox"}], []],
    "volumes": [
        [{"name": "a", "hostPath": {"path": "/var"}}, {"name": "b"}],
        [{"name": "a", "configMap": {"name": "c"}}, {"name": "b", "emptyDir": {"sizeLimit": "1024Mi"}}],
        [{"name": "a", "secret": {"secretName": "c", "optional": False}}],
    ],
}
_POD_CONDITIONS = (
    "POD.containers.all(c, c.image.startsWith('example.com/'))",
    "POD.containers.all(c, c.image.matches('^[^:]+(:[0-9]+/[^:]+)?:[0-9.]+$'))",
    "POD.containers.exists(c, c.image.split(':').size() > 1 && c.image.find('[0-9]+') != '')",
    "POD.containers.all(c, has(c.resources.limits) && 'memory' in c.resources.limits)",
    "POD.containers.all(c, quantity(c.resources.requests.cpu).isLessThan(quantity('300m')))",
    "POD.containers.map(c, quantity(c.resources.?requests.?memory.orValue('0')).asInteger()).sum() < 200000000",
    "POD.containers.all(c, !c.?securityContext.?privileged.orValue(false))",
    "POD.containers.all(c, !c.securityContext.privileged)",
    "POD.containers.all(i, c, i > 0 || c.imagePullPolicy == 'Always')",
    "(POD.containers + POD.?initContainers.orValue([])).exists_one(c, c.name.upperAscii() == 'MAIN')",
    "POD.containers.all(c, sets.contains(c.?securityContext.?capabilities.?drop.orValue([]), ['ALL']))",
    "POD.containers.all(c, c.?args.orValue([]).all(a, a == '' || url(a.substring(6)).getScheme() == 'https'))",
    "POD.containers.all(c, !has(c.ports) || c.ports.all(p, !has(p.hostPort)))",
    "POD.containers.all(c, !has(c.volumeMounts))",
    "!has(POD.volumes) || POD.volumes.all(v, !has(v.hostPath))",
    "!has(POD.hostNetwork) && !has(POD.hostPID)",
    "!has(POD.securityContext.fsGroup)",
    "POD.?priority.orValue(0) < 500",
    "POD.tolerations.all(t, has(t.key))",
)
_CONDITIONS = (
    "has(object.metadata.labels) && 'team' in object.metadata.labels",
    "object.metadata.labels['team'] in ['a', 'c']",
    "object.metadata.?annotations[?'address'].optMap(a, isIP(a) && cidr('10.0.0.0/8').containsIP(a)).orValue(true)",
    "object.metadata.?labels.orValue({}).all(k, v, k != 'team' || v.size() == 1)",
    "object.metadata.name.startsWith('web')",
    "object.spec.replicas <= 2",
    "request.operation == 'CREATE' && oldObject == null",
    "oldObject == null || object.metadata.?labels.?team == oldObject.metadata.?labels.?team",
    "request.namespace.endsWith('1') || request.kind.kind == 'Pod'",
    "request.resource.resource == 'pods' && !has(request.subResource)",
    "namespaceObject.metadata.labels['tier'] == 'prod'",
    "namespaceObject.metadata.name == object.metadata.namespace",
    "params == null || object.metadata.?labels.?team.orValue('') in params.data.teams.split(',')",
)
_UNKNOWABLE = ("request.userInfo.username.startsWith('system:')", "authorizer.path('/x').check('get').allowed()")
_SELECTORS = (
    {"matchLabels": {"team": "a"}},
    {"matchExpressions": [{"key": "team", "operator": "DoesNotExist"}]},
    {"matchExpressions": [{"key": "team", "operator": "NotIn", "values": ["b"]}]},
)


def _some(rng, choices):
    return {key: copy.deepcopy(rng.choice(values)) for key, values in choices.items() if rng.random() < 0.35}


def generate_manifest(rng, kind, namespace):
    spec = m.pod_spec(100) | _some(rng, _POD_FIELDS)
    spec["containers"][0] |= _some(rng, _CONTAINER_FIELDS)
    if kind in ("Job", "CronJob"):
        job = {"template": {"spec": spec | {"restartPolicy": "Never"}}} | _some(rng, {"parallelism": [2]})
        spec = job if kind == "Job" else {"schedule": "0 * * * *", "jobTemplate": {"spec": job}}
        manifest = m.manifest("batch/v1", kind, "web", spec=spec)
    elif kind in ("Deployment", "StatefulSet", "ReplicaSet", "DaemonSet"):
        manifest = m.workload(kind, "web", spec, **_some(rng, {} if kind == "DaemonSet" else {"replicas": [2, 3]}))
    else:
        service = {"ports": [{"port": 80}]} | _some(rng, {"type": ["NodePort", "LoadBalancer"]})
        manifest = {
            "Pod": m.pod("web", spec),
            "Service": m.manifest("v1", kind, "web", spec=service),
            "ConfigMap": m.manifest("v1", kind, "web", data={"a": "1", "b": ""}),
            "PersistentVolumeClaim": m.manifest("v1", kind, "web", spec=m.CLAIM_SPEC),
            "PodDisruptionBudget": m.pdb("web", maxUnavailable=rng.choice([0, 1, "50%"])),
        }[kind]
    extra = {
        "labels": [{"team": "a"}, {"team": "b"}, {}],
        "annotations": [{"address": "10.1.2.3"}, {"address": "::1"}],
    }
    return manifest | {"metadata": {"name": "web", "namespace": namespace} | _some(rng, extra)}


def generate_objects(seed):
    """Return a case without its policy: the namespace's objects, a manifest, and perhaps an earlier one."""
    rng = random.Random(seed)
    name = f"case-{seed}"
    namespace = m.manifest("v1", "Namespace", name)
    namespace["metadata"]["labels"] = _some(rng, {"tier": ["prod", "dev"], "team": ["a", "b"]})
    limits = {"limits": [{"type": "Container", "default": {"cpu": "2", "memory": "2Gi"}}]}
    cluster = [namespace, *([m.manifest("v1", "LimitRange", "limits", name, spec=limits)] * (rng.random() < 0.2))]
    cluster.append(m.manifest("v1", "ConfigMap", "kube-root-ca.crt", name))  # marks the list as complete
    kind = rng.choice(KINDS)
    is_update = kind in ("Deployment", "DaemonSet") and rng.random() < 0.4
    previous = generate_manifest(rng, kind, name) if is_update else None
    parameters = m.manifest("v1", "ConfigMap", "teams", name, data={"teams": rng.choice(["a,b", "b,"])})
    parameters["metadata"]["labels"] = {"params": "yes"}
    manifest = generate_manifest(rng, kind, name)
    case = {"seed": seed, "cluster": cluster, "manifest": manifest, "previous": previous}
    return case | {"parameters": [] if kind == "ConfigMap" else [parameters]}  # the policy would judge it too


def _probe(rng, value, path):
    """Return a condition on a random field."""
    while isinstance(value, dict | list) and value and rng.random() < 0.93:
        if isinstance(value, list):
            index = rng.randrange(len(value))
            value = value[index]
            path = f"{path}[{index}]"
            continue
        if rng.random() < 0.15:
            absent = rng.choice([*_POD_FIELDS, *_CONTAINER_FIELDS, "value", "limits", "add", "labels"])
            return f"has({path}.{absent})"
        # Most fields are below these keys.
        key = rng.choices(sorted(value), [8 if k in ("spec", "template", "containers") else 1 for k in sorted(value)])[
            0
        ]
        value = value[key]
        path = f"{path}.{key}" if key.isidentifier() else f"{path}['{key}']"
    if isinstance(value, dict | list):
        return f"size({path}) {rng.choice(['==', '>'])} {len(value) if isinstance(value, list) else 0}"
    return f"{path} {rng.choice(['==', '==', '!='])} {json.dumps(value)}"


def generate_policy(case, stored_objects):
    """Return a policy and its binding for one of the objects that the server built for a case."""
    rng = random.Random(f"policy {case['seed']}")
    name = f"case-{case['seed']}"
    target = rng.choice(stored_objects)
    kind = target["kind"]
    body = "data" if target["kind"] == "ConfigMap" else "spec"
    pod = {"Pod": "object.spec", "CronJob": "object.spec.jobTemplate.spec.template.spec"}.get(kind)
    pod = pod or ("object.spec.template.spec" if "template" in target[body] else None)
    has_parameters = rng.random() < 0.2 and kind != "ConfigMap"

    def condition(pod_path, *, is_early=False):
        if (draw := rng.random()) < 0.03:
            return rng.choice(_UNKNOWABLE)
        if draw < 0.5:
            return _probe(rng, target[body], f"object.{body}")
        if pod and draw < 0.8:
            return rng.choice(_POD_CONDITIONS).replace("POD", pod_path)
        return rng.choice(_CONDITIONS if has_parameters and not is_early else _CONDITIONS[:-1])

    def expression():
        first, second = (condition(rng.choice([pod, "variables.pod"])) for _ in range(2))
        return rng.choice([first, first, f"!({first})", f"({first}) || ({second})", f"({first}) && variables.other"])

    messages = {"message": ["not allowed"], "messageExpression": ["'bad ' + object.kind", "string(object.nothing)"]}
    rule = {
        "apiGroups": [rng.choice([target["apiVersion"].rpartition("/")[0], "*"])],
        "apiVersions": [rng.choice(["v1"] * 6 + ["*"] * 6 + ["v2"])],
        "operations": rng.choice([["CREATE", "UPDATE"]] * 4 + [["CREATE"], ["UPDATE"], ["*"]]),
        "resources": [rng.choice([f"{kind.lower()}s"] * 12 + [f"{kind.lower()}s/*", f"{kind.lower()}s/status"])],
        "scope": rng.choice(["*"] * 12 + ["Namespaced", "Namespaced", "Cluster"]),
    }
    optional = {"objectSelector": _SELECTORS, "namespaceSelector": _SELECTORS, "matchPolicy": ["Exact"]}
    constraints = {"resourceRules": [rule]} | (_some(rng, optional) if rng.random() < 0.4 else {})
    spec = {
        "matchConstraints": constraints,
        "failurePolicy": rng.choice(["Fail", "Fail", "Ignore"]),
        "variables": [{"name": "pod", "expression": pod or "object"}, {"name": "other", "expression": condition(pod)}],
        "validations": [{"expression": expression()} | _some(rng, messages) for _ in range(rng.choice([1, 1, 2]))],
    }
    if rng.random() < 0.25:
        spec["matchConditions"] = [{"name": "only", "expression": condition(pod, is_early=True)}]
    match = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}}}
    if rng.random() < 0.1:
        match["excludeResourceRules"] = [rule | {"resourceNames": [rng.choice(["web", "other"])]}]
    actions = rng.choice([["Deny"]] * 10 + [["Deny", "Audit"], ["Warn"]])
    binding = {"policyName": name, "validationActions": actions, "matchResources": match}
    if has_parameters:
        spec["paramKind"] = {"apiVersion": "v1", "kind": "ConfigMap"}
        reference = rng.choice(
            [{"name": "teams"}, {"name": "absent"}, {"selector": {"matchLabels": {"params": "yes"}}}]
        )
        binding["paramRef"] = reference | {"parameterNotFoundAction": rng.choice(["Allow", "Deny"])}
    return [
        m.manifest(API, "ValidatingAdmissionPolicy", name, spec=spec),
        m.manifest(API, "ValidatingAdmissionPolicyBinding", name, spec=binding),
    ]
