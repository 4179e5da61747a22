"""Generate a first manifest, up to two edits by someone else, and a second manifest.

An object is described as a flat dictionary of settings, each of which is one field of its manifest.
"""

import copy
import random
from typing import NamedTuple

from kschedctl.objects.patches.strategic_merge import strategic_merge
from tests.support import manifests as m

TOOLS = ("apply", "create", "server-side", "server-side-force", "helm3", "helm4")
EARLIER_TOOLS = {
    "apply": ("server-side",),
    "server-side": ("apply", "create"),
    "server-side-force": ("apply",),
    "helm3": ("apply", "server-side"),
    "helm4": ("apply", "helm3"),
}
"""The tools from which a team may have moved to each."""


class Setting(NamedTuple):
    """A field with its possible values. `app` in a path is the container of that name."""

    path: str
    share: float
    values: list


def _tolerations(*values):
    return [{"key": "dedicated", "operator": "Equal", "value": value, "effect": "NoSchedule"} for value in values]


def _affinity(*zones):
    terms = [{"matchExpressions": [{"key": m.ZONE, "operator": "In", "values": list(zones)}]}]
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}


def _sidecar(cpu):
    return [{"name": "proxy", "image": "proxy:1", "resources": {"requests": {"cpu": cpu}}}]


def _spread(key, action):
    return [{"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": action, "labelSelector": m.selector("web")}]


def _metrics(percent):
    target = {"type": "Utilization", "averageUtilization": percent}
    return [{"type": "Resource", "resource": {"name": "cpu", "target": target}}]


_POD = "spec template spec"
_APP = f"{_POD} containers app"
_REPLICAS = Setting("spec replicas", 0.75, [1, 2, 3, 4])
_TEMPLATE = [
    Setting(f"{_APP} resources requests cpu", 0.7, ["100m", "300m", "500m", "750m"]),
    Setting(f"{_APP} resources requests memory", 0.6, ["128Mi", "256Mi", "512Mi"]),
    Setting(f"{_APP} resources limits cpu", 0.2, ["400m", "800m", "1000m"]),
    Setting(f"{_POD} nodeSelector disk", 0.3, ["ssd", "hdd"]),
    Setting(f"{_POD} nodeSelector tier", 0.2, ["gold", "silver"]),
    Setting(f"{_POD} tolerations", 0.4, [_tolerations("batch"), _tolerations("gpu"), _tolerations("batch", "gpu")]),
    Setting(f"{_POD} affinity", 0.3, [_affinity("a", "b"), _affinity("b", "c"), _affinity("a")]),
    Setting(f"{_POD} priorityClassName", 0.3, ["low", "high"]),
    Setting(f"{_POD} containers", 0.15, [_sidecar("50m"), _sidecar("80m")]),
    Setting(
        f"{_POD} topologySpreadConstraints", 0.2, [_spread(m.ZONE, "DoNotSchedule"), _spread("rack", "ScheduleAnyway")]
    ),
    Setting(f"{_POD} terminationGracePeriodSeconds", 0.1, [10, 45]),
    Setting("spec template metadata labels team", 0.2, ["shop", "search"]),
]
SETTINGS = {
    "Deployment": [
        _REPLICAS,
        *_TEMPLATE,
        Setting("spec strategy type", 0.3, ["RollingUpdate", "Recreate"]),
        Setting("spec strategy rollingUpdate maxSurge", 0.15, [1, "50%"]),
    ],
    "StatefulSet": [_REPLICAS, *_TEMPLATE, Setting("spec updateStrategy type", 0.3, ["RollingUpdate", "OnDelete"])],
    "DaemonSet": _TEMPLATE,
    "PodDisruptionBudget": [
        Setting("spec minAvailable", 0.5, [1, 2, "50%"]),
        Setting("spec maxUnavailable", 0.5, [1, "25%"]),
        Setting("spec unhealthyPodEvictionPolicy", 0.3, ["AlwaysAllow", "IfHealthyBudget"]),
    ],
    "HorizontalPodAutoscaler": [
        Setting("spec minReplicas", 0.6, [2, 4, 8]),
        Setting("spec maxReplicas", 1, [3, 6, 12]),
        Setting("spec metrics", 0.7, [_metrics(50), _metrics(70)]),
    ],
    "ResourceQuota": [
        Setting("spec hard pods", 0.7, ["10", "20"]),
        Setting("spec hard requests.cpu", 0.6, ["4", "8", "16"]),
        Setting("spec hard limits.memory", 0.4, ["8Gi", "32Gi"]),
    ],
}
_KIND_WEIGHTS = (6, 3, 1, 2, 2, 2)


