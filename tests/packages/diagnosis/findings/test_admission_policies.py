"""Admission policies: a denial is a blocker, a gap in the input is an unknown, and a healthy twin passes."""

import json
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from kschedctl.cel import policy_scope
from kschedctl.control_plane.admission.dry_run import DryRunAnswer, DryRunOutcome, DryRunResults, ObjectName
from kschedctl.operations.shared.inputs import manifests
from tests.support import manifests as m
from tests.support.cli import exit_code
from tests.support.findings import BASE, SPEC, YES, live_deployment, outcome, report_of, service
from tests.support.input_files import write_list
from tests.support.reference_cluster import policy, webhook

DENIED = (1, {"admission-policy"})
UNKNOWN = (2, {"admission-policy"})
MUTATED = (2, {"mutation-unknown"})
WEB = m.deployment("web", 2, SPEC)
IS_ADMIN = "request.userInfo.username == 'admin'"
PARAMETERS = {"paramKind": {"apiVersion": "v1", "kind": "ConfigMap"}}


def gate(run_on, policies, release=(WEB,)):
    return outcome(run_on, "gate", [*BASE, *policies], release)


@pytest.mark.parametrize(
    ("resource", "expression", "expected"),
    [
        ("deployments", "object.spec.replicas < 2", DENIED),
        ("deployments", "object.spec.strategy.rollingUpdate.maxSurge == '25%'", YES),
        ("deployments", "object.spec.paused", DENIED),
        ("deployments", IS_ADMIN, UNKNOWN),
        ("deployments", f"object.spec.replicas == 2 || {IS_ADMIN}", YES),
        ("deployments", f"object.spec.paused || {IS_ADMIN}", UNKNOWN),
        ("deployments", f"{IS_ADMIN} && object.spec.replicas == 1", DENIED),
        ("deployments", "authorizer.group('').resource('pods').check('get').allowed()", UNKNOWN),
        ("deployments", "true || authorizer.serviceAccount('a', 'b').path('/').check('get').allowed()", YES),
        ("pods", "has(object.spec.imagePullSecrets)", UNKNOWN),
        ("deployments", "has(object.metadata.uid)", UNKNOWN),
        ("deployments", "has(namespaceObject.metadata.annotations)", DENIED),
        ("deployments", "format.dns1123Label().validate('a').hasValue()", DENIED),
        ("deployments", "format.labelValue().validate(string('-')).value().size() == 1", YES),
        ("deployments", "format.uuid().validate('a').hasValue()", UNKNOWN),
        ("deployments", "quantity('1500m').asApproximateFloat() < 2", YES),
        ("deployments", "[1, 2, 2].indexOf(2) + ['a'].lastIndexOf('b') == 0 && 'ab'.indexOf('b') == 1", YES),
        ("deployments", "object.metadata.name.indexOf('e') == 1", YES),
        ("deployments", "", UNKNOWN),
        ("deployments", "((", UNKNOWN),
        ("replicasets", "!('pod-template-hash' in object.metadata.labels)", DENIED),
        ("pods", "request.userInfo.username.endsWith(':replicaset-controller')", YES),
        ("pods", "object.spec.serviceAccountName != 'default'", DENIED),
        ("services", "false", YES),
    ],
)
def test_verdict(run_on, resource, expression, expected):
    assert gate(run_on, policy("p", [resource], expression)) == expected


@pytest.mark.parametrize("question", ["explain", "simulate", "gate"])
@pytest.mark.parametrize(("resource", "stage"), [("deployments", "apply"), ("pods", "create")])
def test_denial_names_its_stage_and_validation(run_on, question, resource, stage):
    code, report = report_of(run_on, question, [*BASE, *policy("p", [resource], "true", "false")], [WEB])
    denials = [finding for finding in report["findings"] if finding["code"] == "admission-policy"]
    assert (code, [(finding["stage"], finding["weight"]) for finding in denials]) == (1, [(stage, "blocker")])
    settings = [setting for entry in report["blocked"] for setting in entry["cause"]["settings"]]
    assert ("p", "/spec/validations/1") in [(setting["object"]["name"], setting["path"]) for setting in settings]


