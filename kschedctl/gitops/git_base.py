"""Ask Git for the files of a revision, without changing the checkout or its `.git`."""

from __future__ import annotations

import errno
import os
import re
import shlex
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import Final, NamedTuple

from kschedctl.errors import UsageError
from kschedctl.gitops.failures import ProgramTimeoutError, missing_program
from kschedctl.gitops.processes import run_process
from kschedctl.sources.credentials import mask_credentials
from kschedctl.sources.files.checkout_links import is_inside, real_path

_READ_ONLY_SETTINGS: Final = (
    *("core.fsmonitor=false", f"core.hooksPath={os.devnull}", "core.splitIndex=false", "core.sparseCheckout=false"),
    *("index.sparse=false", "submodule.recurse=false"),
    *("filter.lfs.process=", "filter.lfs.smudge=", "filter.lfs.required=false"),
)
"""Otherwise, even a temporary index runs hooks, writes into `.git`, downloads files or lacks them."""
_VARIABLES: Final = {"GIT_TERMINAL_PROMPT": "0", "GIT_NO_LAZY_FETCH": "1", "GIT_LFS_SKIP_SMUDGE": "1", "LC_ALL": "C"}
_FULL_DISK: Final = re.compile(
    r"No space left on device|quota exceeded|Out of diskspace|unable to write (file|new.index)", re.IGNORECASE
)
"""Git gives no reason if it can create a file, but not fill it."""
_SUBMODULE_MODE: Final = "160000"
_MAX_ENTRIES_PER_CALL: Final = 100


class IndexEntry(NamedTuple):
    """A tracked file. One that `is_skipped` lies outside of a sparse checkout."""

    name: str
    mode: str
    object_id: str
    is_skipped: bool

    @property
    def is_submodule(self) -> bool:
        """Whether its object is a commit of another repository."""
        return self.mode == _SUBMODULE_MODE


class GitError(UsageError):
    """A command of Git fails."""


