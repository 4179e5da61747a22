"""Manifests of the kinds that come with a workload, each with whether kube-apiserver 1.34 accepts it."""

from tests.support import manifests as m

RBAC = "rbac.authorization.k8s.io"
BACKEND = {"service": {"name": "web", "port": {"number": 80}}}
ACCOUNT = {"kind": "ServiceAccount", "name": "web"}
HTTP = {"name": "http", "port": 80}


def core(kind, name="web", **fields):
    return m.manifest("v1", kind, name, m.NAMESPACE, **fields)


def service(*ports, name="web", **spec):
    return core("Service", name, spec={"ports": list(ports or [HTTP]), **spec})


def ingress(host="shop.example.com", **path):
    paths = [{"path": "/", "pathType": "Prefix", "backend": BACKEND} | path]
    spec = {"rules": [{"host": host, "http": {"paths": paths}}]}
    return m.manifest("networking.k8s.io/v1", "Ingress", "web", m.NAMESPACE, spec=spec)


def role(**rule):
    rules = [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]} | rule]
    return m.manifest(f"{RBAC}/v1", "ClusterRole", "system:web", rules=rules)


def binding(subject=ACCOUNT, kind="RoleBinding", **reference):
    reference = {"apiGroup": RBAC, "kind": "ClusterRole", "name": "view"} | reference
    namespace = m.NAMESPACE if kind == "RoleBinding" else None
    return m.manifest(f"{RBAC}/v1", kind, "system:web", namespace, roleRef=reference, subjects=[subject])


def with_metadata(manifest, **fields):
    return manifest | {"metadata": manifest["metadata"] | fields}


def frozen(kind, **fields):
    return core(kind, immutable=True, **fields)


def with_spec(manifest, **fields):
    return manifest | {"spec": manifest["spec"] | fields}


def network_policy(*, port=None, peer=None, **spec):
    rule = {"ports": [port or {"port": 80}], "from": [{"podSelector": {}} if peer is None else peer]}
    spec = {"podSelector": {}, "ingress": [rule]} | spec
    return m.manifest("networking.k8s.io/v1", "NetworkPolicy", "web", m.NAMESPACE, spec=spec)


def block(cidr, *exceptions):
    return network_policy(peer={"ipBlock": {"cidr": cidr, "except": list(exceptions)}})


def autoscaler(target=None, **spec):
    resource = {"name": "cpu", "target": target or {"type": "Utilization", "averageUtilization": 80}}
    reference = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {
        "scaleTargetRef": reference,
        "maxReplicas": 3,
        "metrics": [{"type": "Resource", "resource": resource}],
    } | spec
    return m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=spec)


def scale_down(**rules):
    return autoscaler(behavior={"scaleDown": rules})


def webhooks(**fields):
    webhook = {
        "name": "check.example.com",
        "clientConfig": {"service": {"name": "web", "namespace": m.NAMESPACE}},
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    kind = "ValidatingWebhookConfiguration"
    return m.manifest("admissionregistration.k8s.io/v1", kind, "web", webhooks=[webhook | fields])


def definition(*versions, name="gadgets.example.org", **spec):
    schema = {"openAPIV3Schema": {"type": "object"}}
    entries = [{"name": each, "served": True, "storage": each == versions[0], "schema": schema} for each in versions]
    names = {"kind": "Gadget", "plural": "gadgets"}
    spec = {"group": "example.org", "scope": "Namespaced", "names": names, "versions": entries} | spec
    return m.manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", name, spec=spec)


def volume(**spec):
    spec = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], **spec}
    return m.manifest("v1", "PersistentVolume", "data", spec=spec)


def local_volume(path, **spec):
    term = {"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": ["a1"]}]}
    return volume(local={"path": path}, nodeAffinity={"required": {"nodeSelectorTerms": [term]}}, **spec)


def ingress_class(controller, **spec):
    return m.manifest("networking.k8s.io/v1", "IngressClass", "web", spec={"controller": controller, **spec})


