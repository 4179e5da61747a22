"""ResourceQuotas: which pods and resources they count, and which fields they require."""

from __future__ import annotations

import pytest

from kschedctl.control_plane.admission.quota import (
    first_exceeded_entry,
    matches_scopes,
    missing_required_resources,
    total_usage,
    usage_outside_input,
)
from tests.support.builders import made, node, pod, session


def _quota(hard=None, used=None, **spec):
    data = {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": "q", "namespace": "default"},
        "spec": {"hard": hard or {"pods": "1"}, **spec},
        "status": {"used": used or {}},
    }
    return made(data)


def _admitted(data):
    return session(node("n1")).add_candidate(made(data)).pod


def _scoped(name, operator, *values):
    return {"matchExpressions": [{"scopeName": name, "operator": operator, "values": list(values)}]}


@pytest.mark.parametrize(
    ("spec", "plain", "busy"),
    [
        pytest.param({}, True, True, id="all"),
        pytest.param({"scopes": ["BestEffort"]}, True, False, id="pods without requests"),
        pytest.param({"scopes": ["NotBestEffort"]}, False, True, id="pods with some"),
        pytest.param({"scopeSelector": _scoped("PriorityClass", "In", "urgent")}, False, True, id="a class"),
        pytest.param({"scopeSelector": _scoped("PriorityClass", "NotIn", "urgent")}, True, False, id="not a class"),
        pytest.param({"scopeSelector": _scoped("PriorityClass", "DoesNotExist")}, True, False, id="no class"),
        pytest.param({"scopes": ["CrossNamespacePodAffinity"]}, False, False, id="terms that look across"),
        pytest.param({"scopes": ["Terminating"]}, False, True, id="pods with a deadline"),
        pytest.param({"scopes": ["NotTerminating"]}, True, False, id="pods without one"),
        pytest.param({"scopes": ["Unheard"]}, False, False, id="unknown"),
    ],
)
def test_quota_scopes_select_which_pods_are_counted(spec, plain, busy):
    quota = _quota(**spec)
    urgent = {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": "urgent"},
        "value": 9,
    }
    there = session(node("n1"), urgent)
    demanding = pod("b", cpu="1", priorityClassName="urgent", activeDeadlineSeconds=60)
    busy_pod = there.add_candidate(made(demanding)).pod
    assert (matches_scopes(quota, _admitted(pod("a"))), matches_scopes(quota, busy_pod)) == (plain, busy)


@pytest.mark.parametrize(
    ("hard", "lacking"),
    [
        pytest.param({"limits.cpu": "4"}, [("limits.cpu", "main")], id="limits"),
        pytest.param({"requests.cpu": "4"}, [], id="requests that are stated"),
        pytest.param({"cpu": "4", "memory": "4Gi"}, [("memory", "main")], id="the short names"),
        pytest.param({"pods": "4", "requests.ephemeral-storage": "1Gi"}, [], id="nothing is demanded of others"),
    ],
)
def test_cpu_or_memory_quota_requires_containers_to_set_that_field(hard, lacking):
    assert list(missing_required_resources(_quota(hard), _admitted(pod("a", cpu="1")).spec)) == lacking


def test_shortage_is_reported_only_if_requests_exceed_the_quota():
    quota = _quota({"requests.cpu": "4", "pods": "9"}, {"requests.cpu": "2"})
    pods = [_admitted(pod(name, cpu="1500m")) for name in ("a", "b")]
    unseen = usage_outside_input(quota, pods[:1])
    used = total_usage(quota, pods)
    total = {name: unseen[name] + used[name] for name in used}
    result = first_exceeded_entry(quota, total, total_usage(quota, pods[:1]))
    assert (result.name, result.formatted_amounts) == ("requests.cpu", ("4", "3500m", "1500m"))
    assert first_exceeded_entry(quota, used, total_usage(quota, [_admitted(pod("c", cpu="1"))])) is None
