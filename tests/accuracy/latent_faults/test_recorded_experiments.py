"""`kschedctl check` reports the risks that happened on a real control plane, and no others."""

import pytest

from tests.accuracy.faults import records
from tests.accuracy.latent_faults import replay, score


@pytest.mark.parametrize(
    ("kind", "role", "exit_code"),
    [
        ("pdb-allows-nothing", "faulty", 0),
        ("no-surge-capacity", "faulty", 1),
        ("no-surge-capacity", "healthy", 0),
    ],
)
def test_reported_risks_are_those_that_happened(tmp_path, kind, role, exit_code):
    record = next(record for record in records.read(replay.BUNDLED) if record["kind"] == kind)
    result = replay.check(record, role, tmp_path)
    assert [pair for pair in result.pairs if bool(pair.reported) != bool(pair.trial.effect)] == []
    assert score.count(result.pairs).happened
    assert result.exit_code == exit_code