def flow_schema(precedence=500, **rule):
    requests = [{"verbs": ["get"], "apiGroups": ["*"], "resources": ["pods"], "clusterScope": True} | rule]
    rules = [{"subjects": [{"kind": "Group", "group": {"name": "ops"}}], "resourceRules": requests}]
    spec = {"matchingPrecedence": precedence, "priorityLevelConfiguration": {"name": "workload-high"}, "rules": rules}
    return m.manifest("flowcontrol.apiserver.k8s.io/v1", "FlowSchema", "web", spec=spec)


def priority_level(**queuing):
    spec = {"type": "Limited", "limited": {"limitResponse": {"type": "Queue", "queuing": queuing}}}
    return m.manifest("flowcontrol.apiserver.k8s.io/v1", "PriorityLevelConfiguration", "web", spec=spec)


def lease(seconds):
    return m.manifest("coordination.k8s.io/v1", "Lease", "web", m.NAMESPACE, spec={"leaseDurationSeconds": seconds})


TLS = "kubernetes.io/tls"
ISCSI = {"targetPortal": "10.0.0.1:3260", "iqn": "iqn.2001-04.com.example:a", "lun": 1}
DISK = {"driver": m.CSI_DRIVER, "volumeHandle": "a"}
SECRET_REFERENCE = {"name": "a", "namespace": m.NAMESPACE}
TWINS = {
    "precedence": (flow_schema(2), flow_schema(1)),
    "flow verb": (flow_schema(verbs=["*"]), flow_schema(verbs=["*", "get"])),
    "flow scope": (flow_schema(clusterScope=False, namespaces=["*"]), flow_schema(clusterScope=False)),
    "hand size": (priority_level(handSize=10), priority_level(handSize=11)),
    "Lease": (lease(1), lease(0)),
    "name": (core("ConfigMap", "web.v1"), core("ConfigMap", "web_v1")),
    "label": tuple(with_metadata(ingress(), labels={"chart": text}) for text in ("web-1.0_a", "web-1.0+a")),
    "annotation": tuple(with_metadata(role(), annotations={key: "a b"}) for key in ("a.io/b", "a.io/b/c")),
    "key": (core("ConfigMap", data={"a.conf": ""}), core("ConfigMap", data={"conf/a": ""})),
    "base64": (core("Secret", data={"a": "aHVu\ndGVyMg==\n"}), core("Secret", data={"a": "hunter2"})),
    "number in a Secret": (core("Secret", stringData={"port": "54321"}), core("Secret", stringData={"port": 54321})),
    "Service name": (service(name="a" * 63), service(name="a" * 64)),
    "Service type": (service(type="NodePort"), service(type="Nodeport")),
    "selector": (service(selector={"app": "a-b"}), service(selector={"app": "a b"})),
    "unnamed port": (service({"port": 80}), service(HTTP, {"port": 81})),
    "port name twice": (service(HTTP, {"name": "b", "port": 81}), service(HTTP, HTTP | {"port": 81})),
    "port name": (service(HTTP | {"name": "a-rather-long-port-name"}), service(HTTP | {"name": "http_port"})),
    "port number": (service({"port": 65535}), service({"port": 65536})),
    "protocol": (service(HTTP | {"protocol": "UDP"}), service(HTTP | {"protocol": "tcp"})),
    "target port": (service(HTTP | {"targetPort": 0}), service(HTTP | {"targetPort": "8080"})),
    "host": (ingress("*.example.com"), ingress("https://example.com")),
    "no path type": (ingress(""), ingress(pathType=None)),
    "path type": (ingress(pathType="Exact"), ingress(pathType="prefix")),
    "relative path": (ingress(pathType="ImplementationSpecific", path=""), ingress(path="api")),
    "old backend": (ingress(), ingress(backend={"serviceName": "web", "servicePort": 80})),
    "backend port": (ingress(), ingress(backend={"service": {"name": "web"}})),
    "two backend ports": (
        ingress(),
        ingress(backend={"service": {"name": "web", "port": {"name": "a", "number": 1}}}),
    ),
    "verbs": (role(), role(verbs=[])),
    "groups": (role(apiGroups=None, resources=None, nonResourceURLs=["/metrics"]), role(apiGroups=None)),
    "role group": (binding(apiGroup=""), binding(apiGroup=f"{RBAC}/v1")),
    "subject group": (binding(ACCOUNT | {"apiGroup": ""}), binding(ACCOUNT | {"apiGroup": RBAC})),
    "subject namespace": (binding(), binding(kind="ClusterRoleBinding")),
    "no port": tuple(service(ports=[], selector={"app": "web"}, **spec) for spec in ({"clusterIP": "None"}, {})),
    "port twice": tuple(service(HTTP, {"name": "b", "port": 80, "protocol": each}) for each in ("UDP", "TCP")),
    "node port": tuple(service(HTTP | {"nodePort": 30080}, type=each) for each in ("NodePort", "ClusterIP")),
    "headless balancer": tuple(service(clusterIP="None", type=each) for each in ("ClusterIP", "LoadBalancer")),
    "address": (service(clusterIP=""), service(clusterIP="none")),
    "external name": tuple(service(type="ExternalName", externalName=each) for each in ("a.io.", "https://a.io")),
    "traffic policy": tuple(service(externalTrafficPolicy="Local", type=each) for each in ("NodePort", "ClusterIP")),
    "affinity": (service(sessionAffinity="ClientIP"), service(sessionAffinity="ClientIp")),
    "source range": tuple(
        service(type="LoadBalancer", loadBalancerSourceRanges=[each]) for each in (" 10.0.0.1/32", "10.0.0.1")
    ),
    "balancer class": tuple(service(loadBalancerClass="a.io/b", type=each) for each in ("LoadBalancer", "NodePort")),
    "no rules": (with_spec(ingress(), rules=[], defaultBackend=BACKEND), with_spec(ingress(), rules=[])),
    "no paths": tuple(with_spec(ingress(), rules=[rule]) for rule in ({"host": "a.io"}, {"http": {"paths": []}})),
    "address as host": (ingress("10.0.0.1.nip.io"), ingress("10.0.0.1")),
    "double slash": (ingress(pathType="ImplementationSpecific", path="/a//b"), ingress(path="/a//b")),
    "pattern as path": tuple(ingress(pathType="ImplementationSpecific", path=each) for each in ("/a.*", "^/a.*")),
    "TLS host": tuple(with_spec(ingress(), tls=[{"hosts": [each]}]) for each in ("*.a.io", "a.io:443")),
    "TLS Secret": tuple(with_spec(ingress(), tls=[{"secretName": each}]) for each in ("", "certs/web")),
    "empty class": tuple(with_spec(ingress(), ingressClassName=each) for each in (None, "")),
    "backend name": (ingress(), ingress(backend={"service": BACKEND["service"] | {"name": "web.shop"}})),
    "backend port name": tuple(
        ingress(backend={"service": {"name": "web", "port": {"name": each}}}) for each in ("http", "80")
    ),
    "policy type": tuple(network_policy(policyTypes=[each]) for each in ("Ingress", "ingress")),
    "policy port": (network_policy(port={"port": "http"}), network_policy(port={"port": "80"})),
    "end port": tuple(network_policy(port={"port": 80, "endPort": each}) for each in (80, 79)),
    "empty peer": (network_policy(peer={"namespaceSelector": {}}), network_policy(peer={"namespaceSelector": None})),
    "mixed peer": (block("::/0"), network_policy(peer={"ipBlock": {"cidr": "::/0"}, "podSelector": {}})),
    "block": (block("10.0.0.1/32"), block("10.0.0.1")),
    "exception": (block("10.0.0.0/8", "10.1.0.0/16"), block("10.0.0.0/8", "192.168.0.0/16")),
    "policy selector": tuple(
        network_policy(podSelector={"matchExpressions": [{"key": "a", "operator": each}]}) for each in ("Exists", "In")
    ),
    "key twice": tuple(core("ConfigMap", data={"a": ""}, binaryData={each: ""}) for each in ("b", "a")),
    "binary data": (core("ConfigMap", binaryData={"a": "YQ=="}), core("ConfigMap", binaryData={"a": "a b"})),
    "TLS keys": tuple(core("Secret", type=TLS, stringData={"tls.crt": "", each: ""}) for each in ("tls.key", "key")),
    "pull Secret": tuple(
        core("Secret", type="kubernetes.io/dockerconfigjson", stringData={each: "{}"})
        for each in (".dockerconfigjson", "config.json")
    ),
    "token": (
        with_metadata(
            core("Secret", type="kubernetes.io/service-account-token"),
            annotations={"kubernetes.io/service-account.name": "web"},
        ),
        core("Secret", type="kubernetes.io/service-account-token"),
    ),
    "URLs and resources": (role(), role(nonResourceURLs=["/metrics"])),
    "role name": (binding(), binding(name="")),
    "account name": (binding({"kind": "User", "name": "a:b"}), binding(ACCOUNT | {"name": "a:b"})),
    "metric target": tuple(autoscaler({"type": "Utilization", each: 80}) for each in ("averageUtilization", "value")),
    "metric source": (autoscaler(metrics=[]), autoscaler(metrics=[{"type": "Pods"}])),
    "window": tuple(scale_down(stabilizationWindowSeconds=each) for each in (3600, 3601)),
    "period": tuple(
        scale_down(policies=[{"type": "Pods", "value": 1, "periodSeconds": each}]) for each in (1800, 3600)
    ),
    "autoscaler label": tuple(with_metadata(autoscaler(), labels={"chart": each}) for each in ("a_b", "a+b")),
    "Namespace name": tuple(m.manifest("v1", "Namespace", each) for each in ("team-a", "team.a")),
    "webhook timeout": (webhooks(timeoutSeconds=30), webhooks(timeoutSeconds=60)),
    "side effects": (webhooks(sideEffects="NoneOnDryRun"), webhooks(sideEffects="Unknown")),
    "CRD name": (definition("v1"), definition("v1", name="gadget.example.org")),
    "kind": (ingress(), ingress() | {"kind": "Ingres"}),
    "version": (ingress(), ingress() | {"apiVersion": "networking.k8s.io/v2"}),
}
"""A valid and an invalid manifest."""
UPDATES = {
    "ConfigMap": (
        frozen("ConfigMap", data={"a": "1"}),
        with_metadata(frozen("ConfigMap", data={"a": "1"}), labels={"v": "2"}),
        frozen("ConfigMap", data={"a": "2"}),
    ),
    "Secret": (
        frozen("Secret", stringData={"a": "hunter2"}),
        frozen("Secret", data={"a": "aHVudGVyMg=="}),
        frozen("Secret", stringData={"a": "hunter3"}),
    ),
    "thawed": (frozen("ConfigMap"), frozen("ConfigMap", data={}), core("ConfigMap", immutable=False)),
    "type": (core("Secret"), frozen("Secret", type="Opaque"), core("Secret", type="example.com/token")),
    "role": (binding(), binding(ACCOUNT | {"name": "api"}), binding(name="edit")),
    "headless": (service(), service(type="NodePort"), service(clusterIP="None")),
    "new key": (frozen("ConfigMap", data={"a": ""}),) * 2 + (frozen("ConfigMap", data={"a": "", "b": ""}),),
    "exposed": (service(clusterIP="None"), service(), service(type="NodePort")),
    "controller": (ingress_class("a.io/a"), ingress_class("a.io/a"), ingress_class("a.io/b")),
    "scope": (definition("v1"), definition("v2", "v1"), definition("v1", scope="Cluster")),
}
"""A manifest, a valid update of it, and an invalid one."""

