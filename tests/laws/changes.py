"""A random change of each kind, as an option, as an entry of a file and as a Python object."""

import shlex
from collections.abc import Iterable
from dataclasses import dataclass
from random import Random

import kschedctl as api
from kschedctl.whatif.changes.change_syntax import CHANGE_SYNTAXES
from kschedctl.whatif.scenarios.scenario import scenario_schema
from tests.laws.clusters import WEB, find
from tests.laws.files import write_unique
from tests.support import manifests as m
from tests.support.autoscaled_nodes import node_group_name

KINDS = sorted({*CHANGE_SYNTAXES, *scenario_schema()["properties"]["changes"]["items"]["properties"]})
OPTION_KINDS = sorted(CHANGE_SYNTAXES)
NODE_GROUP = "eks.amazonaws.com/nodegroup"


@dataclass(frozen=True)
class Change:
    """`value` is that of the entry in a file. `python` is None if the Python API has no public class for it."""

    kind: str
    value: object
    python: api.Change | None = None


def as_entries(changes: Iterable[Change]) -> list[dict]:
    return [{change.kind: change.value} for change in changes]


def as_file(changes: list[Change]) -> str:
    return f"--changes {write_unique('changes', as_entries(changes))}"


def as_options(changes: list[Change]) -> str:
    """Return an option for each change. If one has no option, all go into a file, which keeps their order."""
    if any(change.kind not in OPTION_KINDS for change in changes):
        return as_file(changes)
    arguments = []
    for change in changes:
        value = change.value if isinstance(change.value, str) else write_unique(change.kind, change.value)
        arguments += [f"--{change.kind}", value]
    return shlex.join(arguments)


def cpu_patches(name: str, cpu: int) -> dict[str, Change]:
    """Return each kind of patch that sets the cpu request of a Deployment."""
    reference = f"{m.NAMESPACE}/deployment/{name}"
    patch = m.manifest("apps/v1", "Deployment", name, m.NAMESPACE, spec={"template": {"spec": m.pod_spec(cpu)}})
    path = "/spec/template/spec/containers/0/resources/requests/cpu"
    operations = [{"op": "replace", "path": path, "value": f"{cpu}m"}]
    changes = [
        Change("patch", patch, api.Patch(patch)),
        Change("strategic-patch", patch, api.StrategicPatch(reference, patch)),
        Change("json-patch", {"object": reference, "patch": operations}, api.JsonPatch(reference, operations)),
    ]
    return {change.kind: change for change in changes}


def pool_of(objects: list[dict]) -> str:
    """Return the pool of node n1."""
    labels = find(objects, "Node", "n1")[0]["metadata"]["labels"]
    return labels.get(NODE_GROUP, labels["pool"])


def random_changes(rng: Random, objects: list[dict]) -> dict[str, Change]:
    """Return one change of each kind. They act on `web` and on few nodes, so that two of them often meet."""
    node = rng.choice(["n2", "n3"])
    pool = pool_of(objects)
    node_group = node_group_name(pool)
    pod = f"shop/pod/{find(objects, 'Pod', 'web')[0]['metadata']['name']}"
    node_count = rng.choice([2, 3, 5])
    replicas = rng.choice([1, 4, 6])
    percent = rng.choice([50, 100])
    taint = api.Taint(key="hold", value="yes", effect=rng.choice(["NoSchedule", "NoExecute"]))
    extra = m.deployment("extra", 2, m.pod_spec(rng.choice([500, 2500])))
    changes = [
        Change("drain", node, api.DrainNodes(node)),
        Change("remove-node", node, api.RemoveNode(node)),
        Change("cordon", node, api.Cordon(node)),
        Change("uncordon", node, api.Cordon(node, cordoned=False)),
        Change("taint", f"{node} hold=yes:{taint.effect}", api.TaintNodes(node, taint)),
        Change("label", f"{node} {m.ZONE}=d", api.LabelNodes(node, m.ZONE, "d")),
        Change("fail-domain", f"{m.ZONE}=b", api.FailDomain(m.ZONE, "b", api.FailMode.GONE, is_mode_assumed=True)),
        Change("add-node", "like=n1", api.AddNode(1, like="n1")),
        Change("replace-pool", f"{pool}={node_count}", api.ReplacePool(pool, count=node_count)),
        Change("scale", f"{WEB}={replicas}", api.Scale(WEB, replicas)),
        Change("replicas", "max"),
        Change("grow", f"{WEB}={percent}%", api.Grow(percent, WEB)),
        Change("right-size", "vpa", api.RightSize("vpa")),
        Change("priority", f"{WEB}=high", api.Prioritize(WEB, "high")),
        Change("delete", "shop/pdb/web", api.Delete("shop/pdb/web")),
        Change("evict", pod, api.EvictPod(pod)),
        Change("add-object", extra, api.AddObject(extra)),
        Change("pool-limit", {"nodeGroup": node_group, "maxSize": 6}, api.SetPoolLimit(node_group, 6)),
        Change("autoscale", True, api.CountNewNodes()),
    ]
    return {change.kind: change for change in changes} | cpu_patches("web", rng.choice([300, 2600]))
