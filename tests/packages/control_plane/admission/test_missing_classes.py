"""A class that is missing from the input may exist in the cluster, so the error suggests a fix."""

import pytest

from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.api import explain_pod
from kschedctl.operations.scheduler import scheduler_of
from tests.support.admission import admit_in_context, pod
from tests.support.builders import admission_context, made, node
from tests.support.builders import pod as plain


@pytest.mark.parametrize(
    ("spec", "kind"),
    [({"priorityClassName": "gone"}, "PriorityClass"), ({"runtimeClassName": "gone"}, "RuntimeClass")],
)
def test_missing_priority_or_runtime_class_hint_names_the_class(spec: dict[str, str], kind: str) -> None:
    hint = f"{kind} gone is not in the input; add its manifest, or take the snapshot with that kind"

    refused = admit_in_context(ExistingPodAdmission(admission_context()), pod(**spec))
    assert isinstance(refused, AdmissionRejection)
    assert refused.hint == hint

    answer = explain_pod(Cluster([made(node("n1"))], scheduler_of()), made(plain("p", **spec)))
    assert answer.advice == hint


def test_other_validation_errors_have_no_missing_class_hint() -> None:
    refused = admit_in_context(ExistingPodAdmission(admission_context()), pod(restartPolicy="Sometimes"))
    assert isinstance(refused, AdmissionRejection)
    assert refused.hint is None