REMOVALS = {
    "key": (frozen("ConfigMap", data={"a": "", "b": ""}),) * 2 + (frozen("ConfigMap", data={"a": ""}),),
    "immutable": (frozen("Secret"), frozen("Secret"), core("Secret")),
    "volume setting": (volume(csi=DISK | {"readOnly": True}),) * 2 + (volume(csi=DISK),),
}
"""The same, but the invalid update only leaves out a field."""
VOLUME_UPDATES = {
    "local": (local_volume("/a"), local_volume("/a", mountOptions=["ro"]), local_volume("/b")),
    "iSCSI": (volume(iscsi=ISCSI), volume(iscsi=ISCSI | {"readOnly": False}), volume(iscsi=ISCSI | {"lun": 2})),
    "Secret": (
        volume(csi=DISK),
        volume(csi=DISK | {"controllerExpandSecretRef": SECRET_REFERENCE}),
        volume(csi=DISK | {"nodeStageSecretRef": SECRET_REFERENCE}),
    ),
}


def rule(expression, **schema):
    return schema | {"x-kubernetes-validations": [{"rule": expression}]}


def record(*required, **properties):
    return {"type": "object", "required": list(required), "properties": properties}


TEXT = {"type": "string", "maxLength": 20}
COUNT = {"type": "integer"}
BY_NAME = {"type": "array", "maxItems": 2, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"]}
WIDGET_FIELDS = {
    "percent": {"type": "integer", "minimum": 0, "maximum": 100, "exclusiveMaximum": True, "multipleOf": 5},
    "interval": {"type": "string", "pattern": r"^([0-9]+(\pL))+$", "minLength": 3},
    "level": {"type": "integer", "enum": [1, 2]},
    "target": record("name", "kind", name=TEXT, kind=TEXT | {"default": "Service"}),
    "source": record(git=TEXT, url=TEXT) | {"oneOf": [{"required": ["git"]}, {"required": ["url"]}]},
    "address": {"type": "string", "anyOf": [{"format": "ipv4"}, {"format": "ipv6"}]},
    "disks": BY_NAME | {"items": record("name", name=TEXT, size=rule("self >= oldSelf", **COUNT))},
    "range": rule("self.min <= self.max", **record(min=COUNT, max=COUNT | {"default": 5})),
    "listener": rule(
        "self.protocol == 'HTTP' ? !has(self.tls__dash__mode) && !has(self.__namespace__) : true",
        **record(protocol=TEXT | {"pattern": "^[A-Z]+$"}, namespace=TEXT, **{"tls-mode": TEXT}),
    ),
    "weight": rule("self < 1.5", type="number"),
    "timeout": rule("self >= duration('1m')", type="string", format="duration"),
    "few": rule("self.transformMap(index, item, item).size() < 3", type="array", maxItems=5, items=COUNT),
    "window": rule(
        "!has(self.end) || self.start < self.end",
        **record(start={"type": "string", "format": "date-time"}, end={"type": "string", "format": "date"}),
    ),
    "storage": rule("self == oldSelf", **record(className=TEXT, mode=TEXT | {"default": "a"})),
    "zones": rule("self == oldSelf", type="array", maxItems=5, items=TEXT, **{"x-kubernetes-list-type": "set"}),
    "extra": {"type": "object", "x-kubernetes-preserve-unknown-fields": True},
    "size": {"type": "integer"},
    "ratio": {"type": "number"},
    "port": {"x-kubernetes-int-or-string": True},
    "modes": {"type": "array", "items": {"type": "string", "enum": ["Fast", "Safe"]}},
    "settings": {"type": "object", "additionalProperties": {"type": "string"}},
}
WIDGET_SCHEMA = {"type": "object", "properties": {"spec": {"type": "object", "properties": WIDGET_FIELDS}}}
WIDGET_CRD = m.manifest(
    "apiextensions.k8s.io/v1",
    "CustomResourceDefinition",
    "widgets.example.com",
    spec={
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": "Widget", "plural": "widgets"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": WIDGET_SCHEMA}}],
    },
)
WIDGET_SPECS = [
    ({"size": 3, "ratio": 1, "port": "http", "modes": ["Safe"], "settings": {"a": "1"}}, True),
    ({"size": None, "port": 80, "unknown": 1}, True),
    ({"size": "3"}, False),
    ({"modes": "Fast"}, False),
    ({"modes": ["fast"]}, False),
    ({"settings": {"a": 1}}, False),
    ({"percent": 0, "interval": "1h5m", "level": 2, "target": {"name": "a", "kind": None}, "size": 2.0}, True),
    ({"source": {"git": "a"}, "address": "::1", "disks": [{"name": "a"}, {"name": "b"}], "extra": {"a": 1}}, True),
    ({"range": {"min": 5}, "listener": {"protocol": "HTTPS", "tls-mode": "a"}, "weight": 1}, True),
    ({"timeout": "10m", "few": [1, 2], "storage": {}, "address": "10.0.0.1"}, True),
    *(({"percent": each}, False) for each in (-5, 100, 3)),
    *(({"interval": each}, False) for each in ("1 hour", "1h")),
    ({"size": 1.5}, False),
    ({"port": 0.5}, False),
    ({"level": 3}, False),
    ({"target": {}}, False),
    *(({"source": each}, False) for each in ({}, {"git": "a", "url": "b"})),
    ({"address": "a.io"}, False),
    *(({"disks": [{"name": name} for name in names]}, False) for names in ("aa", "abc")),
    *(({"range": each}, False) for each in ({"min": 6}, {})),
    *(({"listener": {"protocol": "HTTP", name: "a"}}, False) for name in ("tls-mode", "namespace")),
    ({"weight": 2}, False),
    *(({"timeout": each}, False) for each in ("1s", "soon")),
    ({"window": {"start": "2027-01-01T10:00:00Z", "end": "2027-01-02"}}, True),
    ({"window": {"start": "2027-01-01T10:00:00Z", "end": "2027-01-01"}}, False),
]
"""The spec of a custom resource, and whether it is valid."""
WIDGET_UPDATES = {
    "object": (
        {"storage": {"className": "a"}},
        {"storage": {"className": "a", "mode": "a"}},
        {"storage": {"className": "b"}},
    ),
    "set": ({"zones": ["a", "b"]}, {"zones": ["b", "a"]}, {"zones": ["a", "c"]}),
    "list entry": (
        {"disks": [{"name": "a", "size": 2}]},
        {"disks": [{"name": "b", "size": 1}, {"name": "a", "size": 3}]},
        {"disks": [{"name": "b", "size": 3}, {"name": "a", "size": 1}]},
    ),
}
"""A spec, a valid update of it, and an invalid one."""


