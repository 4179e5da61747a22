"""Random clusters in which every kind of change has something to act on."""

from copy import deepcopy
from random import Random

from tests.accuracy.consistency.clusters import GeneratedCluster
from tests.support import manifests as m
from tests.support.recommendations import vpa
from tests.support.server_defaults import without_server_defaults

WEB = "shop/deployment/web"
_MAX_FEATURES = 4
"""With more obstacles than this, nearly every answer is no."""


def hpa(max_replicas: int) -> dict:
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "minReplicas": 1, "maxReplicas": max_replicas}
    return m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=spec)


def find(objects: list[dict], kind: str, name_prefix: str = "") -> list[dict]:
    return [item for item in objects if item["kind"] == kind and item["metadata"]["name"].startswith(name_prefix)]


def as_manifest(live_object: dict) -> dict:
    manifest = without_server_defaults(deepcopy(live_object))
    for key in ("uid", "creationTimestamp"):
        del manifest["metadata"][key]
    return manifest


class RandomCluster(GeneratedCluster):
    """Has at least the nodes n1 to n4 in the zones a and b, and the Deployment `web` with a PDB and a VPA."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        (self.web,) = find(self.objects, "Deployment", "web")
        replicas = self.web["spec"]["replicas"]
        if not find(self.objects, "PodDisruptionBudget", "web"):
            self._add(m.pdb("web", maxUnavailable=1))
        self._add(vpa("web", self._rng.choice(["250m", "1800m"])))
        self.has_hpa = self._rng.random() < 0.4
        if self.has_hpa:
            self._add(hpa(replicas + self._rng.randint(1, 4)))

    def _add_nodes(self) -> None:
        # The nodes of a pool have one size, because `replace-pool` keeps their type.
        cpu = self._rng.choice([3000, 4000])
        zones = self._rng.choice(["abab", "abca"])
        self.zone_of = {f"n{number}": zone for number, zone in enumerate(zones, 1)}
        if "tainted-pool" in self.features:
            self.zone_of["n5"] = "b"
            self._tainted.add("n5")
        for name, zone in self.zone_of.items():
            self.free_cpu[name] = cpu
            self._add(m.node(name, zone, cpu, tainted=name in self._tainted))


def random_cluster(rng: Random) -> RandomCluster:
    while True:
        cluster = RandomCluster(rng.getrandbits(32))
        if len(cluster.features) <= _MAX_FEATURES:
            return cluster
