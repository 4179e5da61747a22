"""Generate a small, tight cluster and up to three revisions of a release. A seed and a tool fix all of them.

A scenario has its own namespace, node pool and PriorityClass names, so that several can share a control plane.
"""

import copy
import random

from tests.support import manifests as m

TOOLS = ("helm3", "helm4", "flux")
RELEASE = "shop"
HOOK = "helm.sh/hook"
WEIGHT = "helm.sh/hook-weight"
DELETE_POLICY = "helm.sh/hook-delete-policy"
FLUX = "kustomize.toolkit.fluxcd.io/"

_KEEP = {"helm.sh/resource-policy": "keep"}
_NAMES = ("api", "cart", "feed", "mail", "search", "web")
_EVENTS = {
    "pre-install,pre-upgrade": 6, "pre-upgrade": 3, "pre-install": 1.5, "post-install,post-upgrade": 4,
    "post-upgrade": 2, "post-install": 1, "post-install, pre-upgrade": 1.5, "pre-upgrade,post-upgrade": 0.7,
    "test": 1, "pre-delete": 0.5, "post-delete": 0.3, "pre-rollback,post-rollback": 0.5,
}  # fmt: skip
_DELETE_POLICIES = {
    "": 4, "before-hook-creation": 3, "before-hook-creation,hook-succeeded": 4, "hook-succeeded": 2,
    "hook-succeeded,hook-failed": 1, "hook-failed": 0.6,
}  # fmt: skip
_EDITS = {
    "image": 6, "bigger": 3, "smaller": 1, "more": 3, "fewer": 2, "add": 2, "remove": 2, "rename": 3, "immutable": 1.2,
    "job": 1, "config": 1, "drop-config": 1, "claim": 1.2, "quota": 1, "pause": 0.5,
}  # fmt: skip
_HELM_EDITS = _EDITS | {"hook": 7, "adopt": 0.8}
_FLUX_EDITS = _EDITS | {"immutable": 6, "job": 2, "add": 4, "quota": 3}
_FLUX_OPTIONS = {
    ("force", "enabled"): 3, ("force", "Enabled"): 1, ("force", "disabled"): 0.5, ("prune", "disabled"): 2,
    ("reconcile", "disabled"): 2, ("ssa", "Ignore"): 1, ("ssa", "IfNotPresent"): 1.5, ("ssa", "Merge"): 0.5,
}  # fmt: skip


def scenario(seed, tool):
    """Return `setup`, the `revisions`, and `patches` that kubectl makes to live objects before the last revision."""
    return _Generator(seed, tool).scenario()


def pod_spec(item):
    return item["spec"] if item["kind"] == "Pod" else item["spec"]["template"]["spec"]


def name_of(item):
    return item["metadata"]["name"]