def _bare_manifest(kind, namespace):
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "app", "image": "app:1"}]}}
    workload = {"selector": m.selector("web"), "template": template}
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    api_version, spec = {
        "StatefulSet": ("apps/v1", workload | {"serviceName": "web"}),
        "PodDisruptionBudget": ("policy/v1", {"selector": m.selector("web")}),
        "HorizontalPodAutoscaler": ("autoscaling/v2", {"scaleTargetRef": target}),
        "ResourceQuota": ("v1", {}),
    }.get(kind, ("apps/v1", workload))
    return m.manifest(api_version, kind, "web", namespace, spec=copy.deepcopy(spec))


def patch_of(path, value):
    """Return the strategic merge patch that writes one setting."""
    for name in reversed(path.split()):
        value = [{"name": name, **value}] if name == "app" else {name: value}
    return value


def _manifest(kind, namespace, settings):
    document = _bare_manifest(kind, namespace)
    for path, value in settings.items():
        document = strategic_merge(document, patch_of(path, value))
    return document


def _is_valid(settings):
    """Steer the generator to manifests and edits that are valid alone. Their merge need not be."""
    request, limit = (settings.get(f"{_APP} resources {part} cpu") for part in ("requests", "limits"))
    return not (
        (request and limit and int(request[:-1]) > int(limit[:-1]))
        or {"spec minAvailable", "spec maxUnavailable"} <= settings.keys()
        or settings.get("spec minReplicas", 1) > settings.get("spec maxReplicas", 1)
        or (settings.get("spec strategy type") == "Recreate" and "spec strategy rollingUpdate maxSurge" in settings)
    )


def _another(rng, setting, value):
    return rng.choice([other for other in setting.values if other != value])


def _draw(rng, kind, edit_count):
    first = {each.path: rng.choice(each.values) for each in SETTINGS[kind] if rng.random() < each.share}
    editable = [each for each in SETTINGS[kind] if not each.path.endswith("trategy type")]
    edits = {each.path: _another(rng, each, first.get(each.path)) for each in rng.sample(editable, edit_count)}
    second = dict(first)
    for setting in SETTINGS[kind]:
        is_common = setting.path in edits or len(SETTINGS[kind]) <= 3 or setting is _REPLICAS
        if rng.random() >= (0.45 if is_common else 0.18):
            continue
        if setting.path in first and setting.share < 1 and rng.random() < 0.5:
            del second[setting.path]
        elif setting.path in edits and rng.random() < 0.3:
            second[setting.path] = edits[setting.path]
        else:
            second[setting.path] = _another(rng, setting, first.get(setting.path))
    states = (first, first | dict(list(edits.items())[:1]), first | edits, second)
    return (first, edits, second) if all(map(_is_valid, states)) else None


def triple(seed):
    """Return one scenario. If it has an `earlierTool`, the first manifest is deployed with that, and then again."""
    rng = random.Random(seed)
    tool = TOOLS[seed % len(TOOLS)]
    namespace = f"s{seed}"
    [kind] = rng.choices(list(SETTINGS), _KIND_WEIGHTS)
    edit_count = rng.choice([0, 1, 1, 2])
    while not (drawn := _draw(rng, kind, edit_count)):
        pass
    first, edits, second = drawn
    is_moved = tool in EARLIER_TOOLS and rng.random() < 0.2
    return {
        "seed": seed,
        "tool": tool,
        "earlierTool": rng.choice(EARLIER_TOOLS[tool]) if is_moved else None,
        "hasBase": rng.random() < 0.5,
        "first": _manifest(kind, namespace, first),
        "edits": [{"path": path, "value": value} for path, value in edits.items()],
        "second": _manifest(kind, namespace, second),
    }
