"""Admission accepts or rejects every pod that decodes, and never crashes."""

import random
from typing import Any

import msgspec
import msgspec.inspect as types
import pytest

from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.objects.pod import Pod
from tests.support.admission import admit_in_context
from tests.support.builders import admission_context

QUANTITIES = ["1", "-1", "1e400", "9Ei", "1E", "0", "2Mi", "100m", "0.1Ki"]
RESOURCES = [
    "cpu",
    "memory",
    "ephemeral-storage",
    "hugepages-2Mi",
    "hugepages-0",
    "hugepages-0.5",
    "nvidia.com/gpu",
]
RESOURCES += ["foo", "", "a/b/c", "requests.x/y", "kubernetes.io/x"]
STRINGS = [
    "",
    "a",
    "bad key",
    "x/y",
    "é",
    "1",
    "In",
    "NotIn",
    "Exists",
    "Gt",
    "Equal",
    "Always",
    "Never",
    "NoExecute",
]
STRINGS += ["TCP", "metadata.name", "DoNotSchedule", "Honor", "kata"]
NUMBERS = [0, 1, -1, 80, 101, 65536]


def random_value(kind: types.Type, rng: random.Random) -> Any:
    """Generate a random value of a type, often an absurd one."""
    match kind:
        case types.StructType(fields=fields):
            return {f.encode_name: random_value(f.type, rng) for f in fields if rng.random() < 0.45}
        case types.UnionType(types=choices):
            if any(isinstance(choice, types.FloatType) for choice in choices):
                return rng.choice(QUANTITIES)
            return random_value(rng.choice([c for c in choices if not isinstance(c, types.NoneType)]), rng)
        case types.VarTupleType(item_type=item):
            return [random_value(item, rng) for _ in range(rng.randrange(3))]
        case types.DictType(value_type=value):
            keys = RESOURCES if isinstance(value, types.UnionType) else STRINGS
            return {rng.choice(keys): random_value(value, rng) for _ in range(rng.randrange(3))}
        case types.StrType():
            return rng.choice(STRINGS)
        case types.IntType():
            return rng.choice(NUMBERS)
        case types.BoolType():
            return rng.random() < 0.5
    return {}


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(10))
def test_admission_never_crashes_on_random_pods(seed: int) -> None:
    rng = random.Random(seed)
    admission = ExistingPodAdmission(admission_context())
    kind = types.type_info(Pod)
    for _ in range(50):
        pod = msgspec.convert(random_value(kind, rng), Pod)
        there = admission.admit_existing(pod)
        assert admission.admit_existing(Pod(metadata=there.metadata, spec=there.spec)).spec == there.spec
        result = admit_in_context(admission, pod)
        if isinstance(result, AdmissionRejection):
            assert all(error.path and error.message for error in result.errors)
            assert result.errors
