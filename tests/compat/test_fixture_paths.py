"""Commands and links that users copied from a released manual still find their files."""

from pathlib import Path

from tests.support.fixture_files import ROOT

RELEASED_PATHS = Path(__file__).with_name("released_fixtures.txt").read_text().splitlines()


def test_released_paths_exist():
    assert "fixtures/quickstart/cluster.yaml" in RELEASED_PATHS
    assert [path for path in RELEASED_PATHS if not (ROOT / path).exists()] == []