class _Generator:
    def __init__(self, seed, tool):
        self._rng = random.Random(f"deploy {seed}")
        self._is_helm = tool != "flux"
        self._namespace = f"{tool}-{seed}"
        self._node_count = self._pick({2: 3, 3: 1})
        self._node_cpu = self._rng.choice((2000, 3000))
        self._unused_names = self._rng.sample(_NAMES, len(_NAMES))
        self._setup = []
        self._patches = []
        self._edits = []

    def scenario(self):
        first = self._first_revision()
        self._add_setup(first)
        history = self._pick({"install": 2, "upgrade": 6, "failed-upgrade": 1.5, "failed-install": 0.7})
        if not self._is_helm:
            history = "upgrade"
        if history == "install":
            revisions = [self._edited(first)]
        elif history == "upgrade":
            revisions = [first, self._edited(first)]
        else:
            intended = self._edited(first) if history == "failed-upgrade" else first
            repaired = self._edited(intended) if self._rng.random() < 0.6 else copy.deepcopy(first)
            revisions = [first] * (history == "failed-upgrade") + [self._broken(intended), repaired]
        self._add_options(revisions)
        parts = {"setup": self._setup, "revisions": revisions, "patches": self._patches, "edits": self._edits}
        return {"namespace": self._namespace, "history": history, **parts}

    def _first_revision(self):
        chart = [self._deployment() for _ in range(self._pick({1: 2, 2: 3}))]
        if self._rng.random() < 0.3:
            policy = self._rng.choice(("OrderedReady", "Parallel"))
            zonal = self._rng.random() < 0.5
            chart.append(m.stateful_set("db", 2, self._pod_spec(200, 400), zonal=zonal, podManagementPolicy=policy))
        if self._rng.random() < 0.15:
            chart.append(m.workload("DaemonSet", "agent", self._pod_spec(100)))
        if self._rng.random() < 0.2:
            chart.append(self._job("seed", self._pod_spec(100)))
        if self._rng.random() < 0.5:
            self._edit(chart, "config")
        if self._rng.random() < (0.1 if self._is_helm else 0.3):
            self._edit(chart, "quota")
        for _ in range(self._pick({0: 1, 1: 3, 2: 2}) if self._is_helm else 0):
            self._add_hook(chart, is_careful=True)
        return chart

    def _add_setup(self, chart):
        """Add the nodes, pods of another team that leave little free cpu, and perhaps a quota."""
        cpu, pods = self._usage(chart)
        largest = max(m.cpu_request(pod_spec(item)) for item in _resources(chart, "Deployment"))
        free_cpu = cpu * self._rng.uniform(1, 1.8) / self._node_count + largest * 0.7 + 100
        self._node_cpu = max(self._node_cpu, int(free_cpu) + 100)
        for index in range(self._node_count):
            node = m.node(f"{self._namespace}-n{index}", "ab"[index % 2], self._node_cpu)
            node["metadata"]["labels"]["pool"] = self._namespace
            spec = m.pod_spec(self._node_cpu - int(free_cpu), nodeName=name_of(node))
            self._setup += [node, m.pod(f"{name_of(node)}-load", spec, "default")]
        if self._rng.random() < 0.3:
            self._setup.append(self._quota(chart, "team", cpu, pods))

    def _quota(self, chart, name, cpu, pods):
        factor = self._rng.choice((1.1, 1.3, 1.6, 2.5))
        deployments = sum(item["kind"] == "Deployment" for item in chart) + self._rng.choice((0, 0, 1))
        hard = self._rng.choice(
            [{"requests.cpu": f"{int(cpu * factor)}m"}] * 2
            + [{"pods": str(int(pods * factor) + 1)}, {"count/deployments.apps": str(deployments)}]
        )
        return m.manifest("v1", "ResourceQuota", name, spec={"hard": hard})

    def _usage(self, chart):
        workloads = _resources(chart, "Deployment", "StatefulSet", "DaemonSet")
        sizes = [(m.cpu_request(pod_spec(item)), item["spec"].get("replicas", self._node_count)) for item in workloads]
        return sum(cpu * count for cpu, count in sizes), sum(count for _, count in sizes)

    def _edited(self, chart):
        chart = copy.deepcopy(chart)
        for _ in range(self._pick({1: 3, 2: 4, 3: 1})):
            self._edits.append(edit := self._pick(_HELM_EDITS if self._is_helm else _FLUX_EDITS))
            self._edit(chart, edit)
        return chart

    def _broken(self, chart):
        """Return a revision with a hook or a workload that fits on no node."""
        chart = copy.deepcopy(chart)
        candidates = [item for item in chart if item["kind"] in ("Deployment", "Job", "Pod")]
        hooks = [item for item in candidates if "grade" in item["metadata"].get("annotations", {}).get(HOOK, "")]
        item = self._rng.choice(hooks * 2 + _resources(chart, "Deployment"))
        _set_cpu(item, self._node_cpu + 500)
        self._edits.append(f"broken {name_of(item)}")
        return chart

    def _edit(self, chart, edit):
        rng = self._rng
        item = rng.choice(_resources(chart, "Deployment", "StatefulSet", "DaemonSet"))
        deployment = rng.choice(deployments := _resources(chart, "Deployment"))
        match edit:
            case "image":
                for workload in _resources(chart, "Deployment") if rng.random() < 0.5 else [item]:
                    pod_spec(workload)["containers"][0]["image"] += "1"
            case "bigger" | "smaller":
                factor = rng.choice((1.2, 1.5, 2)) if edit == "bigger" else 0.6
                _set_cpu(item, round(m.cpu_request(pod_spec(item)) * factor))
            case "more" | "fewer":
                deployment["spec"]["replicas"] = max(1, deployment["spec"]["replicas"] + (1 if edit == "more" else -1))
            case "add" | "adopt" if self._unused_names:
                chart.append(self._deployment())
                if edit == "adopt":  # someone has created it with kubectl
                    self._setup.append(copy.deepcopy(chart[-1]))
            case "remove" if len(deployments) > 1 or item["kind"] != "Deployment":
                chart.remove(item)
            case "rename" if self._unused_names:
                chart.remove(deployment)
                spec = deployment["spec"]
                chart.append(m.deployment(self._unused_names.pop(), spec["replicas"], pod_spec(deployment)))
            case "immutable" if item["kind"] == "StatefulSet":
                item["spec"]["serviceName"] += "-headless"
            case "immutable":
                for labels in (
                    item["spec"]["selector"]["matchLabels"],
                    item["spec"]["template"]["metadata"]["labels"],
                ):
                    labels["tier"] = labels.get("tier", "") + "a"
            case "job":
                for job in _resources(chart, "Job"):
                    pod_spec(job)["containers"][0]["image"] += "1"
            case "config":
                self._add_dependency(
                    chart, pod_spec(item), rng.choice(("ConfigMap", "Secret", "ServiceAccount")), "app"
                )
            case "drop-config":
                for config in _resources(chart, "ConfigMap", "Secret", "ServiceAccount")[:1]:
                    chart.remove(config)
                    pod_spec(item)["containers"][0]["image"] += "1"
            case "claim":
                is_used = deployment["spec"]["replicas"] == 1 and rng.random() < 0.8
                if is_used:
                    deployment["spec"]["strategy"] = {"type": "Recreate", "rollingUpdate": None}
                spec = pod_spec(deployment) if is_used else m.pod_spec(0)
                self._add_dependency(chart, spec, "PersistentVolumeClaim", f"{name_of(deployment)}-data")
            case "quota":
                chart[:] = [other for other in chart if other["kind"] != "ResourceQuota"]
                chart.append(self._quota(chart, "own", *self._usage(chart)))
            case "pause":
                deployment["spec"]["paused"] = True
            case "hook":
                self._add_hook(chart, is_careful=False)

    def _add_hook(self, chart, *, is_careful):
        """Add a Job or Pod, and perhaps an object that it needs. A careful author orders the two correctly."""
        rng = self._rng
        used_names = set(map(name_of, chart))
        names = [name for name in ("backup", "check", "migrate", "notify", "warm") if name not in used_names]
        if not names:
            return
        name = rng.choice(names)
        spec = self._pod_spec(*((100, 200, 300) if is_careful else (100, 300, 600, 900)))
        spec["restartPolicy"] = "Never"
        hook = self._job(name, spec) if rng.random() < 0.75 else m.pod(name, spec)
        weight = self._pick({0: 4, -5: 1, 1: 1, 10: 1})
        events = self._pick(_EVENTS)
        chart.append(self._as_hook(hook, events, weight))
        if rng.random() < 0.5:
            kinds = {"ConfigMap": 3, "Secret": 1, "ServiceAccount": 3, "PersistentVolumeClaim": 1, "PriorityClass": 1}
            kind = self._pick(kinds)
            prefix = rng.choice(("a", name, "z"))
            dependency_name = name if prefix == name else f"{prefix}-{name}"
            dependency = self._add_dependency(chart, spec, kind, dependency_name)
            if dependency and (is_careful or rng.random() < 0.7):
                other_events = events if is_careful or rng.random() < 0.75 else self._pick(_EVENTS)
                self._as_hook(dependency, other_events, weight + (-1 if is_careful else rng.choice((-1, 0, 0, 1))))
            if not is_careful and kind != "PersistentVolumeClaim" and rng.random() < 0.25:
                self._add_dependency(chart, pod_spec(_resources(chart, "Deployment")[0]), kind, dependency_name)

    def _as_hook(self, item, events, weight):
        annotations = {HOOK: events, WEIGHT: str(weight or ""), DELETE_POLICY: self._pick(_DELETE_POLICIES)}
        item["metadata"]["annotations"] = {key: value for key, value in annotations.items() if value}
        return item

    def _add_dependency(self, chart, spec, kind, name):
        """Make a pod spec refer to an object. Return the object if the chart lacked it."""
        item = m.manifest("v1", kind, name)
        if kind == "PriorityClass":
            item = m.priority_class(f"{name}-{self._namespace}", 0)
            spec["priorityClassName"] = name_of(item)
        elif kind == "ServiceAccount":
            spec["serviceAccountName"] = name
        elif kind == "PersistentVolumeClaim":
            item["spec"] = copy.deepcopy(m.CLAIM_SPEC)
            spec["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]
        else:
            spec["containers"][0]["envFrom"] = [{"secretRef" if kind == "Secret" else "configMapRef": {"name": name}}]
        if any((other["kind"], name_of(other)) == (kind, name_of(item)) for other in chart):
            return None
        chart.append(item)
        return item

    def _add_options(self, revisions):
        """Set the tool's options: in every revision, in the last one only, or only on the live object."""
        rng = self._rng
        for item in _resources(revisions[0], "Deployment", "StatefulSet", "DaemonSet", "Job"):
            if rng.random() > (0.2 if self._is_helm else 0.6):
                continue
            key, value = self._pick(_FLUX_OPTIONS)
            option = _KEEP if self._is_helm else {FLUX + key: value}
            field = "annotations" if self._is_helm or rng.random() < 0.6 else "labels"
            place = self._pick({"all": 3, "last": 1, "live": 2})
            self._edits.append(f"{name_of(item)} {place} {field} {option}")
            if place == "live":
                self._patches.append({"kind": item["kind"], "name": name_of(item), "metadata": {field: option}})
            for revision in {"all": revisions, "last": revisions[-1:], "live": []}[place]:
                for other in revision:
                    if (other["kind"], name_of(other)) == (item["kind"], name_of(item)):
                        other["metadata"].setdefault(field, {}).update(option)
        for item in (item for revision in revisions for item in revision):
            item["metadata"].pop("namespace", None)
            if self._is_helm:
                labels = {"app.kubernetes.io/managed-by": "Helm", "app.kubernetes.io/instance": RELEASE}
                item["metadata"].setdefault("labels", {}).update(labels)
            else:
                item["metadata"]["namespace"] = self._namespace

    def _deployment(self):
        name = self._unused_names.pop()
        replicas = self._pick({1: 3, 2: 4, 3: 1.5, 4: 0.5})
        strategy = self._pick({None: 7, (0, 1): 1, (1, 0): 1, "Recreate": 1})
        item = m.deployment(name, replicas, self._pod_spec(200, 300, 500, 700))
        if strategy == "Recreate":
            item["spec"]["strategy"] = {"type": strategy}
        elif strategy:
            item["spec"]["strategy"] = {"rollingUpdate": {"maxSurge": strategy[0], "maxUnavailable": strategy[1]}}
        return item

    def _job(self, name, spec):
        template = {"metadata": {"labels": {"app": name}}, "spec": spec}
        spec["restartPolicy"] = "Never"
        return m.manifest("batch/v1", "Job", name, spec={"template": template})

    def _pod_spec(self, *cpu_choices):
        return m.pod_spec(self._rng.choice(cpu_choices), nodeSelector={"pool": self._namespace})

    def _pick(self, weights):
        return self._rng.choices(list(weights), list(weights.values()))[0]


def _resources(chart, *kinds):
    return [item for item in chart if item["kind"] in kinds and HOOK not in item["metadata"].get("annotations", {})]


def _set_cpu(item, millicores):
    pod_spec(item)["containers"][0]["resources"]["requests"]["cpu"] = f"{millicores}m"
