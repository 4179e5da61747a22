"""Generate upgrades of a small application, with the edits and the manual changes that decide a server-side apply."""

import copy
import random
from dataclasses import dataclass, field

from tests.support import manifests as m


@dataclass
class GeneratedRelease:
    """Two revisions, and the kubectl commands that someone runs between them. An edit changes `head` in place."""

    name: str
    tool: str
    base: list[dict]
    head: list[dict]
    is_healthy: bool
    edits: list[str] = field(default_factory=list)
    commands: list[list[str]] = field(default_factory=list)

    @property
    def workload(self):
        return self.head[0]

    @property
    def pod(self):
        return self.workload["spec"]["template"]["spec"]

    @property
    def container(self):
        return self.pod["containers"][0]

    def of_kind(self, kind):
        return next(obj for obj in self.head if obj["kind"] == kind)

    def run(self, verb, *arguments, kind=None):
        self.commands.append([*verb.split(), f"{kind or self.workload['kind']}/{self.name}", *arguments])


def _application(name, kind):
    spec = m.pod_spec(
        10, imagePullSecrets=[{"name": "registry"}], hostAliases=[{"ip": "10.1.1.1", "hostnames": ["db"]}]
    )
    spec["containers"][0] |= {
        "env": [{"name": "LOG_LEVEL", "value": "info"}],
        "ports": [{"name": "http", "containerPort": 80}],
        "livenessProbe": {"httpGet": {"path": "/live", "port": 80}},
    }
    workload = (m.deployment if kind == "Deployment" else m.stateful_set)(name, 1, spec)
    workload["metadata"]["labels"] = {"tier": "web"}
    service = {"clusterIP": "None", "selector": {"app": name}, "ports": [{"name": "http", "port": 80}]}
    return [
        workload,
        m.manifest("v1", "Service", name, m.NAMESPACE, spec=service),
        m.manifest("v1", "ConfigMap", name, m.NAMESPACE, data={"mode": "a"}),
        m.pdb(name, maxUnavailable=1),
    ]


def _add_worker(release, variables):
    spec = m.pod_spec(10)
    spec["containers"][0]["env"] = [{"name": name, "value": "1"} for name in variables]
    release.head.append(m.deployment(f"{release.name}-worker", 1, spec))


_FLAWS = {
    "repeated variable": lambda r: r.container["env"].insert(1, {"name": "LOG_LEVEL", "value": "debug"}),
    "repeated port": lambda r: r.container["ports"].append({"name": "web", "containerPort": 80, "protocol": "TCP"}),
    "repeated pull secret": lambda r: r.pod["imagePullSecrets"].append({"name": "registry"}),
    "repeated host alias": lambda r: r.pod["hostAliases"].append({"ip": "10.1.1.1", "hostnames": ["cache"]}),
    "repeated variable in a new workload": lambda r: _add_worker(r, ["A", "A"]),
    "unknown field in a probe": lambda r: r.container["livenessProbe"].update(enabled=True),
    "empty unknown field": lambda r: r.container["livenessProbe"].update(enabled=None),
    "fsGroup on a container": lambda r: r.container.update(securityContext={"fsGroup": 1000}),
    "unknown field in a ConfigMap": lambda r: r.of_kind("ConfigMap").update(type="Opaque"),
    "unknown field in a Service": lambda r: r.of_kind("Service")["spec"]["ports"][0].update(containerPort=80),
}
"""What Helm's client-side apply accepts."""
_DRIFTS = {
    "scale": (lambda r: r.run("scale", "--replicas=2"), lambda r: r.workload["spec"].update(replicas=2)),
    "scale and omit": (lambda r: r.run("scale", "--replicas=3"), lambda r: r.workload["spec"].pop("replicas")),
    "set image": (lambda r: r.run("set image", "main=app:fix"), lambda r: r.container.update(image="app:fix")),
    "set env": (lambda r: r.run("set env", "LOG_LEVEL=warn"), lambda r: r.container["env"][0].update(value="warn")),
    "set resources": (
        lambda r: r.run("set resources", "--requests=cpu=20m"),
        lambda r: r.container["resources"]["requests"].update(cpu="20m"),
    ),
    "label": (
        lambda r: r.run("label", "--overwrite", "tier=api"),
        lambda r: r.workload["metadata"]["labels"].update(tier="api"),
    ),
    "patch the PDB": (
        lambda r: r.run("patch", "-p", '{"spec":{"maxUnavailable":2}}', kind="pdb"),
        lambda r: r.of_kind("PodDisruptionBudget")["spec"].update(maxUnavailable=2),
    ),
    "set selector": (
        lambda r: r.run("set selector", "app=other", kind="service"),
        lambda r: r.of_kind("Service")["spec"].update(selector={"app": "other"}),
    ),
}
"""A manual change that conflicts with the manifests, and the edit of the manifests that resolves the conflict."""
_HARMLESS = {
    "new image": lambda r: r.container.update(image="example.com/app:2"),
    "new variable": lambda r: r.container["env"].append({"name": "log_level", "value": "debug"}),
    "same port for UDP": lambda r: r.container["ports"].append(
        {"name": "quic", "containerPort": 80, "protocol": "UDP"}
    ),
    "repeated toleration": lambda r: r.pod.update(tolerations=[{"key": "spot", "operator": "Exists"}] * 2),
    "same variable in a sidecar": lambda r: r.pod["containers"].append(
        {"name": "proxy", "image": "proxy:1", "env": [{"name": "LOG_LEVEL", "value": "info"}]}
    ),
    "fsGroup on the pod": lambda r: r.pod.update(securityContext={"fsGroup": 1000}),
    "new setting": lambda r: r.of_kind("ConfigMap")["data"].update(enabled="true"),
    "restart": lambda r: r.run("rollout restart"),
    "set another variable": lambda r: r.run("set env", "TRACE=1"),
    "annotate": lambda r: r.run("annotate", "owner=shop"),
}
_FAULTS = _FLAWS | {name: drift for name, (drift, _) in _DRIFTS.items()}


def generate(seed):
    """Return a release, which is healthy if the seed is even."""
    rng = random.Random(seed)
    name = f"app-{seed}"
    base = _application(name, rng.choice(["Deployment", "StatefulSet"]))
    release = GeneratedRelease(name, rng.choice(["helm", "kubectl"]), base, copy.deepcopy(base), seed % 2 == 0)
    for edit in rng.sample(sorted(_HARMLESS), 2):
        release.edits.append(edit)
        _HARMLESS[edit](release)
    if release.is_healthy and rng.random() < 0.3:
        release.tool = "client-side helm"
    if seed % 50 == 49:
        release.tool = "client-side helm"
        release.edits.append("new variable between repeated ones")
        release.container["env"] += [{"name": "MODE", "value": "a"}, {"name": "LOG_LEVEL", "value": "debug"}]
    elif not release.is_healthy or release.tool == "client-side helm":
        fault = sorted(_FAULTS)[seed // 2 % len(_FAULTS)]
        release.edits.append(fault)
        _FAULTS[fault](release)
    elif rng.random() < 0.6:
        drift = rng.choice(sorted(_DRIFTS))
        release.edits.append(f"{drift}, resolved")
        for step in _DRIFTS[drift]:
            step(release)
    return release
