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


TWINS = {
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
}
"""A manifest, a valid update of it, and an invalid one."""

WIDGET_FIELDS = {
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
]
"""The spec of a custom resource, and whether it is valid."""


def widget(spec):
    return m.manifest("example.com/v1", "Widget", "web", m.NAMESPACE, spec=spec)
