"""A release fails if the API server refuses its Service, or a manifest of a kind that is not simulated."""

import json
import pickle
from base64 import b64encode
from pathlib import Path

import pytest
import yaml

import kschedctl
from tests.support import cli
from tests.support import manifests as m
from tests.support import other_kinds as o
from tests.support.gitops import config_map, helm_release, kustomization, write_pull_request
from tests.support.repository_gate import verdict, write_cluster

pytestmark = pytest.mark.usefixtures("in_tmp_path")

DATA_FIELDS = [("ConfigMap", "data"), ("Secret", "stringData")]
SETUP_JOB = m.manifest(
    "batch/v1", "Job", "setup", m.NAMESPACE, spec={"template": {"spec": m.pod_spec(100, restartPolicy="Never")}}
)
ARGO_CD = {"argocd.argoproj.io/tracking-id": "shop:/RoleBinding:shop/web"}


def weight_of(code, cluster, release, base=None):
    """Return the weight of a gate's finding, if there is one. No value of a Secret may show."""
    command = "gate --no-fixes --base base.json" if base else "gate --no-fixes"
    result = cli.ask_json(command, [m.node("a1"), *cluster], release, base=base or [])
    assert not any(value in result.stdout + result.stderr for value in ("hunter", "aHVudGVy", "54321"))
    return next((each["weight"] for each in result.report["findings"] if each["code"] == code), None)


def refusal(manifest, base=None, cluster=()):
    return weight_of("apply-rejected", cluster, [manifest], base and [base])


def live(manifest, **metadata):
    """Return the object that the API server stores."""
    stored = o.with_metadata(manifest, uid="1", resourceVersion="1", **metadata)
    encoded = {key: b64encode(text.encode()).decode() for key, text in stored.pop("stringData", {}).items()}
    return stored | ({"data": encoded} if encoded else {})


def applied(manifest):
    return live(manifest, annotations={"kubectl.kubernetes.io/last-applied-configuration": json.dumps(manifest)})


@pytest.mark.parametrize("name", o.TWINS)
def test_only_the_invalid_twin_is_refused(name):
    assert [refusal(manifest) for manifest in o.TWINS[name]] == [None, "blocker"]


@pytest.mark.parametrize("name", o.UPDATES | o.VOLUME_UPDATES)
def test_immutable_field_is_compared_with_an_export(name):
    first, valid, invalid = (o.UPDATES | o.VOLUME_UPDATES)[name]

    assert [refusal(manifest, cluster=[live(first)]) for manifest in (valid, invalid)] == [None, "blocker"]


@pytest.mark.parametrize("name", o.REMOVALS)
def test_removal_of_an_immutable_field_is_uncertain(name):
    first, valid, invalid = o.REMOVALS[name]

    assert [refusal(manifest, cluster=[applied(first)]) for manifest in (valid, invalid)] == [None, "unknown"]


@pytest.mark.parametrize(
    ("stored", "written", "expected"),
    [
        (o.frozen("ConfigMap"), o.frozen("ConfigMap", data={"a": "1"}), None),
        (o.frozen("ConfigMap", data={"a": "1"}), o.frozen("ConfigMap", data={"a": "${A}"}), "unknown"),
        (o.frozen("Secret", data={"a": "***HIDDEN***"}), o.frozen("Secret", stringData={"a": "hunter2"}), None),
        (o.frozen("Secret", stringData={"a": "7 bytes long"}), o.frozen("Secret", stringData={"a": "hunter2"}), None),
    ],
    ids=["stripped export", "placeholder", "masked", "elided"],
)
def test_unknown_value_proves_no_change(stored, written, expected):
    assert refusal(written, cluster=[live(stored)]) == expected


def test_reduced_object_is_not_taken_for_the_live_one():
    first, valid, _ = o.VOLUME_UPDATES["Secret"]
    reduced = o.with_metadata(first, uid="1")

    assert refusal(o.with_spec(valid, csi=o.DISK | {"readOnly": True}), cluster=[reduced]) is None


def test_export_outranks_the_base_revision():
    first, _, changed = o.UPDATES["ConfigMap"]

    assert refusal(first, changed, [live(first)]) is None


