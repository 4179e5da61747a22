"""Locate input files, which are either samples for users or data that only tests read."""

from pathlib import Path

ROOT = Path(__file__).parents[2]
SAMPLES = ROOT / "fixtures"
TEST_DATA = ROOT / "tests/fixtures"


def fixture_path(name: str) -> Path:
    """Return the absolute path of a file or folder, such as `shop/prod.yaml`, for tables that mix both sorts."""
    return TEST_DATA / name if (TEST_DATA / name).exists() else SAMPLES / name


def find_fixtures(pattern: str) -> list[Path]:
    """Return the samples and the test data with matching file names."""
    return sorted([*SAMPLES.rglob(pattern), *TEST_DATA.rglob(pattern)])
