"""Objects in older API versions are converted to their current meaning."""

from __future__ import annotations

import json

import msgspec
import pytest

from kschedctl.objects.digests.template_digest import with_digest
from kschedctl.objects.kinds import KIND_BY_GVK
from kschedctl.sources.load import load
from kschedctl.sources.validation.older_api_versions import OLDER_VERSIONS

_TEMPLATE = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
_SELECTOR = {"matchLabels": {"app": "web"}}
_WANTS = {"deviceClassName": "gpu", "allocationMode": "ExactCount", "count": 2}
_IS = {"attributes": {"kind": {"string": "full"}}, "capacity": {"memory": {"value": "4Gi"}}}


def _read(tmp_path, data, form):
    path = tmp_path / "cluster"
    items = {"apiVersion": "v1", "kind": "List", "items": [data]}
    path.write_text(json.dumps(items) if form == "json" else f"---\n{json.dumps(items)}\n# yaml\n")
    (result,) = load([str(path)]).objects
    return result


def _current_version(kind, spec, version, **more):
    data = {"apiVersion": version, "kind": kind, "metadata": {"name": "x"}, "spec": spec, **more}
    return with_digest(msgspec.convert(data, KIND_BY_GVK[version, kind].type), data)


@pytest.mark.parametrize("form", ["json", "yaml"])
@pytest.mark.parametrize(
    ("version", "kind", "spec", "means"),
    [
        pytest.param(
            "extensions/v1beta1",
            "Deployment",
            {"replicas": 2, "template": _TEMPLATE},
            {
                "replicas": 2,
                "template": _TEMPLATE,
                "selector": _SELECTOR,
                "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 1}},
            },
            id="one by one, and the selector of the template",
        ),
        pytest.param(
            "extensions/v1beta1",
            "Deployment",
            {"template": _TEMPLATE, "strategy": {"type": "Recreate"}},
            {"template": _TEMPLATE, "selector": _SELECTOR, "strategy": {"type": "Recreate"}},
            id="recreate stays",
        ),
        pytest.param(
            "extensions/v1beta1",
            "DaemonSet",
            {"template": _TEMPLATE, "selector": _SELECTOR},
            {"template": _TEMPLATE, "selector": _SELECTOR, "updateStrategy": {"type": "OnDelete"}},
            id="daemons were updated on deletion",
        ),
        pytest.param(
            "apps/v1beta1",
            "StatefulSet",
            {"template": _TEMPLATE, "updateStrategy": {"type": "RollingUpdate"}},
            {"template": _TEMPLATE, "selector": _SELECTOR, "updateStrategy": {"type": "RollingUpdate"}},
            id="what is said counts",
        ),
        pytest.param(
            "policy/v1beta1",
            "PodDisruptionBudget",
            {"minAvailable": 1, "selector": {}},
            {"minAvailable": 1},
            id="an empty selector meant no pod",
        ),
        pytest.param(
            "policy/v1beta1",
            "PodDisruptionBudget",
            {"minAvailable": 1, "selector": _SELECTOR},
            {"minAvailable": 1, "selector": _SELECTOR},
            id="a budget",
        ),
        pytest.param(
            "resource.k8s.io/v1beta1",
            "ResourceClaim",
            {"devices": {"requests": [{"name": "r", **_WANTS}]}},
            {"devices": {"requests": [{"name": "r", "exactly": _WANTS}]}},
            id="a claim",
        ),
        pytest.param(
            "resource.k8s.io/v1beta1",
            "ResourceClaimTemplate",
            {"spec": {"devices": {"requests": [{"name": "r", "firstAvailable": [{"name": "a", **_WANTS}]}]}}},
            {"spec": {"devices": {"requests": [{"name": "r", "firstAvailable": [{"name": "a", **_WANTS}]}]}}},
            id="a template with alternatives",
        ),
        pytest.param(
            "resource.k8s.io/v1beta1",
            "ResourceSlice",
            {"driver": "d", "pool": {"name": "p"}, "devices": [{"name": "g0", "basic": _IS}]},
            {"driver": "d", "pool": {"name": "p"}, "devices": [{"name": "g0", **_IS}]},
            id="a slice",
        ),
    ],
)
def test_old_api_version_is_converted_with_its_own_defaults(tmp_path, form, version, kind, spec, means):
    old = {"apiVersion": version, "kind": kind, "metadata": {"name": "x"}, "spec": spec}
    assert _read(tmp_path, old, form) == _current_version(kind, means, OLDER_VERSIONS[version, kind].current_version)


@pytest.mark.parametrize(("version", "kind"), OLDER_VERSIONS, ids=" ".join)
def test_every_supported_old_api_version_is_converted(tmp_path, version, kind):
    data = {"apiVersion": version, "kind": kind, "metadata": {"name": "x"}}
    if kind == "HorizontalPodAutoscaler":
        data["spec"] = {"scaleTargetRef": {"kind": "Deployment", "name": "web"}, "maxReplicas": 2}
    result = _read(tmp_path, data, "json")
    assert (result.api_version, result.name) == (OLDER_VERSIONS[version, kind].current_version, "x")


@pytest.mark.parametrize("spec", [None, [], "text", {"template": []}, {"devices": [1]}, {"selector": 3}])
@pytest.mark.parametrize(("version", "kind"), OLDER_VERSIONS, ids=" ".join)
def test_conversion_tolerates_malformed_spec(version, kind, spec):
    assert OLDER_VERSIONS[version, kind].upgrade({"apiVersion": version, "kind": kind, "spec": spec})["kind"] == kind