def test_values_of_an_export_are_neither_kept_nor_stored():
    objects = [applied(o.frozen(kind, **{field: {"password": "hunter2"}})) for kind, field in DATA_FIELDS]
    Path("cluster.json").write_text(json.dumps(m.as_list([m.node("a1"), *objects])))

    cli.run("snapshot", "convert", "cluster.json", "-o", "snapshot.json")

    content = pickle.dumps(kschedctl.Cluster.load("cluster.json")) + Path("snapshot.json").read_bytes()
    assert b"hunter" not in content
    assert b"aHVudGVy" not in content
    assert b"password" not in Path("snapshot.json").read_bytes()


@pytest.mark.parametrize(("kind", "field"), DATA_FIELDS)
@pytest.mark.parametrize(
    ("keys", "others", "expected"),
    [
        (["port"], [], None),
        (["prot"], [], "blocker"),
        ([], [], None),
        (["prot"], [SETUP_JOB], "unknown"),
        (["prot"], [m.manifest("example.com/v1", "Generator", "settings", m.NAMESPACE)], None),
        (["prot"], [m.manifest("v1", kind, "settings", **{field: {"port": ""}}) for kind, field in DATA_FIELDS], None),
    ],
    ids=["present", "misspelled", "without data", "a Job may add it", "generated", "added without a namespace"],
)
def test_key_is_looked_up_in_an_export(kind, field, keys, others, expected):
    spec = m.pod_spec(100)
    reference = {f"{kind[0].lower()}{kind[1:]}KeyRef": {"name": "settings", "key": "port"}}
    spec["containers"][0]["env"] = [{"name": "PORT", "valueFrom": reference}]
    source = live(o.core(kind, "settings", **{field: dict.fromkeys(keys, "hunter2")}))

    assert weight_of("config-missing", [source], [m.deployment("web", 1, spec), *others]) == expected


@pytest.mark.parametrize(
    ("stored", "others", "expected"),
    [
        (o.core("Secret", "database"), [], None),
        (o.core("Secret", "other"), [], "unknown"),
        (o.core("Secret", "other"), [SETUP_JOB], "note"),
        (o.core("Secret", "other"), [o.with_spec(o.ingress(), tls=[{"secretName": "database"}])], "note"),
        (o.core("Secret", "databsae"), [SETUP_JOB], "unknown"),
        (o.core("Secret", "sh.helm.release.v1.web.v1", type="helm.sh/release.v1"), [], "note"),
    ],
    ids=["exists", "absent", "a Job may create it", "an issuer may create it", "misspelled", "only Helm's Secrets"],
)
def test_secret_is_looked_up_in_an_export(stored, others, expected):
    spec = m.pod_spec(100)
    spec["containers"][0]["envFrom"] = [{"secretRef": {"name": "database"}}]

    assert weight_of("config-missing", [live(stored)], [m.deployment("web", 1, spec), *others]) == expected


def node_port(number, name="web", namespace=m.NAMESPACE):
    return o.with_metadata(o.service(o.HTTP | {"nodePort": number}, name=name, type="NodePort"), namespace=namespace)


@pytest.mark.parametrize(
    ("cluster", "release", "base", "expected"),
    [
        ([node_port(30080), node_port(30081, "api")], [], None, None),
        ([], [node_port(30080, "api")], None, "blocker"),
        ([node_port(30080, namespace="blog")], [], None, "blocker"),
        ([node_port(30080, "api")], [], None, "unknown"),
        ([node_port(30080, "api")], [], [node_port(30080, "api")], None),
    ],
    ids=["its own", "in the release", "in another namespace", "may be pruned", "pruned"],
)
def test_node_port_is_allocated_once(cluster, release, base, expected):
    assert weight_of("apply-rejected", map(live, cluster), [*release, node_port(30080)], base) == expected


@pytest.mark.parametrize(("old_type", "expected"), [("LoadBalancer", None), ("ClusterIP", "blocker")])
def test_change_of_type_may_keep_the_fields_of_the_old_one(old_type, expected):
    stored = o.service(type=old_type, **({"externalTrafficPolicy": "Local"} if expected is None else {}))

    assert refusal(o.TWINS["traffic policy"][1], cluster=[live(stored)]) == expected


