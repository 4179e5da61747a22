"""Further mistakes, written by a model that had not seen kschedctl's code."""

import copy

from tests.accuracy.faults import builders as b
from tests.accuracy.faults.case import Case, Fault, fault_in, own_fault
from tests.accuracy.faults.names import key
from tests.support.manifests import ZONE, manifest

_POD = "^/spec/template/spec"
_ADMISSION = "admissionregistration.k8s.io/v1"


def _next_version(case: Case, item: dict) -> dict:
    """Add a workload to the healthy state, and return its next version for editing."""
    case.setup.append(copy.deepcopy(item))
    b.set_image(item, "1.1")
    case.release.append(item)
    return item


# Manifests


def requests_dropped(case: Case) -> Fault:
    """A values file loses its requests, so they default to the generous limits."""
    item = case.get(case.rng.choice(["reports", "etl"]))
    b.main_container(item)["resources"]["limits"]["cpu"] = case.rng.choice(["4", "6"])
    del b.main_container(_next_version(case, item))["resources"]["requests"]
    return own_fault(
        item, _POD + r"/containers/0/resources/requests(/cpu)?$", r"cpu request|requests\.cpu|no requests?"
    )


def sidecar_without_requests(case: Case) -> Fault:
    """A new sidecar has no resources, but the namespace quota requires requests."""
    if not any(key(item) == f"{case.namespace}/ResourceQuota/compute" for item in case.objects):
        case.setup.append(b.quota(case.objects, case.namespace))
    item = case.ship()
    name = case.rng.choice(["otel-collector", "sql-proxy"])
    b.pod_spec(item)["containers"].append(b.container(name))
    return own_fault(item, _POD + r"/containers/1/resources(/requests(/(cpu|memory))?)?$", name)


def ephemeral_storage_digit(case: Case) -> Fault:
    """An extra zero makes the ephemeral storage request larger than any node's disk."""
    item = case.ship()
    size = case.rng.choice(["80Gi", "100Gi"])
    b.main_container(item)["resources"]["requests"]["ephemeral-storage"] = size
    return own_fault(item, _POD + r"/containers/0/resources/requests/ephemeral-storage$", f"ephemeral-storage|{size}")


def gpu_resource_name(case: Case) -> Fault:
    """The manifest requests a GPU resource name that the device plugin does not advertise."""
    item = case.ship("inference")
    name = case.rng.choice(["nvidia.com/gpus", "nvidia.com/gpu.shared"])
    limits = b.main_container(item)["resources"]["limits"]
    limits[name] = limits.pop(b.GPU)
    escaped = name.replace(".", r"\.")
    return own_fault(item, _POD + rf"/containers/0/resources/(limits|requests)/{escaped.replace('/', '~1')}$", escaped)


def affinity_expressions_anded(case: Case) -> Fault:
    """A second instance type is added as another expression instead of another value, so no node matches both."""
    item = case.ship()
    rules = [{"key": b.INSTANCE_TYPE, "operator": "In", "values": [value]} for value in ("m5.xlarge", "m6i.xlarge")]
    b.node_affinity(item, *rules)
    terms = "/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms"
    field = terms + r"/0/matchExpressions(/1(/.*)?)?$"
    return own_fault(item, _POD + field, r"m6i\.xlarge|instance-type")


def anti_affinity_per_zone(case: Case) -> Fault:
    """A shared snippet changes anti-affinity from nodes to zones, but there are four replicas and three zones."""
    item = b.workload("Deployment", "search", "batch", 150, 256, replicas=4, strategy=b.rolling(0, 1))
    b.anti_affinity(item)
    b.anti_affinity(_next_version(case, item), ZONE)
    field = r"/affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution(/0(/topologyKey)?)?$"
    return own_fault(item, _POD + field, r"topologyKey|anti-affinity.*zone")


def debug_setting_left_in(case: Case) -> Fault:
    """A debugging privilege is left in a manifest for a namespace that enforces the baseline standard."""
    item = case.ship("etl", "inference")
    if case.rng.random() < 0.5:
        b.main_container(item)["securityContext"] = {"privileged": True}
        return own_fault(item, _POD + r"/containers/0/securityContext(/privileged)?$", "privileged")
    b.main_container(item)["securityContext"] = {"capabilities": {"add": ["SYS_PTRACE"]}}
    return own_fault(
        item, _POD + r"/containers/0/securityContext(/capabilities(/add(/0)?)?)?$", "SYS_PTRACE|capabilities"
    )


def image_outside_registry(case: Case) -> Fault:
    """An image points to a public registry, but an admission policy allows only the company registry."""
    name = "trusted-registry"
    pods = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    check = {
        "expression": "object.spec.containers.all(c, c.image.startsWith('registry.example.com/'))",
        "message": "images must come from registry.example.com",
    }
    scope = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": case.namespace}}}
    case.setup += [
        manifest(
            _ADMISSION,
            "ValidatingAdmissionPolicy",
            name,
            spec={"matchConstraints": {"resourceRules": [pods]}, "validations": [check]},
        ),
        manifest(
            _ADMISSION,
            "ValidatingAdmissionPolicyBinding",
            name,
            spec={"policyName": name, "validationActions": ["Deny"], "matchResources": scope},
        ),
    ]
    item = case.ship()
    b.main_container(item)["image"] = f"ghcr.io/example/{item['metadata']['name']}:1.1"
    return own_fault(item, _POD + r"/containers/0/image$", r"ghcr\.io|image")


# Namespace policies


