from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.admission.validation.document import name_document
from kschedctl.control_plane.admission.validation.metadata import validate_object_name
from kschedctl.objects.pod import Pod
from tests.support.admission import admit_in_context, container, existing, limit_range, pod, priority_class
from tests.support.builders import admission_context

CONTEXT = admission_context(
    priority_classes=[priority_class("usual", 50, globalDefault=True)],
    limit_ranges=[limit_range("a", {"type": "Container", "defaultRequest": {"cpu": "1"}})],
)


def test_identical_pod_specs_are_shared_across_nodes() -> None:
    admission = ExistingPodAdmission(CONTEXT)
    on_n1 = admission.admit_existing(pod("a", nodeName="n1"))
    on_n2 = admission.admit_existing(pod("b", nodeName="n2", labels={"x": "y"}))
    assert on_n1.spec is on_n2.spec
    assert (on_n1.node_name, on_n2.node_name, on_n1.spec.node_name) == ("n1", "n2", "")


def test_new_pod_shares_the_spec_of_an_identical_existing_pod() -> None:
    admission = ExistingPodAdmission(admission_context())
    candidate = admit_in_context(admission, pod("a"))
    assert isinstance(candidate, AdmittedPod)
    assert candidate.spec is admission.admit_existing(pod("b", nodeName="n1")).spec


@pytest.mark.parametrize(
    "source",
    [
        pytest.param({"projected": {}}, id="projected"),
        pytest.param({"configMap": {"name": "c"}}, id="configMap"),
        pytest.param({"secret": {"secretName": "s"}}, id="secret"),
        pytest.param({"emptyDir": {}}, id="emptyDir"),
    ],
)
def test_pods_differing_only_in_ignored_volume_names_share_a_spec(source: dict[str, Any]) -> None:
    admission = ExistingPodAdmission(admission_context())
    first, second = (pod(name, volumes=[{"name": f"token-{name}", **source}]) for name in "ab")
    candidate = admit_in_context(admission, first)
    assert isinstance(candidate, AdmittedPod)
    assert candidate.spec is admission.admit_existing(second).spec


def test_pods_differing_only_in_hostname_share_a_spec() -> None:
    admission = ExistingPodAdmission(admission_context())
    candidate = admit_in_context(admission, pod("web-0", hostname="web-0", subdomain="web"))
    assert isinstance(candidate, AdmittedPod)
    assert candidate.spec is admission.admit_existing(pod("web-1", hostname="web-1", subdomain="web")).spec


def test_new_pod_with_invalid_hostname_is_rejected() -> None:
    assert isinstance(
        admit_in_context(ExistingPodAdmission(admission_context()), pod(hostname="no_name")), AdmissionRejection
    )


def test_admission_keeps_pvc_volumes_and_drops_secret_volumes() -> None:
    volumes = [{"name": "t", "secret": {}}, {"name": "data", "persistentVolumeClaim": {"claimName": "d"}}]
    admitted = ExistingPodAdmission(admission_context()).admit_existing(pod(volumes=volumes))
    assert [volume.name for volume in admitted.spec.volumes] == ["data"]


def test_new_pod_with_duplicate_volume_names_is_rejected() -> None:
    volumes = [{"name": "same", "secret": {}}, {"name": "same", "emptyDir": {}}]
    assert isinstance(
        admit_in_context(ExistingPodAdmission(admission_context()), pod(volumes=volumes)), AdmissionRejection
    )


def test_new_pod_keeps_its_node_name() -> None:
    candidate = admit_in_context(ExistingPodAdmission(CONTEXT), pod("a", nodeName="n1"))
    assert isinstance(candidate, AdmittedPod)
    assert (candidate.node_name, candidate.spec.node_name) == ("n1", "")


def test_limit_range_defaults_do_not_leak_to_other_namespaces() -> None:
    admission = ExistingPodAdmission(CONTEXT)
    admitted_pod = [admit_in_context(admission, pod(namespace=namespace)) for namespace in ("default", "prod")]
    requests = [m.spec.containers[0].resources.requests for m in admitted_pod if isinstance(m, AdmittedPod)]
    assert requests == [{"cpu": "1"}, {}]