@pytest.mark.parametrize(("expression", "expected"), [("true", YES), ("false", UNKNOWN)])
def test_unknown_match_condition_matters_only_if_a_validation_fails(run_on, expression, expected):
    conditions = [{"name": "admin", "expression": IS_ADMIN}]
    assert gate(run_on, policy("p", ["deployments"], expression, matchConditions=conditions)) == expected


@pytest.mark.parametrize(("maximum", "expected"), [("1", DENIED), ("2", YES), (None, UNKNOWN)])
def test_parameters_come_from_the_release(run_on, maximum, expected):
    policies = policy("p", ["deployments"], "object.spec.replicas <= int(params.data.max)", **PARAMETERS)
    policies[1]["spec"]["paramRef"] = {"name": "limits", "parameterNotFoundAction": "Deny"}
    parameters = m.manifest("v1", "ConfigMap", "limits" if maximum else "other", m.NAMESPACE, data={"max": maximum})
    assert gate(run_on, policies, [WEB, parameters]) == expected


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("object.spec.replicas <= oldObject.spec.replicas", DENIED),
        ("object.spec.selector == oldObject.spec.selector", YES),
        ("object.spec.template == oldObject.spec.template", UNKNOWN),
    ],
)
def test_old_object_has_only_stored_fields(run_on, expression, expected):
    assert gate(run_on, [*live_deployment(), *policy("p", ["deployments"], expression)]) == expected


@pytest.mark.parametrize(("expression", "expected"), [("true", YES), ("false", UNKNOWN)])
def test_webhook_may_prevent_a_denial(run_on, expression, expected):
    mutator = webhook("Mutating", "defaults.example.com", "default/defaults", "", ["pods"], failurePolicy="Ignore")
    assert gate(run_on, [mutator, *policy("p", ["pods"], expression)]) == expected


def test_policy_in_the_release_is_certain_only_if_it_is_already_in_force(run_on):
    policies = policy("p", ["pods"], "false")
    assert gate(run_on, [], [WEB, *policies]) == UNKNOWN
    assert gate(run_on, policy("p", ["pods"], "false", failurePolicy="Fail"), [WEB, *policies]) == DENIED


@pytest.mark.parametrize(
    ("manifest", "expression", "expected"),
    [
        (m.manifest("v1", "Secret", "a", m.NAMESPACE), "has(object.data)", UNKNOWN),
        (m.manifest("v1", "Secret", "a", m.NAMESPACE), "object.metadata.name == 'b'", DENIED),
        (m.manifest("cert-manager.io/v1", "Issuer", "a", m.NAMESPACE, spec={}), "has(object.spec.ca)", UNKNOWN),
        # A ConfigMap has no field x, which kubectl rejects by default.
        (
            m.manifest("v1", "ConfigMap", "a", m.NAMESPACE, x={1: [None, {2: 10**30}]}),
            "has(object.x)",
            (2, {"admission-policy", "apply-may-fail"}),
        ),
        (m.manifest("v1", "ConfigMap", "a", m.NAMESPACE, data={"x": "1"}), "has(object.data)", YES),
    ],
)
def test_other_kinds(run_on, manifest, expression, expected):
    assert gate(run_on, policy("p", [f"{manifest['kind'].lower()}s"], expression), [WEB, manifest]) == expected


@pytest.mark.parametrize("question", ["drain", "drainable"])
@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("object.spec.containers.all(c, has(c.resources.limits))", DENIED),
        ("object.spec.containers.all(c, has(c.resources.requests))", YES),
        ("object.spec.containers.all(c, has(c.securityContext))", DENIED),
        ("object.spec.containers.all(c, !has(c.securityContext))", YES),
        ("has(object.metadata.generateName) && object.metadata.ownerReferences[0].blockOwnerDeletion", YES),
    ],
)
def test_replacement_pod_has_all_fields_of_a_dump(run_on, question, expression, expected):
    cluster = [*BASE, *live_deployment(), *policy("p", ["pods"], expression)]
    code, ids = outcome(run_on, question, cluster, [service()])
    assert (code, ids - {"drain-blocked", "drainable"}) == expected