def pod_count_quota(case: Case) -> Fault:
    """A pod count quota loses a digit, so a rollout cannot create its surge pod."""
    name = case.rng.choice(["pods", "count/pods"])
    policy = manifest(
        "v1", "ResourceQuota", "object-counts", case.namespace, spec={"hard": {name: "50", "services": "20"}}
    )
    case.setup.append(policy)
    case.patch(policy, {"spec": {"hard": {name: "5"}}})
    return fault_in([policy], case.ship(), rf"^/spec/hard/{name.replace('/', '~1')}$", "object-counts")


def limit_range_max(case: Case) -> Fault:
    """A LimitRange maximum of 4096Mi loses a digit, and falls below the containers' limits."""
    rule = {
        "type": "Container",
        "max": {"memory": "4096Mi"},
        "default": {"memory": "256Mi"},
        "defaultRequest": {"memory": "128Mi"},
    }
    policy = manifest("v1", "LimitRange", "container-limits", case.namespace, spec={"limits": [rule]})
    case.setup.append(policy)
    case.patch(policy, {"spec": {"limits": [rule | {"max": {"memory": "496Mi"}}]}})
    return fault_in([policy], case.ship(), r"^/spec/limits/0/max(/memory)?$", "496Mi|container-limits")


# Nodes


def pool_taint_value(case: Case) -> Fault:
    """A node pool's taint gets a value that the existing tolerations do not match."""
    pool, value, name = case.rng.choice([("data", "Data", "etl"), ("gpu", "true", "inference")])
    nodes = case.nodes(pool)
    for item in nodes:
        case.patch(item, {"spec": {"taints": [{"key": "dedicated", "value": value, "effect": "NoSchedule"}]}})
    return fault_in(nodes, case.ship(name), r"^/spec/taints(/0(/value)?)?$", f"dedicated={value}")


# Storage


def claim_size_over_quota(case: Case) -> Fault:
    """An extra zero in a new StatefulSet's PVC template exceeds the storage quota."""
    case.setup.append(manifest("v1", "ResourceQuota", "storage", "data", spec={"hard": {"requests.storage": "600Gi"}}))
    item = b.stateful_set(case.rng.choice(["rabbitmq", "clickhouse"]), "data", 200, 2)
    item["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"] = "500Gi"
    case.release.append(item)
    return own_fault(item, r"^/spec/volumeClaimTemplates/0/spec/resources/requests/storage$", "500Gi")


def claim_access_mode(case: Case) -> Fault:
    """A PVC requests ReadWriteMany, but the restored block volume supports only ReadWriteOnce."""
    zone = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [case.rng.choice(b.ZONES)]}]}
    case.setup += [
        b.storage_class("restored", "kubernetes.io/no-provisioner"),
        manifest(
            "v1",
            "PersistentVolume",
            "wiki-restored",
            spec={
                "capacity": {"storage": "100Gi"},
                "accessModes": ["ReadWriteOnce"],
                "storageClassName": "restored",
                "persistentVolumeReclaimPolicy": "Retain",
                "csi": {"driver": b.CSI_DRIVER, "volumeHandle": "vol-0a1b2c3d"},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [zone]}},
            },
        ),
    ]
    claim = manifest(
        "v1",
        "PersistentVolumeClaim",
        "wiki-files",
        "batch",
        spec={
            "accessModes": ["ReadWriteMany"],
            "storageClassName": "restored",
            "resources": {"requests": {"storage": "100Gi"}},
        },
    )
    item = b.workload("Deployment", "wiki", "batch", 100, 256, replicas=1, strategy={"type": "Recreate"})
    b.pod_spec(item)["volumes"] = [{"name": "files", "persistentVolumeClaim": {"claimName": "wiki-files"}}]
    b.main_container(item)["volumeMounts"] = [{"name": "files", "mountPath": "/files"}]
    case.release += [claim, item]
    return fault_in([claim], item, r"^/spec/accessModes(/0)?$", "ReadWriteMany|accessModes|access mode")


def storage_class_other_region(case: Case) -> Fault:
    """A StorageClass is copied from another region's cluster with its allowed zones."""
    region = case.rng.choice(["us-east-1", "eu-central-1"])
    zones = [{"matchLabelExpressions": [{"key": ZONE, "values": [region + letter for letter in "abc"]}]}]
    storage = b.storage_class("gp3-encrypted", parameters={"encrypted": "true"}, allowedTopologies=zones)
    case.create(storage)
    item = b.stateful_set("vault", "data", 200, 2, "gp3-encrypted")
    case.release.append(item)
    return fault_in([storage], item, r"^/allowedTopologies(/|$)", f"allowedTopologies|{region}")


# Drains


def pdb_percentage_rounds_up(case: Case) -> Fault:
    """A percentage in minAvailable rounds up to both replicas, so the PDB allows no eviction."""

    def risk(item: dict) -> int:
        return sum(app in ("web", "redis", "ingress") for app in case.apps_on(item))

    places = [
        (item, app)
        for item in case.nodes("general")
        for app in case.apps_on(item)
        if app in ("cart", "gateway", "reports")
    ]
    case.rng.shuffle(places)
    item, app = min(places, key=lambda place: risk(place[0]))
    victim = case.get(app)
    share = case.rng.choice(["60%", "75%", "80%"])
    policy = b.pdb(victim, minAvailable="50%")
    case.setup.append(policy)
    case.patch(policy, {"spec": {"minAvailable": share}})
    case.drain.append(item["metadata"]["name"])
    return fault_in([policy], victim, r"^/spec/minAvailable$", f"minAvailable|{share}")


KINDS = [
    requests_dropped,
    sidecar_without_requests,
    ephemeral_storage_digit,
    gpu_resource_name,
    affinity_expressions_anded,
    anti_affinity_per_zone,
    debug_setting_left_in,
    image_outside_registry,
    pod_count_quota,
    limit_range_max,
    pool_taint_value,
    claim_size_over_quota,
    claim_access_mode,
    storage_class_other_region,
    pdb_percentage_rounds_up,
]