class GitCheckout:
    """A working tree, with the commands that only read it."""

    def __init__(self, root: Path, environment: Mapping[str, str], timeout: float) -> None:
        self.root = root
        self._environment = environment
        self._timeout = timeout

    @classmethod
    def around(cls, directory: Path, environment: Mapping[str, str], timeout: float) -> GitCheckout:
        """Return the checkout that a directory is in.

        Raises:
            UsageError: There is none, or Git is not installed.
        """
        try:
            root = cls(directory, environment, timeout)._run("rev-parse", "--show-toplevel").removesuffix("\n")
        except GitError as error:
            hint = "Run it in a Git repository that you own. To compare two directories, use --base."
            if "dubious ownership" in error.message:
                hint = f"If you trust it, run: git config --global --add safe.directory {shlex.quote(str(directory))}"
            raise UsageError(f"--base-ref requires a Git checkout: {error.message}", hint=hint) from None
        return cls(real_path(Path(root)), environment, timeout)

    def merge_base(self, revision: str) -> str:
        """Return the commit that `git diff REVISION...` compares with.

        Raises:
            UsageError: The checkout lacks the revision, or the history that leads to that commit.
        """
        is_shallow = self._run("rev-parse", "--is-shallow-repository").strip() == "true"
        if (commit := self.commit_of(revision)) is None:
            hint = f"Correct the name, or run: {self._fetch_command(revision, is_shallow=is_shallow)}"
            raise UsageError(f"--base-ref {revision} not found in this checkout", hint=hint)
        try:
            return self._run("merge-base", commit, "HEAD").strip()
        except GitError:
            problem = f"--base-ref {revision} has no merge base with HEAD"
            if is_shallow:
                hint = f"Run: {self._fetch_command(revision, is_shallow=True)}"
                raise UsageError(f"{problem}, because this is a shallow clone", hint=hint) from None
            raise UsageError(problem, hint="Pass the branch that the change will be merged into.") from None

    def _fetch_command(self, revision: str, *, is_shallow: bool) -> str:
        words = ["git", "fetch", *(["--unshallow"] if is_shallow else [])]
        remotes = self._run("remote").split()
        remote, _, branch = revision.partition("/")
        if any(sign in revision for sign in "~^@:") or revision.startswith("-"):
            return shlex.join(words)
        if remote in remotes and branch:  # a clone of a single branch would not store another by its name
            return shlex.join([*words, remote, f"+{branch}:refs/remotes/{revision}"])
        is_hash = len(revision) >= 40 and revision.isalnum()
        return shlex.join([*words, next(iter(remotes), "origin"), revision if is_hash else f"{revision}:{revision}"])

    def commit_of(self, revision: str) -> str | None:
        """Return the hash of a commit, if the checkout has it."""
        try:
            return self._run("rev-parse", "--verify", "--end-of-options", f"{revision}^{{commit}}").strip()
        except GitError:
            return None

    def submodule(self, name: str) -> GitCheckout | None:
        """Return the checkout in a directory of this one, if there is one."""
        path = self.root / name
        is_checkout = real_path(path) == path and is_inside(self.root, path) and os.path.exists(path / ".git")
        return GitCheckout(path, self._environment, self._timeout) if is_checkout else None

    def index_entries(self, index: Path | None = None) -> list[IndexEntry]:
        """Return the tracked files. One with a merge conflict counts once."""
        entries = {}
        for row in self._listed("-t", "--stage", index=index):
            details, _, name = row.partition("\t")
            status, mode, object_id, _ = details.split()
            entries[name] = IndexEntry(name, mode, object_id, status == "S")
        return list(entries.values())

    def untracked_names(self) -> list[str]:
        """Return the files that a commit of everything would add, and the checkouts that lie in this one."""
        return [name.removesuffix("/") for name in self._listed("--others", "--exclude-standard")]

    def lfs_names(self) -> list[str]:
        """Return the tracked files that Git LFS manages."""
        return self._listed("--", ":(attr:filter=lfs)")

    @cached_property
    def lfs_store(self) -> Path:
        """Where Git LFS keeps what it has downloaded."""
        storage = self._run("config", "--default=lfs", "--get", "lfs.storage").strip()
        return self.root / self._run("rev-parse", "--git-common-dir").strip() / storage / "objects"

    def export(self, commit: str, directory: Path) -> list[IndexEntry]:
        """Write the files of a commit, and return them. `git archive` would drop those with `export-ignore`.

        Raises:
            UsageError: The checkout lacks a part of the commit.
        """
        try:
            with self._written_index(directory) as index:
                self._run("read-tree", commit, index=index)
                return self.index_entries(index)
        except GitError as error:
            commands = [f"fetch origin {commit}", f"diff --shortstat {commit}"]
            if any(entry.is_skipped for entry in self.index_entries()):
                commands.insert(1, "sparse-checkout disable")
            raise UsageError(f"cannot read the base revision: {error.message}", hint=self._hint(commands)) from None

    def write(self, entries: Sequence[IndexEntry], directory: Path) -> None:
        """Write some files as the index has them.

        Raises:
            UsageError: The checkout lacks their content.
        """
        if not entries:
            return
        top = GitCheckout.around(self.root, self._environment, self._timeout)
        try:
            with top._written_index(directory) as index:
                for start in range(0, len(entries), _MAX_ENTRIES_PER_CALL):
                    batch = entries[start : start + _MAX_ENTRIES_PER_CALL]
                    words = (word for each in batch for word in ("--cacheinfo", each.mode, each.object_id, each.name))
                    top._run("update-index", "--add", *words, index=index)
        except GitError as error:
            message = f"cannot read a file outside of the sparse checkout: {error.message}"
            raise UsageError(message, hint=self._hint(["sparse-checkout disable"])) from None

    @contextmanager
    def _written_index(self, directory: Path) -> Iterator[Path]:
        """Yield an index to fill, and then write its files."""
        directory.mkdir(parents=True, exist_ok=True)
        index = directory.with_name(f"{directory.name}.kschedctl-index")
        try:
            yield index
            self._run("checkout-index", "--all", f"--prefix={directory}{os.sep}", index=index)
        finally:
            index.unlink(missing_ok=True)

    def _hint(self, commands: Sequence[str]) -> str:
        git = shlex.join(["git", "-C", os.path.relpath(self.root)])
        return f"To download what is missing, run: {' && '.join(f'{git} {command}' for command in commands)}"

    def _listed(self, *arguments: str, index: Path | None = None) -> list[str]:
        return self._run("ls-files", "-z", *arguments, index=index).split("\0")[:-1]

    def _run(self, *arguments: str, index: Path | None = None) -> str:
        settings = (word for setting in _READ_ONLY_SETTINGS for word in ("-c", setting))
        environment = {**self._environment, **_VARIABLES}
        if index:
            environment["GIT_INDEX_FILE"] = str(index)
        try:
            process = run_process(["git", *settings, *arguments], self._timeout, self.root, environment)
        except FileNotFoundError:
            raise missing_program("git") from None
        except subprocess.TimeoutExpired:
            raise ProgramTimeoutError(f"git {arguments[0]} did not finish within {self._timeout:g}s") from None
        if process.returncode:
            output = process.stderr.decode(errors="replace")
            if _FULL_DISK.search(output):  # not a GitError, which callers take for a lack in the checkout
                raise OSError(errno.ENOSPC, f"the disk seems to be full; git says: {_reason(output)}")
            raise GitError(_reason(output) or f"git {arguments[0]} failed")
        return os.fsdecode(process.stdout)


def _reason(output: str) -> str:
    """Return Git's first error. Warnings may precede it, and advice may follow."""
    error = re.search(r"(?m)^(?:fatal|error): (.*)", output)
    return mask_credentials(error[1] if error else output.strip().partition("\n")[0])
