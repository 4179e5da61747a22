"""Decide which files Flux leaves out of a Git source, as `SourceIgnoreFilter` in fluxcd/pkg/artifact does.

Unlike Git, Flux tests every file on its own, so a pattern can include a file below an excluded directory.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Final

from kschedctl.gitops.boundary import require_inside

_GIT_FILES: Final = ".git/ .gitignore .gitmodules .gitattributes"
_DEFAULTS: Final = (
    "*.jpg *.jpeg *.gif *.png *.wmv *.flv *.tar.gz *.zip .github/ .circleci/ .travis.yml .gitlab-ci.yml appveyor.yml "
    ".drone.yml cloudbuild.yaml codeship-services.yml codeship-steps.yml .goreleaser.yml .sops.yaml .flux.yaml"
)
"""They apply only if the repository has no pattern."""


class SourceIgnore:
    """The patterns of a checkout's `.sourceignore` files, and then those of its GitRepository."""

    def __init__(self, root: Path, extra_patterns: str = "", excluded: Collection[Path] = ()) -> None:
        self._root = root
        files = sorted(root.rglob(".sourceignore"), key=lambda path: path.parent.parts)
        nested = [directory for directory in excluded if root in directory.parents]
        rules: list[tuple[tuple[str, ...], str]] = []
        for path in files:
            if not any(map(path.is_relative_to, nested)) and require_inside(root, path).is_file():
                rules += _rules(path.parent, path.read_text("utf-8", "replace"))
        rules += _rules(root, extra_patterns)
        self.has_patterns = bool(rules)
        built_in = _GIT_FILES if rules else f"{_GIT_FILES} {_DEFAULTS}"
        self._rules = [*((root.parts, pattern) for pattern in built_in.split()), *rules]

    def ignores(self, path: Path) -> bool:
        """Return whether the last pattern that matches a path excludes it."""
        is_directory = path.is_dir()
        for scope, pattern in reversed(self._rules):
            names = path.parts[len(scope) :]
            if path.parts[: len(scope)] == scope and _matches(pattern.removeprefix("!"), names, is_directory):
                return not pattern.startswith("!")
        return False

    def delete_ignored(self) -> None:
        """Reduce a copy of a checkout to its artifact, which has no symbolic links either."""
        for path in sorted(self._root.rglob("*"), reverse=True):
            if path.is_symlink() or (path.is_file() and self.ignores(path)):
                path.unlink()
            elif path.is_dir() and not any(path.iterdir()) and self.ignores(path):
                path.rmdir()


def _rules(directory: Path, text: str) -> Iterator[tuple[tuple[str, ...], str]]:
    return ((directory.parts, line.rstrip(" ")) for line in text.splitlines() if line.strip() and line[0] != "#")


def _matches(pattern: str, names: Sequence[str], is_directory: bool) -> bool:
    if pattern.endswith("/") and not is_directory:
        names = names[:-1]
    segments = pattern.removesuffix("/").replace("[^", "[!").split("/")
    if len(segments) == 1:
        return any(fnmatchcase(name, segments[0]) for name in names)
    remaining_names = iter(names)
    may_skip = False
    for segment in filter(None, segments):
        if segment != "**" and ("**" in segment or not _consume(segment, remaining_names, may_skip)):
            return False
        may_skip = segment == "**"
    return bool(set(segments) - {"", "**"})


def _consume(segment: str, names: Iterator[str], may_skip: bool) -> bool:
    matches = (fnmatchcase(name, segment) for name in names)
    return any(matches) if may_skip else next(matches, False)
