"""The form of the cluster file, and objects that do not concern a question, change no answer."""

import json
import re

import pytest
import yaml

from tests.laws.answers import assert_same_answer, assert_same_verdict, run
from tests.laws.clusters import find
from tests.laws.files import write, write_objects
from tests.laws.questions import ask
from tests.laws.trial import assume, law
from tests.support import manifests as m
from tests.support.running_workloads import on_nodes

NAMELESS_QUESTIONS = [
    "check",
    "simulate --grow 150%",
    "simulate --replicas max",
    "plan --grow 50%",
    "drain * --replace",
]
UNRELATED_OBJECTS = {
    "rules": [m.pdb("web", maxUnavailable=0), m.quota({"pods": "0"})],
    "finished-pod": [m.pod("done", m.pod_spec(3000, nodeName="n1")) | {"status": {"phase": "Succeeded"}}],
    "idle-workload": on_nodes(m.deployment("idle", 0, m.pod_spec(3000))),
}


def pending_workload(cpu=1, **fields):
    return on_nodes(m.deployment("waiting", 1, m.pod_spec(cpu, **fields)), "")


def refused_workload(**fields):
    *controllers, _pod = pending_workload(**fields)
    return [controller | {"status": {"replicas": 0, "observedGeneration": 1}} for controller in controllers]


STUCK_WORKLOADS = {
    "size": pending_workload(6000),
    "selector": pending_workload(nodeSelector={"disk": "none"}),
    "scheduler": pending_workload(schedulerName="absent"),
    "gate": pending_workload(schedulingGates=[{"name": "example.com/wait"}]),
    "pvc": pending_workload(volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "absent"}}]),
    "priority-class": refused_workload(priorityClassName="absent"),
    "quota": [*refused_workload(), m.quota({"pods": "0"})],
}


def with_neighbors(trial, objects):
    """Write the cluster with these objects in a namespace of their own."""
    metadata = {"namespace": "neighbor", "creationTimestamp": "2026-01-01T00:00:00Z"}
    neighbors = [item | {"metadata": item["metadata"] | metadata} for item in objects]
    return write_objects("more.json", [*trial.cluster.objects, m.manifest("v1", "Namespace", "neighbor"), *neighbors])


@law(seeds=8)
def test_order_of_objects_keeps_the_verdict(trial):
    objects = trial.cluster.objects
    shuffled = write_objects("shuffled.json", trial.rng.sample(objects, len(objects)))
    question = trial.question()
    assert_same_verdict(ask(question), ask(question, cluster=shuffled))


@law(seeds=3)
def test_yaml_with_other_units_keeps_the_answer(trial):
    text = json.dumps(trial.cluster.objects)
    text = re.sub(r'"(\d+)m"', lambda millicores: str(int(millicores[1]) / 1000), text)
    text = re.sub(r'"(\d+)Mi"', lambda mebibytes: f'"{int(mebibytes[1]) * 1024}Ki"', text)
    respelled = write("respelled.yaml", yaml.safe_dump_all(json.loads(text)))
    question = trial.question()
    assert_same_answer(ask(question), ask(question, cluster=respelled))


@law(seeds=3)
@pytest.mark.parametrize("form", ["snapshot", "directory"])
def test_conversion_keeps_the_answer(trial, form):
    run(f"snapshot convert cluster.json --to {form} -o converted")
    question = trial.question()
    assert_same_answer(ask(question), ask(question, cluster="converted"))


@law()
@pytest.mark.parametrize("question", NAMELESS_QUESTIONS)
def test_renaming_and_redaction_keep_the_verdict(trial, question):
    write("renamed.json", re.sub(r"\b(general|shop|web)\b", r"x\1", json.dumps(trial.cluster.objects)))
    run("snapshot convert cluster.json --redact names -o redacted.json")
    original = ask(f"{question} {trial.autoscale}")
    for cluster in ("renamed.json", "redacted.json"):
        assert_same_verdict(original, ask(f"{question} {trial.autoscale}", cluster=cluster))


@law(seeds=3)
@pytest.mark.parametrize("name", UNRELATED_OBJECTS)
def test_unrelated_objects_keep_the_answer(trial, name):
    question = trial.question()
    assert_same_answer(ask(question), ask(question, cluster=with_neighbors(trial, UNRELATED_OBJECTS[name])))


@law(seeds=3)
def test_unusable_node_keeps_the_verdict(trial):
    question = trial.question()
    assume("--shrink" not in question)  # it would remove that node
    assume("daemon-set" not in trial.cluster.features)  # its pods tolerate every taint
    node = m.node("walled", tainted=True) | {"spec": {"taints": [{"key": "walled", "effect": "NoSchedule"}]}}
    node["metadata"]["labels"]["pool"] = "walled"
    larger = write_objects("more.json", [*trial.cluster.objects, node])
    assert_same_verdict(ask(question), ask(question, cluster=larger))


@law(seeds=2)
@pytest.mark.parametrize("name", STUCK_WORKLOADS)
def test_stuck_workload_in_another_namespace_keeps_the_answer(trial, name):
    question = trial.question()
    assume(not question.startswith("compare"))  # it is about all pending pods
    assert_same_answer(ask(question), ask(question, cluster=with_neighbors(trial, STUCK_WORKLOADS[name])))


@law(seeds=2)
def test_pod_that_karpenter_may_serve_keeps_the_check_of_another_namespace(trial):
    while trial.cluster.autoscaler != "karpenter":
        trial.draw()
    for pool in find(trial.cluster.objects, "NodePool"):  # allow instance types that the input does not describe
        pool["spec"]["template"]["spec"]["requirements"] = []
        del pool["spec"]["limits"]
    write_objects("cluster.json", trial.cluster.objects)
    alone = ask("check -n shop")
    assume(alone.verdict == "yes")
    assert_same_answer(alone, ask("check -n shop", cluster=with_neighbors(trial, STUCK_WORKLOADS["size"])))