@pytest.mark.parametrize("store", [live, applied])
@pytest.mark.parametrize(("target", "expected"), [(53, None), (5353, "unknown")])
def test_repeated_ports_are_compared_with_an_export(store, target, expected):
    def dns(target):
        ports = (("TCP", 53), ("UDP", target))
        return o.service(
            *({"name": name.lower(), "port": 53, "protocol": name, "targetPort": to} for name, to in ports)
        )

    assert weight_of("apply-may-fail", [store(dns(53))], [dns(target)]) == expected


@pytest.mark.parametrize(
    ("name", "fields"),
    [
        ("Secret", {"f:data": {"f:a": {}}}),
        ("ConfigMap", {"f:data": {"f:a": {}}}),
        ("Ingress", {"f:spec": {"f:rules": {}}}),
        ("Widget", {"f:spec": {"f:disks": {'k:{"name":"a"}': {"f:size": {}}}}}),
        ("Node", {"f:metadata": {"f:labels": {"f:pool": {}}}}),
        ("Pod", {"f:spec": {"f:containers": {'k:{"name":"main"}': {"f:image": {}}}}}),
    ],
)
def test_conflict_is_found_in_the_managed_fields_of_an_export(name, fields):
    first, edited, harmless = o.CONFLICTS[name]

    def cluster(manager, operation):
        own_entry = {"manager": manager, "operation": operation, "fieldsV1": {"f:metadata": {}}}
        return [
            live(edited, managedFields=[own_entry, {"manager": "other", "operation": "Update", "fieldsV1": fields}])
        ]

    cases = [
        ("kubectl", "Apply", first),
        ("kubectl", "Apply", harmless),
        ("kubectl-client-side-apply", "Update", first),
    ]
    weights = [weight_of("apply-conflict", cluster(*entry), [manifest]) for *entry, manifest in cases]
    assert weights == ["blocker", None, None]


@pytest.fixture
def many_bare_pods(monkeypatch):
    monkeypatch.setattr("kschedctl.sources.loading.object_collector._MAX_DIGESTED_PODS", 0)


def pod_with(**variables):
    return m.pod("web", m.pod_spec(100, env=variables))


@pytest.mark.usefixtures("many_bare_pods")
@pytest.mark.parametrize("stored_as", [applied, live])
@pytest.mark.parametrize(("value", "expected"), [("1", None), ("2", "blocker")])
def test_pod_is_compared_however_many_bare_pods_come_first(stored_as, value, expected):
    assert refusal(pod_with(A=value), cluster=[stored_as(pod_with(A="1"))]) == expected


@pytest.mark.usefixtures("many_bare_pods")
@pytest.mark.parametrize(("value", "is_refused"), [("1", False), ("2", True)])
def test_patch_is_compared_however_many_bare_pods_come_first(value, is_refused):
    patch = [{"op": "add", "path": "/spec/containers/0/env", "value": [{"name": "A", "value": value}]}]
    changes = [{"json-patch": {"object": f"{m.NAMESPACE}/pod/web", "patch": patch}}]
    Path("changes.yaml").write_text(json.dumps(changes))
    cluster = [m.node("a1"), live(pod_with(A="1"))]

    findings = cli.ask_json("simulate --no-fixes --changes changes.yaml", cluster).report["findings"]

    assert any(each["code"] == "apply-rejected" for each in findings) == is_refused


@pytest.mark.parametrize("manager", ["kubectl", "airflow"])
@pytest.mark.parametrize("dump", [json.dumps, yaml.safe_dump])
def test_snapshot_has_the_same_digests_however_many_bare_pods_come_first(request, manager, dump):
    entry = {"manager": manager, "operation": "Apply", "fieldsV1": {"f:spec": {"f:containers": {}}}}
    pod = live(pod_with(A="1"), managedFields=[entry] if manager == "kubectl" else [])
    Path("export").write_text(dump(m.as_list([m.node("a1"), pod])))

    def stored_digests():
        cli.run("snapshot", "convert", "export", "-o", "snapshot.json")
        objects = kschedctl.Cluster.load("snapshot.json").objects
        return next(obj.metadata.kschedctl_digests for obj in objects if obj.name == "web")

    expected = stored_digests()
    request.getfixturevalue("many_bare_pods")

    assert expected
    assert stored_digests() == expected


@pytest.mark.parametrize("name", o.UPDATES)
def test_immutable_field_is_compared_with_the_base_revision(name):
    base, valid, invalid = o.UPDATES[name]

    assert [refusal(valid, base), refusal(invalid, base), refusal(invalid)] == [None, "unknown", None]


