"""Derive an earlier state from a healthy snapshot, by varied differences that are meant to be harmless."""

import contextlib
import copy
import json
import random

from tests.support import manifests as m

_NAMESPACE = "tools"
_TEMPLATED = ("Deployment", "StatefulSet", "DaemonSet")


class _NotApplicableError(Exception):
    pass


class Noise:
    """Edits `earlier`, and collects the `new_items` to add to the current state. Half the nodes get other names."""

    def __init__(self, healthy: dict, seed: str, count: int) -> None:
        self.earlier = copy.deepcopy(healthy)
        self.new_items = []
        self._rng = random.Random(seed)
        self._used = set()
        self._in_both(m.manifest("v1", "Namespace", _NAMESPACE))
        edits = [getattr(self, name) for name in dir(self) if name.startswith("_edit_")]
        made = 0
        while made < count:
            with contextlib.suppress(_NotApplicableError):
                self._rng.choice(edits)(f"noise-{made}")
                made += 1
        self._rename_nodes()

    def added_to(self, cluster: dict) -> dict:
        return cluster | {"items": cluster["items"] + self.new_items}

    def _rename_nodes(self):
        items = self.earlier["items"]
        volumes = json.dumps([item for item in items if item["kind"] == "PersistentVolume"])
        text = json.dumps(self.earlier)
        for name in (item["metadata"]["name"] for item in items if item["kind"] == "Node"):
            if f'"{name}"' not in volumes and self._rng.random() < 0.5:
                text = text.replace(f'"{name}"', f'"old-{self._rng.getrandbits(32):x}"')
        self.earlier = json.loads(text)

    def _pick(self, *kinds, once=""):
        """Return an object. `once` names an edit that it can have only once."""
        items = [item for item in self.earlier["items"] if item["kind"] in kinds]
        item = self._rng.choice([item for item in items if not item["metadata"]["name"].startswith("noise")] or [None])
        if item is None or (once and (once, id(item)) in self._used):
            raise _NotApplicableError
        self._used.add((once, id(item)))
        return item

    def _in_both(self, item):
        self.new_items.append(copy.deepcopy(item))
        self.earlier["items"].append(item)

    def _pod_spec(self, once=""):
        item = self._pick(*_TEMPLATED, once=once)
        return item["spec"]["template"]["spec"]

    def _neighbor(self, name, replicas, cpu):
        spec = {"containers": [{"name": "main", "image": "tool:1", "resources": {"requests": {"cpu": cpu}}}]}
        items = [m.workload("StatefulSet", name, spec, _NAMESPACE, replicas=replicas)]
        owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": name, "controller": True}
        for index in range(replicas):
            bound = spec | {
                "nodeName": self._pick("Node")["metadata"]["name"],
                "tolerations": [{"operator": "Exists"}],
            }
            pod = m.manifest("v1", "Pod", f"{name}-{index}", _NAMESPACE, spec=bound, status={"phase": "Running"})
            pod["metadata"] |= {"labels": {"app": name}, "ownerReferences": [owner]}
            items.append(pod)
        return items

    def _edit_label(self, name):
        kinds = {item["kind"] for item in self.earlier["items"]} - {"ReplicaSet", "Pod", "Lease", "ObjectNames"}
        self._pick(*kinds)["metadata"].setdefault("labels", {})[f"example.com/{name}"] = "old"

    def _edit_node_label(self, name):
        self._pick("Node")["metadata"]["labels"][f"example.com/{name}"] = "old"

    def _edit_soft_taint(self, name):
        taint = {"key": f"example.com/{name}", "effect": "PreferNoSchedule"}
        self._pick("Node").setdefault("spec", {}).setdefault("taints", []).append(taint)

    def _edit_node_resource(self, name):
        self._pick("Node")["status"]["allocatable"][f"example.com/{name}"] = "2"

    def _edit_image(self, name):
        spec = self._pod_spec("image")
        spec["containers"][0]["image"] += "-rc"

    def _edit_request(self, name):
        spec = self._pod_spec("request")
        requests = spec["containers"][0].get("resources", {}).get("requests", {})
        if not requests.get("cpu", "").endswith("0m"):
            raise _NotApplicableError
        requests["cpu"] = f"{int(requests['cpu'][:-1]) + self._rng.choice([-10, 10])}m"

    def _edit_toleration(self, name):
        self._pod_spec().setdefault("tolerations", []).append({"key": f"example.com/{name}", "operator": "Exists"})

    def _edit_preference(self, name):
        rule = {
            "weight": 1,
            "preference": {"matchExpressions": [{"key": f"example.com/{name}", "operator": "Exists"}]},
        }
        spec = self._pod_spec("preference")
        affinity = spec.setdefault("affinity", {}).setdefault("nodeAffinity", {})
        affinity.setdefault("preferredDuringSchedulingIgnoredDuringExecution", []).append(rule)

    def _edit_pod_label(self, name):
        self._pick(*_TEMPLATED)["spec"]["template"]["metadata"]["labels"][name] = "old"

    def _edit_quota_entry(self, name):
        quota = self._pick("ResourceQuota")
        quota["spec"]["hard"][f"requests.example.com/{name}"] = "5"

    def _edit_object(self, name):
        namespace = self._pick(*_TEMPLATED)["metadata"]["namespace"]
        budget = {"maxUnavailable": 1, "selector": m.selector(name)}
        choices = [
            m.priority_class(name, 5),
            m.manifest("storage.k8s.io/v1", "StorageClass", name, provisioner="nfs.example.com"),
            m.manifest("v1", "Service", name, namespace, spec={"selector": {"app": name}}),
            m.manifest("policy/v1", "PodDisruptionBudget", name, namespace, spec=budget),
            m.manifest("v1", "ResourceQuota", name, namespace, spec={"hard": {"pods": "5000"}}),
        ]
        self._rng.choice([self.new_items, self.earlier["items"]]).append(self._rng.choice(choices))

    def _edit_neighbor(self, name):
        """A small workload is new, gone, scaled or larger."""
        before, now, cpu = self._rng.choice([(0, 1, "1m"), (1, 0, "1m"), (1, 2, "1m"), (2, 1, "1m"), (1, 1, "2m")])
        self.earlier["items"] += self._neighbor(name, before, "1m") if before else []
        self.new_items += self._neighbor(name, now, cpu) if now else []