def widget(spec):
    return m.manifest("example.com/v1", "Widget", "web", m.NAMESPACE, spec=spec)


def _labeled_node(pool):
    return with_metadata(m.node("b1"), labels={"pool": pool})


def _with_team(manifest):
    """The first manager needs a field of its own, or its entry would vanish."""
    return with_metadata(manifest, annotations={"team": "shop"})


def _pod(image):
    return m.pod("web", m.pod_spec(100, image=image))


_CONFLICTS = {
    "Secret": (
        core("Secret", data={"a": "YQ=="}),
        core("Secret", data={"a": "Yg=="}),
        core("Secret", stringData={"a": "a"}),
    ),
    "ConfigMap": (core("ConfigMap", data={"a": "1"}), *[core("ConfigMap", data={"a": "2"})] * 2),
    "Ingress": (ingress("a.io"), ingress("b.io"), ingress("b.io")),
    "Widget": tuple(
        widget({"disks": [{"name": name, "size": size}]}) for name, size in (("a", 1), ("a", 2), ("b", 1))
    ),
    "Node": tuple(map(_labeled_node, "abb")),
    "Pod": tuple(map(_pod, "abb")),
}
CONFLICTS = {
    name: (_with_team(first), edited, _with_team(harmless)) for name, (first, edited, harmless) in _CONFLICTS.items()
}
"""A manifest, an edit by another manager with which it then conflicts, and a manifest that does not."""
