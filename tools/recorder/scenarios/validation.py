"""Scenarios with pods just inside or just outside the limits of API validation."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

from tools.recorder.scenarios import api, draw
from tools.recorder.scenarios.api import (
    PREFERRED,
    REQUIRED,
    Json,
    first_container,
    present,
)
from tools.recorder.scenarios.rng import Rng

Mutation = Callable[[Json], object]

_LONGEST_LABEL = "a" * 63
_TOO_LONG_LABEL = "a" * 64


def borderline_pods(rng: Rng) -> Json:
    """Cover API validation by changing one or two fields of otherwise valid pods."""
    nodes = draw.nodes(rng, 2, 3, tainted=0, cordoned=0)
    mutations = [
        *_metadata_mutations(rng),
        *_container_mutations(rng),
        *_resource_mutations(rng),
        *_spec_mutations(rng),
        *_node_affinity_mutations(rng),
        *_pod_affinity_mutations(rng),
        *_spread_mutations(rng),
        _toleration_mutation(rng),
        *_port_mutations(rng),
        *_volume_mutations(rng),
        *_resource_claim_mutations(rng),
        *_runtime_mutations(rng),
        *_ownership_mutations(rng),
        *_other_mutations(rng),
    ]
    pods = []
    for index, mutate in enumerate(rng.subset(mutations, 3, 6)):
        pod = draw.pod(rng, f"p{index}", no_requests=0.7, extended=0, two_containers=0, init=0)
        mutate(pod)
        if rng.chance(0.12):
            with suppress(LookupError):  # the first mutation can remove what the second one changes
                rng.choice(mutations)(pod)
        pod["metadata"].setdefault("name", f"p{index}")
        pods.append(pod)
    return api.scenario(nodes, pods)


def _metadata(**fields: Any) -> Mutation:
    return lambda pod: pod["metadata"].update(fields)


def _label(key: str, value: str) -> Mutation:
    return lambda pod: pod["metadata"]["labels"].update({key: value})


def _spec(**fields: Any) -> Mutation:
    return lambda pod: pod["spec"].update(fields)


def _container(**fields: Any) -> Mutation:
    return lambda pod: first_container(pod).update(fields)


def _container_choice(rng: Rng, field: str, *options: Any) -> Mutation:
    return lambda pod: first_container(pod).update({field: rng.choice(options)})


def _extra_container(name: str, **fields: Any) -> Mutation:
    return lambda pod: pod["spec"]["containers"].append({"name": name, "image": "x", **fields})


def _both(first: Mutation, second: Mutation) -> Mutation:
    return lambda pod: (first(pod), second(pod))


def _metadata_mutations(rng: Rng) -> Iterator[Mutation]:
    for name in (_LONGEST_LABEL, "a" * 253, "a" * 254, "Abc", "a.b", "a_b", "-a"):
        yield _metadata(name=name)
    yield _metadata(namespace="A_b")
    yield _metadata(namespace="a.b")
    yield _label("k", _LONGEST_LABEL)
    yield _label("k", _TOO_LONG_LABEL)
    yield _label("a/b/c", "x")
    yield _label(_TOO_LONG_LABEL, "x")
    yield _label("k", "-x")
    yield _label("Ex_am/x", "x")
    yield _label("k", "")
    yield _metadata(annotations={"a b": "x"})
    yield _metadata(annotations={"a": "x" * 262144})
    cost_key = "controller.kubernetes.io/pod-deletion-cost"
    costs = ("10", "+10", "x", "010", "2147483648", "-5")
    yield lambda pod: pod["metadata"].update(annotations={cost_key: rng.choice(costs)})


def _container_mutations(rng: Rng) -> Iterator[Mutation]:
    yield _spec(containers=[])
    yield _container_choice(rng, "name", "C", "a.b", _TOO_LONG_LABEL, _LONGEST_LABEL, "", "a_b")
    yield _extra_container("c0")
    yield _container_choice(rng, "image", "", " x", "x ", "  ")
    yield _spec(initContainers=[{"name": "c0", "image": "x"}])
    yield _container_choice(rng, "imagePullPolicy", "Always", "Sometimes", "Never")
    yield _container_choice(rng, "terminationMessagePolicy", "File", "X")


def _resource_mutations(rng: Rng) -> Iterator[Mutation]:
    for resources in (
        {"requests": {"cpu": "2"}, "limits": {"cpu": "1"}},
        {"requests": {"cpu": "1000m"}, "limits": {"cpu": "1"}},
        {"requests": {"cpu": "-1"}},
        {"limits": {"memory": "-1"}},
        api.guaranteed({"example.com/x": "1500m"}),
        {"requests": {"example.com/x": "1"}},
        {"limits": {"example.com/x": "1"}},
        {"requests": {"example.com/x": "1"}, "limits": {"example.com/x": "2"}},
        {"requests": {"foo": "1"}},
        api.guaranteed({"kubernetes.io/foo": "1"}),
        api.guaranteed({"requests.example.com/x": "1"}),
        api.guaranteed({f"example.com/{_TOO_LONG_LABEL}": "1"}),
        {"requests": {"pods": "1"}},
        {"requests": {"storage": "1"}},
        api.guaranteed({"hugepages-2Mi": "2Mi"}),
        api.guaranteed({"hugepages-2Mi": "2Mi", "cpu": "1"}),
        api.guaranteed({"hugepages-2Mi": "3Mi", "cpu": "1"}),
        {"requests": {"hugepages-2Mi": "2Mi", "cpu": "1"}},
        api.guaranteed({"hugepages-2x": "2Mi", "cpu": "1"}),
        {"requests": {"memory": "0.5"}},
        {"requests": {"memory": "100m"}},
        {"requests": {"cpu": "1n"}},
        {"claims": api.named("nope")},
        {"requests": {"ephemeral-storage": "-1Gi"}},
    ):
        yield _container(resources=resources)
    yield _both(
        _spec(resources={"requests": {"cpu": "1"}}),
        _container_choice(rng, "resources", {"requests": {"cpu": "1"}}, {"requests": {"cpu": "2"}}),
    )
    yield _spec(resources=api.guaranteed({"example.com/x": "1"}))
    yield _spec(resources={"requests": {"ephemeral-storage": "1Gi"}})
    yield _spec(resources={"requests": {"hugepages-2Mi": "2Mi", "cpu": "1"}, "limits": {"hugepages-2Mi": "2Mi"}})
    yield _spec(resources={"limits": {"cpu": "1"}, "requests": {"cpu": "2"}})
    yield _spec(resources={"claims": api.named("x")})
    yield _both(_spec(resources={"limits": {"memory": "1Gi"}}), _container(resources={"limits": {"memory": "2Gi"}}))


def _spec_mutations(rng: Rng) -> Iterator[Mutation]:
    yield _spec(restartPolicy=rng.pick("Always", "Never", "Sometimes"))
    yield _spec(dnsPolicy=rng.pick("None", "Foo", "Default"))
    yield _spec(terminationGracePeriodSeconds=rng.pick(-1, 0))
    yield _spec(activeDeadlineSeconds=rng.pick(0, 1, -1, 2**31))
    yield _spec(hostname=rng.pick("a_b", _TOO_LONG_LABEL, _LONGEST_LABEL, "a.b"))
    yield _spec(nodeName="A_b")
    yield _spec(nodeName="n0", schedulingGates=api.named("a"))
    yield _spec(schedulingGates=api.named(*rng.pick(["a b"], ["a", "a"], [""], ["example.com/a"])))
    yield _spec(schedulerName=rng.pick("", "A_b", "default-scheduler"))
    yield _spec(priorityClassName=rng.pick("A_b", "ghost", ""))
    yield _spec(priority=rng.pick(10**9 + 1, 2**31 - 1, -(2**31)))
    yield _spec(preemptionPolicy=rng.pick("Never", "Foo", ""))
    yield _spec(serviceAccountName=rng.pick("A_b", "x"))
    yield _spec(runtimeClassName=rng.pick("A_b", "x"))
    yield _spec(nodeSelector=rng.pick({"a b": "x"}, {"a": "x y"}, {"a": _TOO_LONG_LABEL}, {"": "x"}, {"a": ""}))


def _node_affinity_mutations(rng: Rng) -> Iterator[Mutation]:
    def required(*terms: Json) -> Mutation:
        return _spec(affinity=api.required_node_affinity(*terms))

    yield required()
    yield required({})
    operator = rng.pick("Foo", "In", "Exists", "Gt", "")
    yield required(api.match_expression("k", operator, rng.pick([], ["a"], ["1"], ["1", "2"])))
    yield required(api.match_expression(rng.pick("a b", "", "a/b/c"), "Exists"))
    field = rng.pick("metadata.name", "metadata.namespace")
    operator = rng.pick("In", "NotIn", "Exists")
    yield required({"matchFields": [api.requirement(field, operator, rng.pick(["n0"], [], ["n0", "n1"], ["N_0"]))]})
    yield required(api.match_expression("k", "In", [rng.pick("x y", _TOO_LONG_LABEL, "-", "")]))
    yield required(api.match_expression("k", "Gt", [rng.pick("x", "1", "-1", "1.5")]))
    weight = rng.pick(0, 1, 100, 101, -1)
    yield _spec(affinity=api.preferred_node_affinity(weight, api.match_expression("k", "Exists")))
    yield _spec(affinity=api.preferred_node_affinity(1, {}))
    yield _spec(affinity=api.preferred_node_affinity(1, api.match_node_name("n0")))


def _pod_affinity_mutations(rng: Rng) -> Iterator[Mutation]:
    valid_term: Json = {"topologyKey": "zone", "labelSelector": api.match_app("x")}

    def required(**changes: Any) -> Mutation:
        return _spec(affinity={"podAntiAffinity": {REQUIRED: [present(**(valid_term | changes))]}})

    yield required(topologyKey=None)
    yield required(topologyKey=rng.pick("a b", "", "x/y/z"))
    operator = rng.pick("In", "NotIn", "Exists", "Foo", "DoesNotExist")
    yield required(labelSelector=api.match_expression("k", operator, rng.pick([], ["a"])))
    yield required(labelSelector={"matchLabels": {"k": rng.pick("x y", _TOO_LONG_LABEL, "ok")}})
    yield required(namespaces=[rng.pick("A_b", "ok", "")])
    yield required(namespaceSelector={"matchLabels": {"k": "x y"}})
    weighted_term = {"weight": rng.pick(0, 1, 100, 101), "podAffinityTerm": valid_term}
    yield _spec(affinity={"podAffinity": {PREFERRED: [weighted_term]}})
    yield rng.pick(
        required(labelSelector=None, matchLabelKeys=["app"]),
        required(matchLabelKeys=["app"]),
        required(matchLabelKeys=["tier"], mismatchLabelKeys=["tier"]),
        required(matchLabelKeys=["a b"]),
        required(mismatchLabelKeys=["tier"]),
    )


def _spread_mutations(rng: Rng) -> Iterator[Mutation]:
    valid_constraint = api.spread(1, "zone", app="x")

    def spread(**changes: Any) -> Mutation:
        return _spec(topologySpreadConstraints=[valid_constraint | changes])

    yield spread(maxSkew=rng.pick(0, -1, 1))
    yield spread(topologyKey=rng.pick("", "a b"))
    yield spread(whenUnsatisfiable=rng.pick("", "Foo"))
    yield _spec(topologySpreadConstraints=[valid_constraint, valid_constraint | {"maxSkew": 2}])
    yield spread(minDomains=rng.pick(0, -1, 1, 5), **rng.optional(0.5, whenUnsatisfiable="ScheduleAnyway"))
    yield spread(nodeAffinityPolicy=rng.pick("Honor", "Foo"), nodeTaintsPolicy=rng.pick("Ignore", ""))
    yield rng.pick(
        spread(matchLabelKeys=["app"]),
        spread(matchLabelKeys=["tier", "tier"]),
        spread(matchLabelKeys=["a b"]),
        spread(matchLabelKeys=["tier"], labelSelector=None),
        spread(matchLabelKeys=["tier"]),
    )
    yield spread(labelSelector=api.match_expression("k", "In", []))


def _toleration_mutation(rng: Rng) -> Mutation:
    toleration = rng.pick(
        {"key": "a b"},
        {"key": "k", "operator": "Exists", "value": "v"},
        {"operator": "Equal", "value": "v"},
        {"operator": "Equal"},
        {"key": "k", "operator": "Foo"},
        {"key": "k", "effect": "Foo"},
        {"key": "k", "operator": "Exists", "tolerationSeconds": 5},
        {"key": "k", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": -5},
        {"key": "k", "value": "x y"},
        {"key": "k", "value": _TOO_LONG_LABEL},
        {"key": "k", "operator": "Gt", "value": "5"},
        {"key": "k", "operator": "", "value": "v"},
        {"operator": "Exists"},
    )
    return _spec(tolerations=[toleration])


def _port_mutations(rng: Rng) -> Iterator[Mutation]:
    def port(number: int = 80, **fields: Any) -> Json:
        return {"containerPort": number, **fields}

    yield _container_choice(
        rng,
        "ports",
        [port(0)],
        [port(65536)],
        [port(hostPort=65536)],
        [port(protocol="X")],
        [port(name="a"), port(81, name="a")],
        [port(name="toolongportname1")],
        [port(name="123")],
        [port(hostPort=80), port(81, hostPort=80)],
        [port(hostIP="1.2.3")],
        [port(hostPort=80, hostIP="1.2.3.4")],
        [port(name="a--b")],
    )
    yield _both(_spec(hostNetwork=True), _container_choice(rng, "ports", [port(hostPort=81)], [port(hostPort=80)]))
    yield _both(_container(ports=[port(hostPort=80)]), _extra_container("zz", ports=[port(hostPort=80)]))


def _volume_mutations(rng: Rng) -> Iterator[Mutation]:
    def volume(name: str = "a", **sources: Json) -> Mutation:
        return _spec(volumes=[{"name": name, **sources}])

    def template(*modes: str, **requests: str) -> Json:
        return {"volumeClaimTemplate": {"spec": {"accessModes": list(modes), "resources": {"requests": requests}}}}

    yield _spec(volumes=[{"name": "a", "emptyDir": {}}] * 2)
    yield volume()
    yield volume(emptyDir={}, hostPath={"path": "/x"})
    yield volume(rng.pick("", "A", _TOO_LONG_LABEL), emptyDir={})
    yield volume(persistentVolumeClaim={"claimName": rng.pick("", "A_b", "ok")})
    yield _container_choice(
        rng, "volumeMounts", [{"name": "gone", "mountPath": "/x"}], [{"name": "a", "mountPath": ""}]
    )
    ephemeral = rng.pick(
        {},
        template(storage="1Gi"),
        template("ReadWriteOnce"),
        template("ReadWriteOnce", storage="0"),
        template("ReadWriteOnce", "ReadWriteOncePod", storage="1Gi"),
    )
    yield volume("e", ephemeral=ephemeral)
    yield volume(csi={"driver": rng.pick("", "A_b", "ok.example.com", "x" * 64)})
    yield volume(gcePersistentDisk=rng.pick({"pdName": ""}, {"pdName": "x", "partition": 256}, {"pdName": "x"}))
    valid_iscsi = {"targetPortal": "1.2.3.4", "iqn": "iqn.2026-01.com.example:a", "lun": 0}
    yield volume(iscsi=valid_iscsi | rng.pick({"targetPortal": ""}, {"iqn": "bad"}, {"lun": 256}))
    yield volume(rbd=rng.pick({"monitors": [], "image": "x"}, {"monitors": ["m"], "image": ""}))
    yield volume(image=rng.pick({"reference": ""}, {"reference": "x"}, {"reference": "x", "pullPolicy": "Foo"}))


def _resource_claim_mutations(rng: Rng) -> Iterator[Mutation]:
    valid = {"name": "a", "resourceClaimName": "x"}
    references = (
        api.named("a"),
        [valid | {"resourceClaimTemplateName": "y"}],
        [valid, valid | {"resourceClaimName": "y"}],
        [valid | {"name": "A"}],
        [valid | {"resourceClaimName": "A_b"}],
        [valid | {"name": ""}],
    )
    yield lambda pod: pod["spec"].update(resourceClaims=rng.choice(references))
    uses = (
        api.named("a", "a"),
        api.named("b"),
        api.named(""),
        [{"name": "a", "request": "r"}] * 2,
        [{"name": "a", "request": "r"}, {"name": "a"}],
        [{"name": "a", "request": "A B"}],
    )
    yield _both(_spec(resourceClaims=[valid]), _container_choice(rng, "resources", *({"claims": use} for use in uses)))


def _runtime_mutations(rng: Rng) -> Iterator[Mutation]:
    yield _spec(overhead=rng.pick({"cpu": "-1"}, {"example.com/x": "500m"}, {"foo": "1"}, {"cpu": "1"}))
    init: Json = {"name": "i", "image": "x"}
    yield _spec(initContainers=[init | {rng.pick("livenessProbe", "readinessProbe", "lifecycle", "startupProbe"): {}}])
    yield _spec(initContainers=[init | {"restartPolicy": rng.pick("Always", "Never", "OnFailure", "Foo")}])
    yield _container_choice(rng, "restartPolicy", "Always", "Never", "Foo")
    rule = {"action": "Restart", "exitCodes": {"operator": "In", "values": [1]}}
    restart_settings = (
        {"restartPolicyRules": [rule]},
        {"restartPolicy": "Never", "restartPolicyRules": [rule | {"action": "Foo"}]},
        {"restartPolicy": "Never", "restartPolicyRules": [{"action": "Restart"}]},
        {"restartPolicy": "Never", "restartPolicyRules": [rule | {"exitCodes": {"operator": "Foo", "values": []}}]},
    )
    yield lambda pod: first_container(pod).update(rng.pick(*restart_settings))
    yield lambda pod: pod["spec"].update({"hostUsers": False, rng.pick("hostNetwork", "hostPID", "hostIPC"): True})
    yield _spec(os={"name": rng.pick("linux", "windows", "mac")})
    yield _spec(hostPID=True, shareProcessNamespace=True)
    policy = {"resourceName": "cpu", "restartPolicy": "NotRequired"}
    yield _container_choice(
        rng, "resizePolicy", [policy | {"restartPolicy": "Foo"}], [policy | {"resourceName": "foo"}], [policy, policy]
    )
    yield _container_choice(rng, "env", *([{"name": name, "value": "x"}] for name in ("", "a=b", "a b", "1A", "OK")))
    yield _spec(subdomain=rng.pick("a.b", "A", "ok"))
    yield _spec(ephemeralContainers=[{"name": "e", "image": "x"}])
    yield _spec(hostAliases=[{"ip": rng.pick("1.2.3", "1.2.3.4"), "hostnames": [rng.pick("a_b", "ok")]}])
    yield _spec(readinessGates=[{"conditionType": rng.pick("a b", "ok", "")}])


def _ownership_mutations(rng: Rng) -> Iterator[Mutation]:
    def owner() -> Json:
        return {
            "apiVersion": rng.pick("", "apps/v1"),
            "kind": rng.pick("", "ReplicaSet"),
            "name": "x",
            "uid": rng.pick("", "u"),
        }

    yield lambda pod: pod["metadata"].update(ownerReferences=[owner()])
    yield _metadata(ownerReferences=api.owned_by("v1", "A", "x", "u") + api.owned_by("v1", "B", "y", "w"))
    yield lambda pod: pod["metadata"].update(finalizers=[rng.pick("a b", "foo", "example.com/x")])
    yield _both(lambda pod: pod["metadata"].pop("name"), _metadata(generateName="ab-"))


def _other_mutations(rng: Rng) -> Iterator[Mutation]:
    context = rng.pick(
        {"runAsUser": -1},
        {"fsGroup": -1},
        {"supplementalGroups": [-1]},
        {"sysctls": [{"name": "a b", "value": "1"}]},
        {"runAsUser": 5},
    )
    yield _spec(securityContext=context)
    yield _container_choice(
        rng,
        "securityContext",
        {"privileged": True, "allowPrivilegeEscalation": False},
        {"procMount": "Foo"},
        {"runAsGroup": -3},
        {"capabilities": {"add": ["CAP_SYS_ADMIN"]}, "allowPrivilegeEscalation": False},
    )
    yield _container_choice(
        rng,
        "livenessProbe",
        {},
        {"exec": {"command": []}},
        {"httpGet": {"path": "", "port": 80}},
        {"httpGet": {"path": "/", "port": 0}},
        {"tcpSocket": {"port": "bad_port_name!"}},
        {"httpGet": {"path": "/", "port": 80}, "periodSeconds": -1},
        {"httpGet": {"path": "/", "port": 80}, "successThreshold": 2},
        {"grpc": {"port": 0}},
    )
    yield _spec(imagePullSecrets=api.named(rng.pick("", "A_b", "ok")))
    dns = rng.pick(
        {"nameservers": ["1.2.3"]},
        {"nameservers": ["1.1.1.1"] * 4},
        {"searches": ["a b"]},
        {"options": [{"value": "x"}]},
    )
    yield _spec(dnsConfig=dns)
    yield _spec(schedulingGroup={"podGroupName": rng.pick("", "A_b", "ok")})
    yield lambda pod: pod.update(status={"nominatedNodeName": "n0"})
    yield _spec()  # an unchanged pod as the control
