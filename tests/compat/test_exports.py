"""Every name that a release listed in an `__all__` imports and accepts its arguments."""

import json
import pickle
import pkgutil
from pathlib import Path

import pytest

import kschedctl
from kschedctl.scheduler.framework.configuration import SchedulerConfiguration, inconsistencies, load_configuration
from tests.support.compat import check_calls

EXPORTS = json.loads((Path(__file__).parent / "releases/exports.json").read_text())
CALLED_BELOW = {
    "kschedctl.admission:AdmissionContext",
    "kschedctl.admission:AdmissionGates",
    "kschedctl.framework.configuration:SchedulerConfiguration",
    "kschedctl.framework.configuration:inconsistencies",
    "kschedctl.framework.configuration:load_configuration",
}
"""Names whose signature shows only the current arguments, because an adapter takes the old ones."""


def check_export(name, parameters):
    value = pkgutil.resolve_name(name)
    if parameters is None:
        return
    try:
        check_calls(value, parameters)
    except TypeError:
        if name not in CALLED_BELOW:
            raise


@pytest.mark.filterwarnings("ignore:kschedctl.* is deprecated:DeprecationWarning")
@pytest.mark.parametrize("release", EXPORTS)
def test_exported_names_accept_their_arguments(release):
    broken = []
    for name, parameters in EXPORTS[release].items():
        try:
            check_export(name, parameters)
        except (ImportError, AttributeError, TypeError) as error:
            broken.append(f"{name}: {error}")
    assert not broken, "\n".join(broken)


def test_configuration_without_a_registry_gets_the_in_tree_plugins():
    current = kschedctl.scheduler_of()
    names = EXPORTS["41910a7"]["kschedctl.framework.configuration:SchedulerConfiguration"]
    fields = {name: getattr(current, name) for name in names.replace("=", "").split(", ")}
    with pytest.deprecated_call():
        by_keyword = SchedulerConfiguration(**fields)
    with pytest.deprecated_call():
        by_position = SchedulerConfiguration(*fields.values())
    assert by_keyword == by_position == current
    assert type(pickle.loads(pickle.dumps(by_keyword))) is type(current) is SchedulerConfiguration


@pytest.mark.filterwarnings("ignore:kschedctl.* is deprecated:DeprecationWarning")
def test_configuration_loads_without_a_registry():
    current = kschedctl.scheduler_of()
    assert load_configuration(None, current.version, current.gates) == current
    assert inconsistencies(current.profiles[0]) == ()


def test_admission_accepts_its_first_fields():
    with pytest.deprecated_call():
        from kschedctl.admission import AdmissionContext, AdmissionGates
    with pytest.deprecated_call() as caught:
        gates = AdmissionGates(False, toleration_comparison_operators=True)
        contexts = [
            AdmissionContext({}, None, {}, {}, gates),
            AdmissionContext({}, gates=gates),
            AdmissionContext(),
        ]
    assert [warning.filename for warning in caught] == [__file__] * 4
    assert (gates.pod_level_resources, gates.toleration_comparison_operators) == (False, True)
    assert contexts[0] == contexts[1] == AdmissionContext(gates) == pickle.loads(pickle.dumps(contexts[0]))
    assert contexts[2].gates.pod_level_resources