@pytest.mark.parametrize(
    "manifest",
    [
        o.ingress("shop.${DOMAIN}"),
        o.ingress("{{ host }}"),
        o.ingress("__HOST__"),
        o.core("Secret", data={"a": "<path:vault/shop#token>"}),
        o.core("Secret", data={"a": "ENC[AES256_GCM,data:a]"}, type="ENC[a]", sops={}),
        o.core("Secret", data={"a": "ENC[AES256_GCM,data:a]"}, immutable="ENC[a]"),
        o.with_metadata(o.service(), labels={"version": "$(VERSION)"}),
        o.with_metadata(o.ingress(pathType=None), annotations={"helm.sh/hook": "test"}),
        m.manifest("networking.k8s.io/v1", "KindOfTheFuture", "web"),
    ],
)
def test_placeholders_tests_and_newer_kinds_are_not_refused(manifest):
    assert refusal(manifest) is None


@pytest.mark.parametrize(
    ("manifest", "expected"),
    [
        (o.service(o.HTTP | {"protocol": "HTTP"}), "blocker"),
        (o.service(o.HTTP | {"name": "HTTP"}), "blocker"),
        (o.network_policy(port={"port": 53, "protocol": "UDP_"}), "blocker"),
        (o.ingress("[shop].example.com"), "blocker"),
        (o.with_metadata(o.service(), labels={"share": "50%"}), "blocker"),
        (o.core("Secret", data={"a": "hunter$2"}), "blocker"),
        (o.ingress("INGRESS_HOST", pathType="prefix"), "blocker"),
        (o.ingress("INGRESS_HOST"), "unknown"),
        (o.core("ConfigMap", "APP_SETTINGS"), "unknown"),
        (o.with_metadata(o.service(), labels={"stage": "PROD"}), None),
    ],
)
def test_capitals_and_brackets_are_judged(manifest, expected):
    assert refusal(manifest) == expected


def test_word_in_capitals_that_was_deployed_before_is_a_variable():
    first = o.ingress("INGRESS_HOST")

    assert refusal(o.ingress("INGRESS_HOST", path="/shop"), first) is None
    assert refusal(o.ingress("OTHER_HOST"), first) == "unknown"


@pytest.mark.parametrize(("key", "base_key", "expected"), [("KMS_KEY", "KMS_KEY", None), ("KMS_KEY", "a", "unknown")])
def test_word_in_capitals_may_stand_for_an_immutable_value(key, base_key, expected):
    def volume(handle):
        return o.volume(iscsi=o.ISCSI | {"iscsiInterface": handle})

    assert refusal(volume(key), volume(base_key), [live(volume("a"))]) == expected


@pytest.mark.parametrize("flaw", [{"pathType": "prefix"}, {"path": 1}])
@pytest.mark.parametrize(
    ("annotations", "expected"),
    [
        ({"helm.sh/hook": "pre-install,pre-upgrade"}, "blocker"),
        ({"argocd.argoproj.io/hook": "PostSync"}, "blocker"),
        ({"helm.sh/hook": "pre-delete"}, None),
        ({"argocd.argoproj.io/hook": "Skip"}, None),
    ],
)
def test_hook_is_judged_if_it_runs(flaw, annotations, expected):
    hooks = (o.with_metadata(each, annotations=annotations) for each in (o.ingress(), o.ingress(**flaw)))

    assert list(map(refusal, hooks)) == [None, expected]


@pytest.mark.parametrize(
    ("operation", "patch_type", "expression", "expected"),
    [
        ("CREATE", "JSONPatch", "[JSONPatch{op: 'remove', path: '/a'}]", None),
        ("DELETE", "JSONPatch", "[]", "blocker"),
        ("CREATE", "ApplyConfiguration", "[]", "blocker"),
        ("CREATE", "JSONPatch", "[JSONPatch{op: 'remove', path: params.path}]", "unknown"),
    ],
)
def test_mutating_policy_is_validated(operation, patch_type, expression, expected):
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": [operation], "resources": ["configmaps"]}
    mutation = {"patchType": patch_type, "jsonPatch": {"expression": expression}}
    spec = {"matchConstraints": {"resourceRules": [rule]}, "mutations": [mutation], "reinvocationPolicy": "Never"}

    assert (
        refusal(m.manifest("admissionregistration.k8s.io/v1beta1", "MutatingAdmissionPolicy", "a", spec=spec))
        == expected
    )