def test_admitted_pod_exposes_metadata_priority_and_nominated_node() -> None:
    source = msgspec.convert(
        {
            "metadata": {"name": "p", "labels": {"a": "b"}, "deletionTimestamp": "2026-01-01T00:00:00Z"},
            "spec": {"priority": 3},
            "status": {"nominatedNodeName": "n1"},
        },
        Pod,
    )
    admitted_pod = existing(source)
    assert (admitted_pod.full_name, admitted_pod.uid, admitted_pod.labels) == (
        "default/p",
        "default/p",
        {"a": "b"},
    )
    assert (admitted_pod.priority, admitted_pod.preemption_policy) == (3, "PreemptLowerPriority")
    assert admitted_pod.is_terminating
    assert admitted_pod.nominated_node_name == "n1"
    assert admitted_pod.source is source


_RESOURCES = st.fixed_dictionaries(
    {},
    optional={
        "requests": st.dictionaries(st.sampled_from(["cpu", "memory"]), st.sampled_from(["1", "100m", "1Gi"])),
        "limits": st.dictionaries(
            st.sampled_from(["cpu", "memory", "hugepages-2Mi"]), st.sampled_from(["2", "2Gi", "4Mi"])
        ),
    },
)
_TERM = st.fixed_dictionaries(
    {"topologyKey": st.just("zone")},
    optional={
        "labelSelector": st.just({"matchLabels": {"app": "x"}}),
        "matchLabelKeys": st.just(["app", "absent"]),
        "mismatchLabelKeys": st.just(["tier"]),
    },
)
_SPECS: st.SearchStrategy[dict[str, Any]] = st.fixed_dictionaries(
    {"containers": st.lists(_RESOURCES.map(lambda r: container(resources=r)), min_size=1, max_size=3)},
    optional={
        "resources": _RESOURCES,
        "hostNetwork": st.booleans(),
        "nodeName": st.sampled_from(["n1", "n2"]),
        "priority": st.integers(0, 9),
        "priorityClassName": st.sampled_from(["usual", "unknown"]),
        "tolerations": st.lists(
            st.sampled_from([{"operator": "Exists"}, {"key": "node.kubernetes.io/not-ready", "effect": "NoExecute"}])
        ),
        "affinity": _TERM.map(lambda t: {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [t]}}),
    },
)


@given(_SPECS)
def test_admitting_an_admitted_pod_changes_nothing(spec: dict[str, Any]) -> None:
    first = existing(pod(labels={"app": "x", "tier": "front"}, **spec), CONTEXT)
    again = existing(Pod(metadata=first.metadata, spec=first.spec), CONTEXT)
    assert again.spec == first.spec


@pytest.mark.parametrize("prefix", ["", "web-", "Web-"])
@pytest.mark.parametrize("name", ["", "web.1", "Web", "web\n", pytest.param("a" * 254, id="long")])
def test_admission_reports_the_same_name_errors_as_the_validator(name: str, prefix: str) -> None:
    metadata = msgspec.structs.replace(pod("a").metadata, name=name, generate_name=prefix)
    result = admit_in_context(ExistingPodAdmission(CONTEXT), msgspec.structs.replace(pod("a"), metadata=metadata))
    problems = tuple(validate_object_name(name_document(metadata)))
    errors = result.errors if isinstance(result, AdmissionRejection) else ()
    assert [(error.path, error.message) for error in errors] == [(error.path, error.message) for error in problems]


def test_pinned_pods_keep_their_own_node_and_problems() -> None:
    admission = ExistingPodAdmission(CONTEXT)

    def pinned(node: str, **spec: Any) -> Pod:
        terms = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}]
        node_affinity = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
        return pod("a", affinity={"nodeAffinity": node_affinity}, **spec)

    for node in ("n1", "n2"):
        candidate = admit_in_context(admission, pinned(node))
        assert isinstance(candidate, AdmittedPod)
        assert (candidate.spec.affinity, candidate.priority) == (pinned(node).spec.affinity, 50)
    assert isinstance(admit_in_context(admission, pinned("Not_a_name")), AdmissionRejection)
    assert isinstance(admit_in_context(admission, pinned("n1", priorityClassName="missing")), AdmissionRejection)
