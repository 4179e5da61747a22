"""Further mistakes, written by another model that had not seen kschedctl's code."""

from tests.accuracy.faults import builders as b
from tests.accuracy.faults.case import Case, Fault, own_fault
from tests.accuracy.faults.names import key
from tests.support.manifests import HOSTNAME, ZONE, manifest

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def _scale_up(case: Case, item: dict) -> dict:
    """Add one more replica of a workload to the release."""
    item["spec"]["replicas"] += 1
    case.release.append(item)
    return item


# Faults in a release


def init_limit_becomes_request(case: Case) -> Fault:
    """Give an init container a generous memory limit and no memory request. The request defaults to the limit."""
    item = case.ship()
    resources = {"requests": {"cpu": "100m"}, "limits": {"memory": "16Gi"}}
    b.pod_spec(item)["initContainers"] = [
        {"name": "schema", "image": "registry.example.com/schema:1.1", "resources": resources}
    ]
    return own_fault(item, r"/initContainers/0/resources/(limits|requests)/memory$", r"16Gi")


def host_network_port_conflict(case: Case) -> Fault:
    """Enable hostNetwork on a DaemonSet. Its metrics port becomes a host port that node-exporter already uses."""
    item = case.get("log-agent")
    b.main_container(item)["ports"] = [{"name": "metrics", "containerPort": 9100}]
    item = case.ship_new(item)
    b.pod_spec(item)["hostNetwork"] = True
    return own_fault(item, r"/spec/hostNetwork$", r"hostNetwork")


def rollout_strategy_dropped(case: Case) -> Fault:
    """Drop the strategy of a Deployment that uses every GPU. The default strategy needs a spare GPU."""
    item = case.get("inference")
    item["spec"] |= {"replicas": 2, "strategy": b.rolling(0, 1)}
    item = case.ship_new(item)
    del item["spec"]["strategy"]
    return own_fault(item, r"^/spec/strategy(/|$)", r"maxUnavailable|maxSurge|strategy")


def pod_affinity_without_namespace(case: Case) -> Fault:
    """Require the zone of a cache that runs in another namespace, and omit `namespaces`."""
    item = case.ship("cart", "gateway")
    term = {"topologyKey": ZONE, "labelSelector": {"matchLabels": {"app": "redis"}}}
    b.pod_spec(item)["affinity"] = {"podAffinity": {REQUIRED: [term]}}
    return own_fault(item, rf"/podAffinity/{REQUIRED}/0(/namespace.*)?$", r"namespace")


def min_domains_above_zone_count(case: Case) -> Fault:
    """Copy minDomains from a region with more zones. Each zone then accepts only one replica."""
    item = case.get("web")
    item["spec"]["replicas"] = 4
    item = case.ship_new(item)
    b.pod_spec(item)["topologySpreadConstraints"][0]["minDomains"] = 4
    return own_fault(item, r"/topologySpreadConstraints/0/minDomains$", r"minDomains")


def toleration_effect_mismatch(case: Case) -> Fault:
    """Tolerate NoExecute on a pool whose taint is NoSchedule."""
    item = case.ship("etl", "postgres", "inference")
    b.pod_spec(item)["tolerations"][0]["effect"] = "NoExecute"
    return own_fault(item, r"/tolerations(/0(/effect)?)?$", r"NoExecute")


def reserved_priority_class(case: Case) -> Fault:
    """Copy a priority class into a namespace whose scoped quota forbids that class."""
    item = case.ship("reports", "notifier")
    scope = {"scopeName": "PriorityClass", "operator": "In", "values": ["business-critical"]}
    case.add_to_setup(
        manifest(
            "v1",
            "ResourceQuota",
            "priority",
            "batch",
            spec={"hard": {"pods": "0"}, "scopeSelector": {"matchExpressions": [scope]}},
        ),
    )
    b.pod_spec(item)["priorityClassName"] = "business-critical"
    return own_fault(item, r"/priorityClassName$", r"priorityClassName|business-critical")


# Faults in the cluster, followed by a routine release


def runtime_overhead_unit(case: Case) -> Fault:
    """Omit the `m` from the CPU overhead of a RuntimeClass."""
    runtime = case.add_to_setup(
        manifest(
            "node.k8s.io/v1",
            "RuntimeClass",
            "kata",
            handler="kata",
            overhead={"podFixed": {"cpu": "100m", "memory": "160Mi"}},
        ),
    )
    item = case.get(case.rng.choice(["reports", "notifier"]))
    b.pod_spec(item)["runtimeClassName"] = "kata"
    item = case.ship_new(item)
    case.patch(runtime, {"overhead": {"podFixed": {"cpu": "250"}}})
    return Fault(key(item), [key(runtime)], r"^/overhead(/podFixed(/cpu)?)?$", r"overhead")


def neighbor_anti_affinity_too_broad(case: Case) -> Fault:
    """Make a StatefulSet's anti-affinity select its whole Helm release. It then repels the release's exporter."""
    instance = {"app.kubernetes.io/instance": "events"}
    brokers = b.stateful_set("kafka", "data", 200, 3)
    exporter = b.workload("Deployment", "kafka-exporter", "data", 50, 128, replicas=1)
    for item in (brokers, exporter):
        item["spec"]["template"]["metadata"]["labels"] |= instance
        b.on_pool(item, "data")
    b.anti_affinity(brokers)
    case.add_to_setup(brokers)
    term = {"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": instance}}
    case.patch(brokers, {"spec": {"template": {"spec": {"affinity": {"podAntiAffinity": {REQUIRED: [term]}}}}}})
    case.release.append(exporter)
    return Fault(
        key(exporter),
        [key(brokers)],
        rf"/podAntiAffinity/{REQUIRED}/0(/labelSelector.*)?$",
        r"app\.kubernetes\.io/instance",
    )


