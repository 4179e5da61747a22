"""Resolving kinds from the names that kubectl accepts."""

import re

import pytest

from kschedctl.objects.kind_names import find_kind, suggest_kind
from kschedctl.objects.kinds import KINDS


@pytest.mark.parametrize(
    ("word", "kind"),
    [
        *(
            (word, "Deployment")
            for word in (
                "deployment",
                "Deployment",
                "deployments",
                "deploy",
                "deployment.apps",
                "deployments.apps",
                "deploy.apps",
                "deployments.v1.apps",
            )
        ),
        ("po", "Pod"),
        ("pods.v1", "Pod"),
        ("svc", "Service"),
        ("sts", "StatefulSet"),
        ("pdb", "PodDisruptionBudget"),
        ("job", "Job"),
        ("job.batch", "Job"),
        ("pc", "PriorityClass"),
        ("priorityclasses.scheduling.k8s.io", "PriorityClass"),
        ("CSINode", "CSINode"),
    ],
)
def test_kind_resolves_from_singular_plural_and_short_names(word, kind):
    result = find_kind(word)
    assert result is not None
    assert result.kind == kind


@pytest.mark.parametrize(
    "word",
    [
        pytest.param("", id="nothing"),
        pytest.param("configmap", id="a kind that scheduling does not read"),
        pytest.param("job.batch.volcano.sh", id="another group"),
        pytest.param("deployment.v1beta1.apps", id="another version"),
        pytest.param("pod.apps", id="no group of this kind"),
    ],
)
def test_unsupported_kind_group_or_version_resolves_to_none(word):
    assert find_kind(word) is None


def test_no_name_means_two_kinds_of_a_group():
    for kind in KINDS:
        for name in (kind.kind, kind.plural, *kind.short_names):
            assert find_kind(f"{name}.{kind.versions[0]}.{kind.group}".rstrip(".")) is kind
            assert find_kind(name) is not None


def test_name_without_a_group_prefers_a_built_in_kind():
    for kind in (kind for kind in KINDS if not kind.is_add_on):
        assert all(find_kind(name) is kind for name in (kind.kind, kind.plural, *kind.short_names))


UPSTREAM = re.findall(
    r"\w+",
    """
    APIService Binding CertificateSigningRequest ClusterRole ClusterRoleBinding ClusterTrustBundle ComponentStatus
    ConfigMap ControllerRevision CustomResourceDefinition EndpointSlice Endpoints Event Eviction FlowSchema
    HorizontalPodAutoscaler IPAddress Ingress IngressClass Lease LeaseCandidate LocalSubjectAccessReview
    MutatingAdmissionPolicy MutatingWebhookConfiguration NetworkPolicy NodeMetrics PodCertificateRequest PodMetrics
    PodSchedulingContext PodSecurityPolicy PodTemplate PriorityLevelConfiguration ResourceClaimParameters ResourceClass
    ResourceClassParameters ResourcePoolStatusRequest Role RoleBinding Scale Secret SelfSubjectReview ServiceAccount
    ServiceCIDR Status StorageVersion StorageVersionMigration TokenReview ValidatingAdmissionPolicy
    VerticalPodAutoscaler
    VolumeSnapshot VolumeSnapshotClass VolumeSnapshotContent
    """,
)


@pytest.mark.parametrize("kind", [*UPSTREAM, *(known.kind for known in KINDS), "List"])
def test_real_kubernetes_kinds_are_never_treated_as_typos(kind):
    assert suggest_kind("v1", kind) is None


def test_custom_resource_kinds_are_never_treated_as_typos():
    assert suggest_kind("example.com/v1", "pod") is None
