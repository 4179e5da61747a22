from typing import Any

import pytest

from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from tests.support.admission import admit_in_context, admitted, container, existing, limit_range, pod
from tests.support.builders import admission_context


def item(kind: str = "Container", **fields: Any) -> dict[str, Any]:
    return {"type": kind, **fields}


@pytest.mark.parametrize(
    ("limits", "written", "requests", "resulting_limits"),
    [
        ([item(default={"cpu": "2"}, defaultRequest={"cpu": "1"})], {}, {"cpu": "1"}, {"cpu": "2"}),
        ([item(default={"cpu": "2"})], {}, {"cpu": "2"}, {"cpu": "2"}),
        ([item(max={"cpu": "3"})], {}, {"cpu": "3"}, {"cpu": "3"}),
        ([item(min={"cpu": "1"})], {}, {"cpu": "1"}, {}),
        ([item(max={"cpu": "3"}, min={"cpu": "1"}, default={"cpu": "2"})], {}, {"cpu": "2"}, {"cpu": "2"}),
        ([item(defaultRequest={"cpu": "1"})], {"limits": {"cpu": "2"}}, {"cpu": "2"}, {"cpu": "2"}),
        ([item(default={"cpu": "9"})], {"requests": {"cpu": "1"}}, {"cpu": "1"}, {"cpu": "9"}),
        ([item("Pod", default={"cpu": "3"})], {}, {}, {}),
        ([item(defaultRequest={"cpu": "1"}), item(defaultRequest={"cpu": "2"})], {}, {"cpu": "1"}, {}),
    ],
    ids=[
        "both",
        "limit",
        "max",
        "min",
        "default-before-min",
        "own-limit",
        "own-request",
        "pod",
        "first-wins",
    ],
)
def test_limit_range_defaults_container_requests_and_limits(
    limits: list[dict[str, Any]],
    written: dict[str, Any],
    requests: dict[str, str],
    resulting_limits: dict[str, str],
) -> None:
    context = admission_context(limit_ranges=[limit_range("a", *limits)])
    candidate = pod(containers=[container(resources=written)], initContainers=[container(name="i", resources=written)])
    made = admitted(candidate, context).spec
    for admitted_container in (*made.containers, *made.init_containers):
        assert (admitted_container.resources.requests, admitted_container.resources.limits) == (
            requests,
            resulting_limits,
        )


def test_limit_ranges_apply_in_name_order_within_their_namespace() -> None:
    context = admission_context(
        limit_ranges=[
            limit_range("b", item(defaultRequest={"cpu": "2", "memory": "1Gi"})),
            limit_range("a", item(defaultRequest={"cpu": "1"})),
            limit_range("a", item(defaultRequest={"cpu": "7"}), namespace="prod"),
        ]
    )
    requests = [
        admitted(pod(namespace=namespace), context).spec.containers[0].resources.requests
        for namespace in ("default", "prod", "dev")
    ]
    assert requests == [{"cpu": "1", "memory": "1Gi"}, {"cpu": "7"}, {}]


def test_limit_range_defaults_are_not_applied_to_existing_pods() -> None:
    context = admission_context(limit_ranges=[limit_range("a", item(defaultRequest={"cpu": "1"}))])
    assert existing(pod(), context).spec.containers[0].resources.requests == {}


@pytest.mark.parametrize(
    ("limit", "written", "text"),
    [
        pytest.param(
            item(max={"cpu": "1"}),
            {"limits": {"cpu": "2"}},
            "forbidden: maximum cpu usage per Container is 1, but limit is 2",
            id="a limit above the maximum",
        ),
        pytest.param(
            item(min={"cpu": "1"}),
            {"requests": {"cpu": "500m"}},
            "forbidden: minimum cpu usage per Container is 1, but request is 500m",
            id="a request below the minimum",
        ),
        pytest.param(
            item("Pod", max={"memory": "1Gi"}),
            {"limits": {"memory": "600Mi"}},
            "forbidden: maximum memory usage per Pod is 1Gi, but limit is 1200Mi",
            id="the containers together",
        ),
        pytest.param(
            item("Pod", max={"cpu": "1"}),
            {},
            "forbidden: maximum cpu usage per Pod is 1.  No limit is specified",
            id="no limit",
        ),
        pytest.param(
            item("Pod", min={"cpu": "1"}),
            {},
            "forbidden: minimum cpu usage per Pod is 1.  No request is specified",
            id="no request",
        ),
    ],
)
def test_pod_outside_limit_range_min_or_max_is_rejected(
    limit: dict[str, Any], written: dict[str, Any], text: str
) -> None:
    context = admission_context(limit_ranges=[limit_range("a", limit)])
    candidate = pod(containers=[container(name=name, resources=written) for name in ("a", "b")])
    refused = admit_in_context(ExistingPodAdmission(context), candidate)
    assert isinstance(refused, AdmissionRejection)
    assert str(refused) == text