@pytest.mark.parametrize(
    ("patch", "expected"),
    [("spec: Object.spec{nodeSelector: {'a': 'b'}}", MUTATED), ("metadata: Object.metadata{labels: {'a': 'b'}}", YES)],
)
def test_mutating_policy_is_unknown_if_it_can_change_scheduling(run_on, patch, expected):
    mutation = {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": f"Object{{{patch}}}"}}
    policies = policy("p", ["pods"], mutations=[mutation])
    del policies[0]["spec"]["validations"], policies[1]["spec"]["validationActions"]
    assert (
        gate(run_on, [obj | {"kind": obj["kind"].replace("Validating", "Mutating")} for obj in policies]) == expected
    )


def test_missing_cel_library_is_an_unknown(run_on, monkeypatch):
    monkeypatch.setitem(sys.modules, "cel_expr_python", None)
    policy_scope._environment.cache_clear()
    policy_scope._compile.cache_clear()
    assert gate(run_on, policy("p", ["pods"], "true")) == UNKNOWN


@pytest.mark.parametrize(("image", "expected"), [("mirror.example/app:1", YES), ("example.com/app:1", UNKNOWN)])
def test_running_pod_shows_whether_a_webhook_prevents_a_denial(run_on, image, expected):
    mutator = webhook("Mutating", "mirror.example.com", "default/mirror", "", ["pods"], failurePolicy="Ignore")
    policies = policy("p", ["pods"], "object.spec.containers.all(c, c.image.startsWith('mirror.'))")
    cluster = [*BASE, *live_deployment(pod_spec=m.pod_spec(500, image=image)), mutator, *policies]
    assert outcome(run_on, "drain", cluster) == expected


@pytest.mark.parametrize(("outcome_name", "expected"), [("ACCEPTED", []), ("SKIPPED", ["admission-policy"])])
def test_decisive_dry_run_outranks_the_evaluation(run_on, monkeypatch, outcome_name, expected):
    answers = {ObjectName("Deployment", m.NAMESPACE, "web"): DryRunAnswer(DryRunOutcome[outcome_name])}
    load = manifests.load_manifests
    monkeypatch.setattr(
        manifests, "load_manifests", lambda *a, **k: replace(load(*a, **k), dry_run=DryRunResults(answers, answers))
    )
    _, codes = outcome(run_on, "simulate", [*BASE, *policy("p", ["pods", "deployments"], "false")], [WEB])
    assert [code for code in codes if code == "admission-policy"] == expected


def test_custom_parameter_without_a_namespace_may_be_cluster_scoped(run_on):
    kind = {"apiVersion": "cert-manager.io/v1", "kind": "Limits"}
    policies = policy("p", ["deployments"], "object.spec.replicas <= params.max", paramKind=kind)
    policies[1]["spec"]["paramRef"] = {"name": "limits", "parameterNotFoundAction": "Deny"}
    assert gate(run_on, policies, [WEB, m.manifest(*kind.values(), "limits", max=1)]) == DENIED


@pytest.mark.parametrize(("flags", "expected"), [((), 1), (("--redact", "names"), 2)])
@pytest.mark.usefixtures("certain_answers")
def test_snapshot_keeps_a_denial_and_a_redacted_one_is_unknown(in_tmp_path, flags, expected):
    policies = policy("p", ["pods"], "object.metadata.labels.app != 'web'")
    write_list("c.json", [*BASE, *policies])
    Path("m.json").write_text(json.dumps(m.workload("Deployment", "web", SPEC, "default")))
    assert exit_code("snapshot", "convert", "c.json", "-o", "s.json", *flags) == 0
    assert exit_code("explain", "m.json", "-c", "s.json") == expected


@pytest.mark.parametrize(
    ("name", "action", "expected"), [("other", "Deny", DENIED), ("other", "Allow", YES), ("limits", "Deny", YES)]
)
def test_parameter_that_the_cluster_lacks(run_on, name, action, expected):
    policies = policy("p", ["deployments"], "params.data.allow == 'yes'", **PARAMETERS)
    policies[1]["spec"]["paramRef"] = {"name": "limits", "parameterNotFoundAction": action}
    config_maps = [
        m.manifest("v1", "ConfigMap", config_map_name, m.NAMESPACE, data={"allow": "yes"})
        for config_map_name in ("kube-root-ca.crt", name)
    ]
    assert gate(run_on, [*policies, *config_maps]) == expected
