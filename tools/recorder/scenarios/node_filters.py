"""Scenarios for plugins that look at one node: taints, node affinity, ports, images, and declared features."""

from __future__ import annotations

from tools.recorder.scenarios import api, constraints, draw, draw_small
from tools.recorder.scenarios.api import (
    Json,
    names_of,
    present,
)
from tools.recorder.scenarios.rng import Rng

RESTART_FEATURE = "RestartAllContainersOnContainerExits"
NODE_FEATURES = (RESTART_FEATURE, "GuaranteedQoSPodCPUResize", "UserNamespacesHostNetworkSupport")


def node_constraints(rng: Rng) -> Json:
    """Cover taints, cordons, node selectors, node affinity, host ports, and images."""
    nodes = draw.nodes(rng, 3, 9, tainted=0.4, cordoned=0.12, images=0.4)
    bound = draw.bound_pods(rng, nodes, 0, 8)
    for pod in bound:
        constraints.add_host_ports(rng, pod, 0.25)
    pods = []
    for index in rng.indexes(1, 3):
        pod = draw.pod(rng, f"p{index}")
        if rng.chance(0.35):
            pod["spec"]["nodeSelector"] = {rng.pick("disk", "pool", "gen"): rng.pick("ssd", "a", "2", "")}
        constraints.add_node_affinity(rng, pod, 0.45)
        constraints.add_tolerations(rng, pod, 0.55)
        constraints.add_host_ports(rng, pod, 0.3)
        pods.append(pod)
    return api.scenario(nodes + bound, pods)


def toleration_operators(rng: Rng) -> Json:
    """Cover every toleration operator against numeric and malformed taint values."""
    scenario = node_constraints(rng)
    for node in api.of_kind(scenario["objects"], "Node"):
        if rng.chance(0.7):
            value = rng.pick("1", "5", "10", "x", "-3", "0", "9223372036854775808", "05")
            _replace_by_key(node["spec"], "taints", api.taint("level", value, rng.choice(draw.EFFECTS)))
    for pod in scenario["pods"]:
        toleration = {
            "key": "level",
            "operator": rng.pick("Gt", "Lt", "Exists", "Equal"),
            **rng.optional(0.4, effect="NoSchedule"),
        }
        if toleration["operator"] != "Exists":
            toleration["value"] = rng.pick("1", "5", "7", "-3", "0")
        _replace_by_key(pod["spec"], "tolerations", toleration)
    return scenario


def _replace_by_key(spec: Json, field: str, replacement: Json) -> None:
    spec[field] = [entry for entry in spec.get(field, []) if entry.get("key") != replacement["key"]] + [replacement]


def gated_toleration_operators(rng: Rng) -> Json:
    """Cover Lt and Gt tolerations with their feature gate on and off."""
    effects = ("NoSchedule", "NoExecute", "PreferNoSchedule")
    nodes = draw_small.untainted_nodes(rng, 2, 4)
    for node in nodes:
        if rng.chance(0.8):
            node["spec"]["taints"] = [
                api.taint("level", rng.pick("1", "5", "10", "x", "-3", "05"), rng.choice(effects))
            ]
    pods = []
    for index in range(3):
        toleration = {
            "key": "level",
            "operator": rng.pick("Lt", "Gt", "Equal"),
            "value": rng.pick("4", "7", "-5", "5"),
            "effect": rng.choice(effects),
        }
        pods.append(draw_small.pod(rng, f"p{index}", tolerations=[toleration]))
    return api.scenario(nodes, pods, gates=present(TaintTolerationComparisonOperators=rng.pick(None, True, True)))


def node_name(rng: Rng) -> Json:
    """Cover pods with spec.nodeName, for which the PreFilter of NodeName narrows the nodes."""
    nodes = draw_small.nodes(rng, 2, 4)
    pods = []
    for index in range(3):
        spec: Json = {}
        if rng.chance(0.8):
            spec["nodeName"] = rng.pick(*names_of(nodes), "gone")
        if rng.chance(0.4):
            spec["affinity"] = api.required_node_affinity(api.match_node_name(draw.name_from(rng, nodes)))
        if rng.chance(0.3):
            spec["tolerations"] = [{"operator": "Exists"}]
        pods.append(draw_small.pod(rng, f"p{index}", priority=rng.pick(0, 10), **spec))
    reordered = {"multiPoint": api.enable("NodeUnschedulable") | api.disable("NodeUnschedulable")}
    plugins = rng.pick(
        None, None, {"preFilter": api.disable("NodeName")}, {"filter": api.disable("NodeName")}, reordered
    )
    bound = [draw_small.pod(rng, f"e{index}", draw.name_from(rng, nodes)) for index in rng.indexes(0, 4)]
    return api.scenario(nodes + bound, pods, api.plugin_config(plugins) if plugins else None)


