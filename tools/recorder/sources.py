"""Select the Go files and the patches of upstream code for a release."""

import re
from pathlib import Path
from typing import Final

import msgspec

from tools.recorder import RecorderError
from tools.recorder.releases import Release

_ROOT: Final = Path(__file__).parent


class Patch(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An entry of patches.toml, which describes the fields."""

    file: str
    code: str
    since: str | None = None
    before: str | None = None
    above: str = ""
    below: str = ""
    matches: int = 1

    def apply(self, directory: Path) -> None:
        """Edit the file in place. Raise RecorderError if the patch no longer fits."""
        path = directory / self.file
        if not path.is_file():
            raise RecorderError(f"{self.file}: not found")
        path.write_text(self._patched(path.read_text(encoding="utf-8")), encoding="utf-8")

    def _patched(self, source: str) -> str:
        anchor = self.above or self.below
        if not anchor:
            return f"{source}\n{self.code}\n"
        lines = source.split("\n")
        positions = [position for position, line in enumerate(lines) if anchor in line]
        if len(positions) != self.matches:
            raise RecorderError(f"{self.file}: {len(positions)} lines contain {anchor!r}, expected {self.matches}")
        for position in reversed(positions):
            lines.insert(position if self.above else position + 1, self.code)
        return "\n".join(lines)


def patches_for(release: Release) -> list[Patch]:
    """Return a release's patches in the order in which they apply."""
    path = _ROOT / "patches.toml"
    try:
        patches = msgspec.toml.decode(path.read_bytes(), type=dict[str, list[Patch]])["patch"]
    except msgspec.DecodeError as error:
        raise RecorderError(f"{path}: {error}") from error
    return [patch for patch in patches if release.is_in_range(patch.since, patch.before)]


def apply_patches(patches: list[Patch], directory: Path) -> None:
    """Apply the patches. Raise one RecorderError that lists all that no longer fit."""
    problems = []
    for patch in patches:
        try:
            patch.apply(directory)
        except RecorderError as error:
            problems.append(f"  {error}\n")
    if problems:
        raise RecorderError(
            f"patches do not match {directory}:\n{''.join(problems)}Update tools/recorder/patches.toml."
        )


def go_files(folder: str, release: Release) -> list[Path]:
    """Return a folder's Go files, except those whose `since_1_NN` or `before_1_NN` excludes the release."""
    paths = sorted((_ROOT / folder).glob("*.go"))
    return [path for path in paths if release.is_in_range(_bound(path, "since"), _bound(path, "before"))]


def _bound(path: Path, keyword: str) -> str | None:
    match = re.search(rf"_{keyword}_(\d+)_(\d+)", path.stem)
    return ".".join(match.groups()) if match else None
