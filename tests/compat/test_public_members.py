"""No class that a release exported or returned loses a public member."""

import json
import pkgutil
from pathlib import Path

import msgspec
import pytest

import kschedctl
from kschedctl._compat.signatures import OLD_MEMBERS
from kschedctl.errors import UsageError
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from tests.support.public_members import RECORD, exported_values, members_of, public_classes

pytestmark = pytest.mark.filterwarnings("ignore:kschedctl.* is deprecated:DeprecationWarning")

INPUTS = Path(__file__).parent / "releases/fb8a2031"
TOO_LARGE = str(INPUTS / "plum-big.yaml")


@pytest.fixture(scope="module")
def cluster():
    options = kschedctl.SchedulingOptions(fixes=False, every_failure=True)
    return kschedctl.Cluster.load(str(INPUTS / "healthy.json"), options=options)


def current_class(path):
    """Return a recorded class, which may have moved to another module."""
    try:
        return pkgutil.resolve_name(path)
    except (ImportError, AttributeError):
        namesakes = [cls for cls in public_classes(exported_values()) if cls.__name__ == path.partition(":")[2]]
    assert len(namesakes) == 1, f"{path} not found. If it was renamed, change its key in {RECORD.name}."
    return namesakes[0]


def test_released_members_exist():
    lost = {
        path: set(names.split()) - members_of(current_class(path)).keys()
        for path, names in json.loads(RECORD.read_text()).items()
    }
    assert {path: names for path, names in lost.items() if names} == {}


def test_recorder_follows_return_values_and_parts_of_reports():
    names = {cls.__name__ for cls in public_classes([kschedctl.explain, kschedctl.Transaction])}
    assert names >= {"Explanation", "BlockedCause", "Setting", "Transaction", "Decision"}


def test_renamed_members_lead_to_current_ones():
    for module, new_by_old in OLD_MEMBERS.items():
        for old, new in new_by_old.items():
            if ":" not in new and not new.startswith("_"):
                owner = pkgutil.resolve_name(f"kschedctl.{module}:{old.partition('.')[0]}")
                assert new.partition(".")[0] in members_of(owner), old


def test_causes_have_codes_that_are_enum_members_and_strings(cluster):
    (explanation,) = kschedctl.explain(cluster, TOO_LARGE)
    simulation = kschedctl.simulate(cluster, kschedctl.SimulationQuestion(manifests=[TOO_LARGE]))
    saved = msgspec.json.decode(msgspec.json.encode(simulation), type=type(simulation))
    causes = [report.causes()["orchard/Deployment/plum"] for report in (explanation, simulation, saved)]
    for cause in (*causes, explanation.cause, explanation.cause.as_blocked_cause()):
        assert cause.code is CauseCode.INSUFFICIENT_RESOURCE
        assert cause.code == str(cause.code) == json.loads(json.dumps(cause.code)) == "InsufficientResource"


def test_json_patch_returns_a_patched_copy():
    patch = kschedctl.JsonPatch("deploy/web", [{"op": "replace", "path": "/spec/replicas", "value": 3}])
    document = {"spec": {}}
    assert (patch.patched(document, is_complete=False), document) == ({"spec": {"replicas": 3}}, {"spec": {}})
    with pytest.raises(UsageError, match="path not found"):
        patch.patched(document, is_complete=True)


def test_mutator_admits_a_pod(cluster):
    session = cluster.session
    pod = kschedctl.pods_in(cluster, TOO_LARGE)[0]
    admitted = cluster.mutator.admit(pod, session.admission, session.cluster.objects, (), existing=False)
    assert admitted.spec == session.admit(pod).spec


def test_records_have_the_time_of_their_snapshot():
    records = kschedctl.Cluster.load(str(INPUTS / "stuck.json")).records
    assert records.taken_at == records.now > 0
    assert records.has_events