def image_volumes(rng: Rng) -> Json:
    """Cover image volumes in the ImageLocality score."""
    images = ["registry.example/web:1", "registry.example/db:2", "registry.example/data:7", "busybox:latest"]
    nodes = draw_small.untainted_nodes(rng, 2, 5)
    for node in nodes:
        node["status"]["images"] = [
            {"names": [image], "sizeBytes": rng.pick(20, 90, 300, 800, 2500) * 10**6 + 7}
            for image in rng.subset(images, 1)
        ]
    pods = []
    for index in range(3):
        volumes = [
            {"name": f"v{number}", "image": {"reference": rng.pick(*images, "registry.example/data")}}
            for number in rng.indexes(0, 3)
        ]
        init = [draw_small.container(rng, "i0")] if rng.chance(0.3) else None
        pods.append(draw_small.pod(rng, f"p{index}", initContainers=init, volumes=volumes))
    return api.scenario(nodes, pods)


def declared_features(rng: Rng) -> Json:
    """Cover pods that need a feature that only some nodes declare."""
    nodes = draw.nodes(rng, 2, 5, tainted=0.05)
    for node in nodes:
        if rng.chance(0.6):
            node["status"]["declaredFeatures"] = sorted(
                rng.subset([*NODE_FEATURES, "InPlacePodLevelResourcesVerticalScaling"], 1)
            )
    pods = []
    for index in rng.indexes(1, 3):
        pod = draw.pod(rng, f"p{index}", no_requests=0.5, extended=0)
        roll = rng.random()
        if roll < 0.4:
            api.set_restart_rule(pod, rng.pick("RestartAllContainers", "Restart"))
        elif roll < 0.7:
            pod["spec"].update(hostNetwork=True, hostUsers=rng.pick(False, True))
        elif roll < 0.85:
            api.set_pod_level_requests(pod, cpu="1", memory="1Gi")
            pod["spec"]["resources"]["limits"] = {"cpu": "1", "memory": "1Gi"}
        pods.append(pod)
    return api.scenario(nodes + draw.bound_pods(rng, nodes, 0, 5), pods)


def gated_declared_features(rng: Rng, version: str) -> Json:
    """Cover the declared features of 1.35 or 1.37 with their feature gates on and off."""
    if version == "1.35":
        features = [RESTART_FEATURE, "GuaranteedQoSPodCPUResize", "Another"]
        both_gates = ["NodeDeclaredFeatures", RESTART_FEATURE]
        gate_options = [[], ["NodeDeclaredFeatures"], both_gates, both_gates]
    else:
        both_gates = ["UserNamespacesHostNetworkSupport", "VolumeBindMountOptions"]
        features = [RESTART_FEATURE, *both_gates]
        gate_options = [[], ["VolumeBindMountOptions"], both_gates]
    nodes = draw_small.untainted_nodes(rng, 2, 4)
    for node in nodes:
        if rng.chance(0.8):
            declared = rng.subset(features)
            node["status"]["declaredFeatures"] = sorted(declared) if rng.chance(0.8) else declared
    gates = dict.fromkeys(rng.choice(gate_options), True)
    pods = []
    for index in range(3):
        container = draw_small.container(rng, "c0")
        feature = rng.pick("restart", "mount", "none", "users")
        pod = draw_small.pod(rng, f"p{index}", containers=[container])
        if feature == "restart":
            api.set_restart_rule(pod, "RestartAllContainers")
            pod["spec"]["restartPolicy"] = "Never"
        elif feature == "mount" and "VolumeBindMountOptions" in gates:  # the API server drops the field otherwise
            pod["spec"]["volumes"] = [{"name": "v", "emptyDir": {}}]
            options = [rng.pick("noexec", "nosuid")] if rng.chance(0.8) else None
            container["volumeMounts"] = [present(name="v", mountPath="/v", bindMountOptions=options)]
        elif feature == "users":
            pod["spec"].update(hostNetwork=True, hostUsers=False)
        pods.append(pod)
    return api.scenario(nodes, pods, gates=gates)


def pod_certificates(rng: Rng) -> Json:
    """Cover pod certificates with an ML-DSA key, which need a node that declares support."""
    nodes = draw_small.two_zone_nodes(rng)
    for node in rng.subset(nodes):
        node["status"]["declaredFeatures"] = ["PodCertificateMLDSA"]
    pods = []
    for index, key_type in enumerate(rng.subset(["MLDSA44", "MLDSA65", "MLDSA87", "ED25519", "DSA"], 3, 3)):
        certificate = {"signerName": "example.com/signer", "keyType": key_type, "credentialBundlePath": "bundle.pem"}
        pods.append(
            api.pod(
                f"p{index}", "1", volumes=[{"name": "v", "projected": {"sources": [{"podCertificate": certificate}]}}]
            )
        )
    return api.scenario(nodes, pods)
