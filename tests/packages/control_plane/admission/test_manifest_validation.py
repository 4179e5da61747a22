"""Validation of whole manifests. tests/accuracy/admission_differential compares it with a real API server."""

import pytest
from kubernetes.client import models

from kschedctl.control_plane.admission.pod_security_standards import security_violations
from kschedctl.control_plane.admission.validation.value_types import validate_value_types
from tests.support import server_cases as r

SAMPLES = {"str": "1", "int": 1, "bool": True, "object": 1, "datetime": "2026-01-01T00:00:00Z"}


def sample(type_name):
    """Return a value in which every field of an API type is set."""
    if type_name.lower().startswith("list["):
        return [sample(type_name[5:-1])]
    if type_name.lower().startswith("dict"):
        return {"name": "1", "optional": "2"}
    if type_name in SAMPLES:
        return SAMPLES[type_name]
    model = getattr(models, type_name)
    return {model.attribute_map[name]: sample(field_type) for name, field_type in model.openapi_types.items()}


@pytest.mark.parametrize(
    ("api_version", "kind"),
    [
        *(("apps/v1", kind) for kind in ("DaemonSet", "Deployment", "StatefulSet")),
        *(("v1", kind) for kind in ("PersistentVolumeClaim", "Service")),
        ("batch/v1", "CronJob"),
        ("networking.k8s.io/v1", "Ingress"),
        ("policy/v1", "PodDisruptionBudget"),
    ],
)
def test_value_types_accept_every_field_of_the_api(api_version, kind):
    document = sample(f"V1{kind}") | {"apiVersion": api_version, "kind": kind}
    assert list(validate_value_types(document)) == []
    assert [problem.path for problem in validate_value_types(document | {"spec": []})] == ["spec"]


@pytest.mark.parametrize(
    ("spec", "version", "is_allowed"),
    [
        ({"hostUsers": False, "securityContext": {"runAsUser": 0}}, "1.34", False),
        ({"hostUsers": False, "securityContext": {"runAsUser": 0}}, "1.35", True),
        ({"securityContext": {"sysctls": [{"name": "net.ipv4.tcp_notsent_lowat"}]}}, "1.36", False),
        ({"securityContext": {"sysctls": [{"name": "net.ipv4.tcp_notsent_lowat"}]}}, "1.37", True),
    ],
)
def test_pod_security_follows_the_older_of_the_server_and_the_pinned_version(spec, version, is_allowed):
    valid = r.SECURITY_LEVELS["restricted"][0]
    pod = {"spec": valid | spec | {"securityContext": valid["securityContext"] | spec["securityContext"]}}
    for versions in ((version, "latest"), (version, "v1.99"), ("1.38", f"v{version}")):
        assert (not security_violations(pod, "restricted", *versions)) == is_allowed