def quota_requires_cpu_limits(case: Case) -> Fault:
    """Add limits.cpu to the quota of a namespace whose workloads set no CPU limits."""
    policy = case.add_to_setup(b.quota(case.objects, case.namespace))
    case.patch(policy, {"spec": {"hard": {"limits.cpu": "64"}}})
    return Fault(key(case.ship()), [key(policy)], r"^/spec/hard/limits\.cpu$", r"limits\.cpu")


def default_storage_class_unset(case: Case) -> Fault:
    """Unmark the only default StorageClass. The next PVC of a StatefulSet gets no class."""
    annotation = "storageclass.kubernetes.io/is-default-class"
    storage = manifest(
        "storage.k8s.io/v1",
        "StorageClass",
        "gp2",
        provisioner="ebs.csi.aws.com",
        volumeBindingMode="WaitForFirstConsumer",
    )
    storage["metadata"]["annotations"] = {annotation: "true"}
    case.add_to_setup(storage)
    item = b.stateful_set("rabbitmq", "data", 200, 2)
    del item["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"]
    item = _scale_up(case, case.add_to_setup(item))
    case.patch(storage, {"metadata": {"annotations": {annotation: "false"}}})
    return Fault(
        key(item),
        [key(storage)],
        r"^/metadata/annotations(/storageclass\.kubernetes\.io~1is-default-class)?$",
        r"is-default-class|default StorageClass",
    )


def capacity_tracking_without_reports(case: Case) -> Fault:
    """Enable storageCapacity on a CSIDriver that publishes no CSIStorageCapacity objects."""
    driver = next(o for o in case.objects if o["kind"] == "CSIDriver")
    case.patch(driver, {"spec": {"storageCapacity": True}})
    return Fault(
        key(_scale_up(case, case.get("redis"))), [key(driver)], r"^/spec/storageCapacity$", r"storageCapacity"
    )


def local_volume_short_hostname(case: Case) -> Fault:
    """Write the short host name in the node affinity of a new local PV. The node label has the full name."""

    def local_volume(number: int, host: str) -> dict:
        terms = [{"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": [host]}]}]
        return manifest(
            "v1",
            "PersistentVolume",
            f"nvme-{number}",
            spec={
                "capacity": {"storage": "100Gi"},
                "accessModes": ["ReadWriteOnce"],
                "storageClassName": "local-nvme",
                "local": {"path": "/mnt/nvme0"},
                "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
            },
        )

    hosts = [node["metadata"]["name"] for node in case.rng.sample(case.nodes("data"), 3)]
    case.add_to_setup(
        manifest(
            "storage.k8s.io/v1",
            "StorageClass",
            "local-nvme",
            provisioner="kubernetes.io/no-provisioner",
            volumeBindingMode="WaitForFirstConsumer",
        ),
    )
    case.setup += [local_volume(number, host) for number, host in enumerate(hosts[:2])]
    item = b.stateful_set("clickhouse", "data", 200, 2, "local-nvme")
    b.on_pool(item, "data")
    item = _scale_up(case, case.add_to_setup(item))
    short_name = hosts[2].split(".")[0]
    case.create(volume := local_volume(2, short_name))
    return Fault(key(item), [key(volume)], r"^/spec/nodeAffinity(/|$)", rf"{short_name}(?![.\d])|nodeAffinity")


# Faults in the cluster, followed by a routine drain


def pdb_selector_empty(case: Case) -> Fault:
    """Render a PDB with an empty selector. It then overlaps another PDB, and the API server rejects evictions."""
    policy = case.add_to_setup(b.pdb(case.get("gateway"), maxUnavailable=1))
    case.patch(policy, {"spec": {"selector": {"matchLabels": None}}})
    nodes = case.nodes("general")
    zones = [node["metadata"]["labels"][ZONE] for node in nodes]
    # Zonal workloads need a second node in the zone of the drained node.
    node = next(
        node
        for node, zone in zip(nodes, zones, strict=True)
        if zones.count(zone) > 1 and "ledger" in case.apps_on(node)
    )
    case.drain.append(node["metadata"]["name"])
    return Fault(key(case.get("ledger")), [key(policy)], r"^/spec/selector(/|$)", r"selector")


def spare_node_left_cordoned(case: Case) -> Fault:
    """Leave one GPU node cordoned after maintenance, and drain the other one."""
    spare, busy = sorted(case.nodes("gpu"), key=lambda node: "inference" in case.apps_on(node))
    case.patch(spare, {"spec": {"unschedulable": True}})
    case.drain.append(busy["metadata"]["name"])
    return Fault(key(case.get("inference")), [key(spare)], r"^/spec/unschedulable$", r"cordon|unschedulable")


KINDS = [
    init_limit_becomes_request,
    runtime_overhead_unit,
    host_network_port_conflict,
    default_storage_class_unset,
    rollout_strategy_dropped,
    quota_requires_cpu_limits,
    pdb_selector_empty,
    pod_affinity_without_namespace,
    capacity_tracking_without_reports,
    min_domains_above_zone_count,
    neighbor_anti_affinity_too_broad,
    toleration_effect_mismatch,
    local_volume_short_hostname,
    reserved_priority_class,
    spare_node_left_cordoned,
]