def address_range(cidr):
    return m.manifest("networking.k8s.io/v1", "ServiceCIDR", "more", spec={"cidrs": [cidr]})


@pytest.mark.parametrize(
    ("cluster", "base", "expected"),
    [
        ([], None, "unknown"),
        ([], [address_range("10.1.0.0/16")], "unknown"),
        ([], [address_range("10.0.0.0/16")], None),
        ([live(address_range("10.0.0.0/16"))], None, None),
    ],
    ids=["new", "changed", "as in the base revision", "as in the export"],
)
def test_kind_without_rules_is_uncertain_if_it_changes(cluster, base, expected):
    assert weight_of("apply-may-fail", cluster, [address_range("10.0.0.0/16")], base) == expected


def with_rule(rule, **size):
    names = {"type": "array", "items": {"type": "string", "maxLength": 63}, **size}
    spec = {"type": "object", "properties": {"names": names, "size": {"type": "integer"}}}
    root = {
        "type": "object",
        "properties": {"spec": spec, "status": spec},
        "x-kubernetes-validations": [{"rule": rule}],
    }
    version = {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}}}
    return o.definition(versions=[version | {"schema": {"openAPIV3Schema": root}}])


PATTERN_RULE = "self.spec.names.all(name, name.matches('^[a-z]+$'))"


@pytest.mark.parametrize(
    ("valid", "invalid"),
    [
        (with_rule("self.spec.size > 1"), with_rule("self.spec.size > '1'")),
        (with_rule("self.metadata.name != 'a'"), with_rule("self.metadata.namespace != 'a'")),
        (with_rule(PATTERN_RULE, maxItems=100), with_rule(PATTERN_RULE)),
    ],
    ids=["type", "field", "cost"],
)
def test_rule_of_a_crd_must_compile(valid, invalid):
    assert [refusal(valid), refusal(invalid), refusal(invalid, invalid)] == [None, "unknown", None]


@pytest.mark.parametrize(("size", "expected"), [(3, None), (2, "unknown")])
def test_rule_reads_the_status_in_an_export(size, expected):
    gadget = m.manifest("example.org/v1", "Gadget", "web", m.NAMESPACE, spec={"size": 4})
    cluster = [with_rule("self.spec.size >= self.status.size"), live(gadget | {"status": {"size": 3}})]

    assert refusal(o.with_spec(gadget, size=size), cluster=cluster) == expected


def claim(annotations=(), **spec):
    manifest = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC | spec)
    return o.with_metadata(manifest, annotations=dict(annotations))


BETA_CLASS = {"volume.beta.kubernetes.io/storage-class": "fast"}
LIMITED = m.CLAIM_SPEC["resources"] | {"limits": {"storage": "9Gi"}}
CLONE = {"kind": "PersistentVolumeClaim", "name": "old"}
RESTORE = {"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": "old"}


@pytest.mark.parametrize(
    ("first", "edited"),
    [
        (claim(BETA_CLASS), claim()),
        (claim(resources=LIMITED), claim()),
        (claim(dataSource=CLONE), claim()),
        (claim(dataSource=CLONE), claim(dataSource=RESTORE)),
    ],
    ids=["class annotation", "limit", "source", "kind of source"],
)
@pytest.mark.parametrize("has_base", [False, True])
def test_claim_may_not_lose_an_immutable_field(first, edited, has_base):
    own_annotations = applied(first)["metadata"]["annotations"] if not has_base else {}
    stored = live(first, annotations=first["metadata"]["annotations"] | own_annotations)

    def is_stopped(manifest):
        codes = ("apply-rejected", "apply-may-fail")
        return any(weight_of(code, [stored], [manifest], [first] * has_base) for code in codes)

    assert (is_stopped(first), is_stopped(edited)) == (False, True)


@pytest.mark.parametrize(("address", "expected"), [("192.0.2.1", None), ("192.0.2.2", "blocker")])
def test_client_side_apply_adds_no_copy_of_a_host_alias(address, expected):
    def pod(*addresses):
        return m.pod("web", m.pod_spec(100, hostAliases=[{"ip": each, "hostnames": ["db"]} for each in addresses]))

    assert refusal(pod("192.0.2.1", address), cluster=[applied(pod("192.0.2.1"))]) == expected


