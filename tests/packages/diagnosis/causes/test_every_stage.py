"""Whichever stage blocks a workload, every command names the same cause and the same settings."""

import json
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support import kueue
from tests.support import manifests as m
from tests.support.blocked_questions import DRAIN_QUESTIONS, QUESTIONS, ask_about_web, named_settings
from tests.support.causes import SPEC, run
from tests.support.check_cases import CASES
from tests.support.check_cases.common import enforcing

pytestmark = pytest.mark.usefixtures("in_tmp_path")
CPU = ("Deployment", f"{SPEC}/containers/0/resources/requests/cpu")
POLICIES = "admissionregistration.k8s.io/v1"
POD_CREATION = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
POLICY = {"matchConstraints": {"resourceRules": [POD_CREATION]}, "validations": [{"expression": "false"}]}
BINDING = {"policyName": "rules", "validationActions": ["Deny"]}
LIMITS = {"limits": [{"type": "Container", "min": {"cpu": "1"}}]}
# `check` leaves it open what another scheduler does with a pod.
WITHOUT_CHECK = tuple(question for question in QUESTIONS if question != "check")


class Fault(NamedTuple):
    stage: str
    settings: set
    objects: tuple = ()
    pod: dict | None = None
    questions: tuple = tuple(QUESTIONS)


FAULTS = {
    "QuotaExceeded": Fault(
        "create", {("ResourceQuota", "/spec/hard/requests.cpu"), CPU}, (m.quota({"requests.cpu": "400m"}),)
    ),
    "PdbBlocks": Fault(
        "evict",
        {("PodDisruptionBudget", "/spec/minAvailable"), ("Deployment", "/spec/replicas")},
        (m.pdb("web", minAvailable=2),),
        questions=tuple(DRAIN_QUESTIONS),
    ),
    "NodeSelector": Fault(
        "schedule",
        {("Deployment", f"{SPEC}/nodeSelector/disk"), ("Node", "/metadata/labels/disk")},
        pod={"nodeSelector": {"disk": "ssd"}},
    ),
    "OutsideLimitRange": Fault(
        "create",
        {("LimitRange", "/spec/limits/0/min/cpu"), CPU},
        (m.manifest("v1", "LimitRange", "bounds", m.NAMESPACE, spec=LIMITS),),
    ),
    "MissingReference": Fault(
        "create",
        {("Deployment", f"{SPEC}/runtimeClassName"), ("RuntimeClass", "")},
        (m.manifest("node.k8s.io/v1", "RuntimeClass", "other", handler="runc"),),
        {"runtimeClassName": "sandbox"},
    ),
    "PodSecurityViolated": Fault(
        "create",
        {("Namespace", "/metadata/labels/pod-security.kubernetes.io~1enforce"), ("Deployment", f"{SPEC}/hostPID")},
        (enforcing("baseline"),),
        {"hostPID": True},
    ),
    "PolicyDenied": Fault(
        "create",
        {("ValidatingAdmissionPolicy", "/spec/validations/0")},
        (
            m.manifest(POLICIES, "ValidatingAdmissionPolicy", "rules", spec=POLICY),
            m.manifest(POLICIES, "ValidatingAdmissionPolicyBinding", "rules", spec=BINDING),
        ),
    ),
    "SchedulingGated": Fault(
        "hold",
        {("Deployment", f"{SPEC}/schedulingGates")},
        pod={"schedulingGates": [{"name": "example.com/wait"}]},
        # For a simulation, the running pods show that the gate gets removed.
        questions=("explain", "explain-name", "preempt"),
    ),
    "OtherScheduler": Fault(
        "schedule", {("Deployment", f"{SPEC}/schedulerName")}, pod={"schedulerName": "other"}, questions=WITHOUT_CHECK
    ),
    "KubeletRejects": Fault(
        "start",
        {("Deployment", f"{SPEC}/nodeName")},
        pod={"nodeName": "a3", "nodeSelector": {"disk": "ssd"}},
        # The commands about single pods run the filters on that node instead.
        questions=("simulate", "gate", "plan", "survives", *DRAIN_QUESTIONS),
    ),
    "InvalidPod": Fault(
        "apply",
        {("Deployment", f"{SPEC}/tolerations/0/operator")},
        pod={"tolerations": [{"key": "a", "operator": "Has"}]},
        questions=("explain", "preempt", "simulate", "gate", "plan"),
    ),
}


