"""The shortcut for ordinary pods finds the feasible and the best nodes that kube-scheduler recorded."""

from msgspec.structs import replace

from kschedctl.conformance.golden_files import golden_files
from kschedctl.conformance.replay import GOLDEN_OPTIONS
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cycle.ordinary_pods import OrdinaryPods
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import feature_gates
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.simulation.session import Session


def compare(case, shortcuts):
    """Check the pods of a case that are decided in its initial state. Return how many took the shortcut."""
    scenario = case.scenario
    count = 0
    gates = feature_gates(scenario.version, scenario.gates)
    configuration = load_configuration(scenario.config, scenario.version, gates, IN_TREE)
    options = replace(GOLDEN_OPTIONS, score_single=False)
    session = Session(scenario.objects, configuration, options, reject_missing_classes=False)
    add_pod = session.add_pending_candidate if scenario.is_sequential else session.add_candidate
    records = [add_pod(pod) for pod in scenario.pods]
    for record, expected in zip(records[:1] if scenario.is_sequential else records, case.expected, strict=False):
        if isinstance(record, AdmissionRejection):
            continue
        shortcuts.clear()
        decision = session.scheduler.decide(record, session.cluster)
        if shortcuts:
            names = decision.node_names
            count = count + 1
            assert sorted(names[row] for row in decision.feasible) == expected.get("feasible", []), scenario.name
            assert [names[row] for row in decision.ties] == expected.get("ties", []), scenario.name
    return count


def test_goldens_hold_through_the_shortcut(sample, monkeypatch):
    select = OrdinaryPods.select
    shortcuts = []
    monkeypatch.setattr(OrdinaryPods, "select", lambda *arguments: shortcuts.append(None) or select(*arguments))
    cases = (case for file in golden_files([]) for case in file.cases() if case.expected)
    plain = [
        case
        for case in cases
        if not (case.scenario.timeline or case.scenario.uses_native_cycle or case.scenario.extender_replies)
        if not any(pod.spec.pod_group for pod in case.scenario.pods)
    ]
    assert sum(compare(case, shortcuts) for case in sample(plain)) > 10