@pytest.mark.parametrize(
    ("name", "annotations", "expected"),
    [
        ("role", ARGO_CD, False),
        ("ConfigMap", ARGO_CD, True),
        ("ConfigMap", {"kustomize.toolkit.fluxcd.io/force": "enabled"}, False),
        ("ConfigMap", {"kustomize.toolkit.fluxcd.io/ssa": "IfNotPresent"}, False),
        ("Secret", {"helm.sh/hook": "pre-upgrade"}, False),
    ],
)
def test_deploy_tool_may_recreate_or_spare_the_object(name, annotations, expected):
    base, _, changed = (o.with_metadata(each, annotations=annotations) for each in o.UPDATES[name])

    assert bool(refusal(changed, base)) == expected


@pytest.mark.parametrize(("spec", "is_valid"), o.WIDGET_SPECS)
def test_custom_resource_is_held_against_the_crd_of_an_export(spec, is_valid):
    assert refusal(o.widget(spec), cluster=[o.WIDGET_CRD]) == (None if is_valid else "unknown")


@pytest.mark.parametrize(("size", "expected"), [(3, None), ("3", "unknown")])
def test_crd_of_the_release_replaces_that_of_the_cluster(size, expected):
    old_crd = json.loads(json.dumps(o.WIDGET_CRD).replace('"integer"', '"string"'))

    assert weight_of("apply-rejected", [old_crd], [o.WIDGET_CRD, o.widget({"size": size})]) == expected


@pytest.mark.parametrize("name", o.WIDGET_UPDATES)
def test_transition_rule_reads_the_export_or_the_base_revision(name):
    first, valid, invalid = map(o.widget, o.WIDGET_UPDATES[name])

    assert [refusal(each, cluster=[o.WIDGET_CRD, live(first)]) for each in (valid, invalid)] == [None, "unknown"]
    assert [refusal(each, first, [o.WIDGET_CRD]) for each in (valid, invalid)] == [None, "unknown"]
    assert refusal(invalid, cluster=[o.WIDGET_CRD]) is None


@pytest.mark.parametrize(
    ("stored", "written"),
    [
        ({}, {"interval": "${INTERVAL}", "listener": {"protocol": "${PROTOCOL}", "tls-mode": "a"}}),
        ({"percent": 101}, {"percent": 101, "size": 1}),
        ({"target": {"name": "from-a-webhook"}}, {"target": {}}),
        ({"storage": {"className": "from-a-webhook"}}, {"storage": {}}),
        ({"storage": {"className": "fast"}}, {"storage": {"className": "${CLASS}"}}),
    ],
    ids=["placeholders", "ratcheting", "kept field", "kept immutable field", "replaced later"],
)
def test_custom_resource_passes_what_the_server_may_accept(stored, written):
    assert refusal(o.widget(written), cluster=[o.WIDGET_CRD, live(o.widget(stored))]) is None


@pytest.mark.parametrize(
    ("stored", "base", "written", "expected"),
    [
        (None, None, {"few": [1]}, "unknown"),
        (None, None, {"size": 1}, None),
        ({"few": [1]}, None, {"few": [2]}, "unknown"),
        ({"few": [1]}, None, {"few": [1], "size": 2}, None),
        (None, {"few": [1]}, {"few": [2]}, "unknown"),
        (None, {"few": [1]}, {"few": [1], "size": 2}, None),
        ({"few": [2]}, {"few": [1]}, {"few": [1], "size": 2}, None),
    ],
)
def test_unsupported_rule_has_a_say_only_on_a_new_value(stored, base, written, expected):
    cluster = [o.WIDGET_CRD, *([live(o.widget(stored))] if stored else [])]

    assert weight_of("apply-may-fail", cluster, [o.widget(written)], base and [o.widget(base)]) == expected


def test_error_in_a_custom_resource_does_not_show_its_value():
    assert refusal(o.widget({"interval": "hunter2"}), cluster=[o.WIDGET_CRD]) == "unknown"