def entry_for(question, fault):
    report = ask_about_web(question, fault.objects, fault.pod, "-o", "json", "--no-fixes").report
    return next(iter(report["blocked"]), None)


@pytest.mark.slow
@pytest.mark.parametrize("cause", FAULTS)
def test_every_command_names_the_same_settings(cause):
    fault = FAULTS[cause]

    entries = {question: entry_for(question, fault) for question in fault.questions}

    causes = {question: entry and (entry["stage"], entry["cause"]["type"]) for question, entry in entries.items()}
    assert causes == dict.fromkeys(entries, (fault.stage, cause))
    settings = {question: named_settings(entry) for question, entry in entries.items()}
    assert settings == dict.fromkeys(entries, settings[fault.questions[0]] | fault.settings)


@pytest.mark.parametrize(
    ("question", "code", "during"),
    [
        ("simulate", "NodeSelector", None),
        ("capacity", "unschedulable", None),
        ("survives", "survives", "node-loss"),
        ("drainable", "drainable", "drain"),
        ("upgradable", "upgradable", "upgrade"),
        ("check", "NodeSelector", "pod-deletion"),
    ],
)
def test_command_keeps_its_general_code_and_names_the_event(question, code, during):
    entry = entry_for(question, FAULTS["NodeSelector"])

    assert (entry["cause"]["code"], entry["during"]) == (code, during)


@pytest.mark.parametrize("question", ["explain", "gate"])
def test_one_fix_meets_several_rules_and_is_only_assumed(question):
    objects = [enforcing("restricted"), m.quota({"requests.cpu": "400m"})]

    fix = ask_about_web(question, objects, None, "-o", "json").report["fixes"][0]

    assert (fix["proof"], [change["object"]["kind"] for change in fix["changes"]]) == (
        "assumed",
        ["Deployment", "ResourceQuota"],
    )


def test_pod_that_asks_for_root_gets_no_security_context():
    pod = {"securityContext": {"runAsUser": 0}}

    assert ask_about_web("drain", [enforcing("restricted")], pod, "-o", "json").report["fixes"] == []


def test_capacity_counts_the_template_that_a_change_gives():
    patch = [{"op": "add", "path": CPU[1], "value": "64"}]
    change = {"json-patch": {"object": f"{m.NAMESPACE}/deployment/web", "patch": patch}}
    Path("changes.json").write_text(json.dumps([change]))

    report = ask_about_web("capacity", (), None, "--changes", "changes.json", "-o", "json").report

    assert (report["verdict"], report["sets"]) == ("no", 0)


@pytest.mark.parametrize("command", ["explain", "preempt", "simulate", "gate", "capacity", "plan"])
def test_queue_that_holds_a_job_is_its_cause(command):
    cluster = [m.node("a1"), kueue.flavor(), kueue.cluster_queue(cpu=1), kueue.local_queue()]

    (entry,) = run(command, cluster, kueue.job(cpu=2000), flags=("--no-fixes", "-o", "json")).report["blocked"]

    assert (entry["stage"], entry["cause"]["type"], entry["cause"]["code"]) == (
        "hold",
        "QueueHolds",
        "kueue-exceeds-maximum",
    )


@pytest.mark.parametrize("name", ["other node", "single pod"])
def test_attached_volume_names_its_access_modes(name):
    _, case = CASES["multi-attach"][name]

    (entry,) = case.run().report["blocked"]

    assert (entry["stage"], entry["cause"]["type"]) == ("start", "MultiAttach")
    assert ("PersistentVolumeClaim", "/spec/accessModes") in named_settings(entry)


@pytest.mark.parametrize(("name", "proofs"), [("not in a full list", ["assumed"]), ("after its hook", [])])
def test_service_account_is_created_unless_the_release_has_it(name, proofs):
    _, case = CASES["service-account-missing"][name]

    assert [fix["proof"] for fix in case.run().report["fixes"]] == proofs