@pytest.mark.parametrize(
    ("spec", "annotations", "base", "expected"),
    [
        ({"extra": {"sise": 1}}, {}, None, None),
        ({"sise": 1}, {}, None, "unknown"),
        ({"sise": 1}, {}, [o.widget({"sise": 2})], None),
        ({"sise": 1}, {"argocd.argoproj.io/sync-options": "ServerSideApply=false"}, None, None),
    ],
    ids=["preserved", "misspelled", "deployed before", "dropped by the tool"],
)
def test_unknown_field_of_a_custom_resource(spec, annotations, base, expected):
    manifest = o.with_metadata(o.widget(spec), annotations=annotations)

    assert weight_of("apply-may-fail", [o.WIDGET_CRD], [manifest], base) == expected


@pytest.mark.needs("git", "kustomize")
@pytest.mark.parametrize(
    ("variables", "expected"),
    [({"substituteFrom": [{"kind": "Secret", "name": "vars"}]}, "yes"), ({"substitute": {"API_KEY": "a-b"}}, "no")],
    ids=["only in the cluster", "known"],
)
def test_guess_for_a_flux_variable_is_not_judged(variables, expected):
    def files(name):
        secret = o.core("Secret", name, data={"key": "${API_KEY}"})
        return {"root/app.yaml": [kustomization(postBuild=variables)], "apps/secret.yaml": [secret]}

    write_cluster()
    write_pull_request(files("old"), files("new"))

    assert verdict("root") == expected


@pytest.mark.needs("git", "kustomize")
@pytest.mark.parametrize(
    ("spec", "old_host", "expected"),
    [
        ({}, "a.io", "unknown"),
        ({"postBuild": {"substitute": {"DOMAIN": "a.io"}}}, "a.io", "yes"),
        ({}, "old.${DOMAIN}", "yes"),
    ],
    ids=["no postBuild", "substituted", "deployed before"],
)
def test_variable_needs_a_kustomization_that_substitutes_it(spec, old_host, expected):
    def files(host):
        return {"root/app.yaml": [kustomization(**spec)], "apps/ingress.yaml": [o.ingress(host)]}

    write_cluster()
    write_pull_request(files(old_host), files("shop.${DOMAIN}"))

    assert verdict("root") == expected


UNSEEN_VARIABLES = {"substituteFrom": [{"kind": "Secret", "name": "vars"}]}


@pytest.mark.needs("git", "kustomize")
@pytest.mark.parametrize(("protocol", "expected"), [("TCP", "yes"), ("tcp", "no")])
def test_guess_does_not_excuse_another_field_of_its_object(protocol, expected):
    def files(protocol):
        service = o.service({"port": "${PORT}", "protocol": protocol}, type="${TYPE}")
        return {"root/app.yaml": [kustomization(postBuild=UNSEEN_VARIABLES)], "apps/service.yaml": [service]}

    write_cluster()
    write_pull_request(files("UDP"), files(protocol))

    assert verdict("root") == expected


@pytest.mark.needs("git", "kustomize", "helm")
@pytest.mark.parametrize(
    ("values", "change", "expected"),
    [
        ({"values": {"path": "${ROOT_PATH}"}}, {"pathType": "Exact"}, "yes"),
        ({"valuesFrom": [{"kind": "ConfigMap", "name": "values"}]}, {"pathType": "Exact"}, "yes"),
        ({"valuesFrom": [{"kind": "Secret", "name": "vars"}]}, {"pathType": "Exact"}, "yes"),
        ({"valuesFrom": [{"kind": "Secret", "name": "vars", "targetPath": "path"}]}, {"pathType": "Exact"}, "yes"),
        ({"values": {"path": "${ROOT_PATH}"}}, {"pathType": "exact"}, "unknown"),
        ({"values": {"path": "/"}}, {"pathType": "exact"}, "no"),
    ],
    ids=["inline", "through a ConfigMap", "missing values", "missing value", "new error", "chart without a guess"],
)
def test_guess_reaches_only_the_chart_that_reads_it(values, change, expected):
    template = "chart/templates/ingress.yaml"
    base = {
        "root/app.yaml": [kustomization(postBuild=UNSEEN_VARIABLES)],
        "apps/all.yaml": [helm_release(**values), config_map("values", "shop", **{"values.yaml": "path: ${OTHER}"})],
        "chart/Chart.yaml": "{apiVersion: v2, name: api, version: 1.0.0}",
        template: [o.ingress(path="{{ .Values.path }}")],
    }
    write_cluster()
    write_pull_request(base, {template: [o.ingress(path="{{ .Values.path }}", **change)]})

    assert verdict("root") == expected
