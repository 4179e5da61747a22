"""Run a gate in GitHub Actions or GitLab CI, write the job summary, and keep one comment up to date.

`action.yml` and the GitLab template start this module. Their inputs arrive in `GATE_*` variables, so no shell reads
them. Further arguments go to `kschedctl gate`.
"""

from __future__ import annotations

import glob
import json
import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from http.client import HTTPException
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import HTTPRedirectHandler, Request, build_opener

from kschedctl.reports.quoted_values import without_values
from kschedctl.sources.files.checkout_links import CHECKOUT_VARIABLE

_OPTIONS: Final = {
    "GATE_MANIFESTS": "--filename",
    "GATE_KUSTOMIZE": "--kustomize",
    "GATE_BASE": "--base",
    "GATE_BASE_REF": "--base-ref",
    "GATE_BASE_KUSTOMIZE": "--base-kustomize",
    "GATE_SNAPSHOT": "--cluster",
    "GATE_NAMESPACE": "--namespace",
    "GATE_SURVIVE": "--survive",
    "GATE_MAX_UTILIZATION": "--max-utilization",
    "GATE_MAX_AGE": "--max-age",
    "GATE_ALLOW_CAVEATS": "--allow-caveat",
}
_PRINTED_PATCH: Final = re.compile(r"(?:^| )(?:-o|--output)[ =]?patch(?: |$)")
_QUEUE_EVENTS: Final = {("GITHUB_EVENT_NAME", "merge_group"), ("CI_MERGE_REQUEST_EVENT_TYPE", "merge_train")}
_NO_VERDICT: Final = 2
_PAGE_SIZE: Final = 100
_MAX_PAGES: Final = 100
_MAX_ERROR_LENGTH: Final = 4000
_TIMEOUT_SECONDS: Final = 30
_MAX_RETRIES: Final = 3
_MAX_WAIT_SECONDS: Final = 300


class _ApiError(Exception):
    """A request failed. `status` is 0 if there was no usable response, and 429 for any rate limit."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status


class _NoRedirects(HTTPRedirectHandler):
    """Keeps the token from following a redirect to another host."""

    def redirect_request(self, *_: object) -> None:
        return None


@dataclass(frozen=True)
class _Thread:
    """The comments of one pull request or merge request."""

    api_url: str
    token: str
    comments_path: str
    edit_path: str
    edit_method: str
    author_key: str

    def keep_comment(self, marker: str, text: str, *, may_create: bool) -> None:
        """Update this token's comment that starts with a marker, or create it."""
        body = f"{marker}\n{text}"
        user_id = self._user_id()
        for comment in self._comments():
            author = comment[self.author_key] or {}
            is_own = author.get("type") == "Bot" if user_id is None else author.get("id") == user_id
            if is_own and (old_body := comment.get("body") or "").startswith(marker):
                if old_body.strip() != body.strip():
                    self._send(self.edit_method, f"{self.edit_path}/{int(comment['id'])}", body)
                return
        if may_create:
            self._send("POST", self.comments_path, body)

    def _user_id(self) -> object:
        try:
            return self._send("GET", "user")["id"]
        except _ApiError as error:
            if error.status == 403:  # the token of a GitHub workflow or app has no user
                return None
            raise

    def _comments(self) -> Iterator[Mapping[str, Any]]:
        for page in range(1, _MAX_PAGES + 1):
            comments = self._send("GET", f"{self.comments_path}?per_page={_PAGE_SIZE}&page={page}")
            yield from comments
            if len(comments) < _PAGE_SIZE:
                return

    def _send(self, method: str, path: str, body: str | None = None, retries: int = 0) -> Any:
        url = f"{self.api_url.rstrip('/')}/{path}"
        data = None if body is None else json.dumps({"body": body}).encode()
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        try:
            request = Request(url, data, headers, method=method)
            with build_opener(_NoRedirects).open(request, timeout=_TIMEOUT_SECONDS) as response:
                return json.load(response)
        except HTTPError as error:
            with error:
                seconds = _rate_limit_seconds(error, retries)
            if seconds is None:
                raise _ApiError(f"the API answered {error.code}", error.code) from None
            if retries == _MAX_RETRIES or seconds > _MAX_WAIT_SECONDS:
                raise _ApiError("the API's rate limit is exceeded", 429) from None
            time.sleep(seconds)
            return self._send(method, path, body, retries + 1)
        except (OSError, HTTPException, ValueError) as error:  # their messages can quote the token
            raise _ApiError(f"the request failed with {type(error).__name__}") from None


def _rate_limit_seconds(response: HTTPError, retries: int) -> float | None:
    """Return how long to wait if a response is a rate limit, in the order that GitHub's documentation gives."""
    headers = response.headers
    if response.code in (403, 429) and headers.get("Retry-After", "").isdecimal():
        return int(headers["Retry-After"])
    if response.code in (403, 429) and headers.get("X-RateLimit-Remaining") == "0":
        return max(int(headers.get("X-RateLimit-Reset", 0)) - time.time(), 0) + 1
    return 60 << retries if response.code == 429 or b"rate limit" in response.read(1000) else None


def _current_thread(environment: Mapping[str, str]) -> _Thread | None:
    """Return the thread of the job's pull request. The API's address has no default: only the CI system sets it."""
    if not (token := environment.get("GATE_TOKEN", "").strip()):
        return None
    if (api_url := environment.get("GITHUB_API_URL")) and (event_path := environment.get("GITHUB_EVENT_PATH")):
        event = json.loads(Path(event_path).read_bytes())
        queued = re.search(r"/pr-(\d+)-\w+$", event.get("merge_group", {}).get("head_ref", ""))
        if not (number := int(queued[1] if queued else event.get("pull_request", {}).get("number", 0))):
            return None
        issues = f"repos/{quote(environment['GITHUB_REPOSITORY'])}/issues"
        return _Thread(api_url, token, f"{issues}/{number}/comments", f"{issues}/comments", "PATCH", "user")
    if (api_url := environment.get("CI_API_V4_URL")) and (iid := environment.get("CI_MERGE_REQUEST_IID")):
        notes = f"projects/{int(environment['CI_MERGE_REQUEST_PROJECT_ID'])}/merge_requests/{int(iid)}/notes"
        return _Thread(api_url, token, notes, notes, "PUT", "author")
    return None


def gate_arguments(environment: Mapping[str, str], extra_arguments: Sequence[str] = ()) -> list[str]:
    """Return the arguments of `kschedctl gate`. An input has one value per line.

    Raises:
        ValueError: An input is missing, has an unclosed quote or an invalid boolean, or would publish a patch.
    """

    def values(name: str) -> list[str]:
        return list(filter(None, map(str.strip, environment.get(name, "").splitlines())))

    if not values("GATE_SNAPSHOT"):  # the gate would fall back to the runner's kubeconfig
        raise ValueError("the snapshot is not set")
    if bool(values("GATE_PATHS")) != bool(values("GATE_BASE_REF")):
        raise ValueError("set both paths (GATE_PATHS) and base-ref (GATE_BASE_REF), or neither")
    only_new = environment.get("GATE_ONLY_NEW", "").strip().lower()
    if only_new not in ("", "true", "false"):
        raise ValueError("only-new (GATE_ONLY_NEW) must be true or false")
    further_arguments = [*shlex.split(environment.get("GATE_ARGS", "")), *extra_arguments]
    if _PRINTED_PATCH.search(" ".join(further_arguments)):
        raise ValueError("-o patch would put the comments of edited lines in the log; use --output-file patch=FILE")
    options = dict(_OPTIONS)
    if values("GATE_RENDER") and not any(map(os.path.exists, values("GATE_BASE"))):
        del options["GATE_BASE"]  # `render` writes that directory only with --base
    return [
        *(["--recursive"] if values("GATE_MANIFESTS") else []),
        *(["--only-new"] if only_new == "true" else []),
        *(["--max-age=none"] if "GATE_MAX_AGE" in environment and not values("GATE_MAX_AGE") else []),
        *(f"{option}={value}" for name, option in options.items() for value in values(name)),
        *further_arguments,
        "--",
        *values("GATE_PATHS"),
        *(path for pattern in values("GATE_SCENARIOS") for path in sorted(glob.glob(pattern)) or [pattern]),
    ]


def _run_gate(environment: Mapping[str, str], extra_arguments: Sequence[str]) -> tuple[int, str]:
    """Return the gate's exit code and its Markdown. Without a report, the error replaces the previous verdict."""
    with TemporaryDirectory(prefix="kschedctl-") as directory:
        report_path = Path(directory, "comment.md")
        outputs = [f"--output-file=markdown={report_path}"]
        outputs += ["--output=github"] if environment.get("GITHUB_ACTIONS") else []
        try:
            arguments = gate_arguments(environment, [*outputs, *extra_arguments])
        except ValueError as error:
            error_text = f"error: invalid inputs: {error}\n"
            sys.stderr.write(error_text)
            return _NO_VERDICT, _error_markdown(error_text)
        gate_environment = {name: value for name, value in environment.items() if name != "GATE_TOKEN"}
        checkout = environment.get("GITHUB_WORKSPACE") or environment.get("CI_PROJECT_DIR") or os.getcwd()
        # -P keeps the pull request's files off the module path.
        process = subprocess.run(
            [sys.executable, "-P", "-m", "kschedctl", "gate", *arguments],
            env=gate_environment | {CHECKOUT_VARIABLE: checkout},
            stdin=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            encoding="utf-8",
            errors="replace",
            check=False,
        )
        sys.stderr.write(process.stderr)
        if not report_path.exists() or process.returncode not in (0, 1, _NO_VERDICT):
            # Other lines, such as those of kustomize or an exception's text, can quote a manifest's values.
            errors = re.findall(r"(?m)^(?:error: internal error|(?:error|hint): .*)", process.stderr)
            lines = [*map(without_values, errors), "The job's log has the details."]
            return _NO_VERDICT, _error_markdown("\n".join(lines))
        return process.returncode, report_path.read_text("utf-8")


def _error_markdown(error_text: str) -> str:
    """Indent the error as code, in which no text from a manifest is markup, a mention or a quick action."""
    lines = "".join(f"    {line}\n" for line in error_text[:_MAX_ERROR_LENGTH].splitlines())
    return f"**! No verdict: kschedctl could not evaluate this change**\n\n{lines}"


def main(environment: Mapping[str, str], extra_arguments: Sequence[str] = ()) -> int:
    """Run the gate, publish its report, and return its exit code. A failure to publish is only a warning."""
    exit_code, markdown = _run_gate(environment, extra_arguments)
    # A queue also checks the changes ahead in it, so its verdict is separate, and worth a comment only if it fails.
    is_queued = not _QUEUE_EVENTS.isdisjoint(environment.items())
    name = re.sub(r"[^\w.]+", "-", environment.get("GATE_NAME", "")[:100] + " merge queue" * is_queued).strip("-")
    markdown = f"`{name}`\n\n{markdown}" if name else markdown
    prefix = "::warning::" if environment.get("GITHUB_ACTIONS") else "warning: "
    files = {
        environment.get("GITHUB_STEP_SUMMARY") or environment.get("GATE_SUMMARY"): f"{markdown}\n",
        environment.get("GITHUB_OUTPUT"): f"exit-code={exit_code}\n",
    }
    for path, text in files.items():
        try:
            if path:
                with open(path, "a", encoding="utf-8") as file:
                    file.write(text)
        except OSError as error:
            print(f"{prefix}cannot write {path}: {error.strerror}")
    try:
        if (thread := _current_thread(environment)) is not None:
            thread.keep_comment(
                f"<!-- kschedctl gate: {name} -->", markdown, may_create=exit_code != 0 or not is_queued
            )
    except _ApiError as error:
        hint = "; the token needs write access, which forks do not get" if error.status in (401, 403, 404) else ""
        print(f"{prefix}no comment was written: {error}{hint}. The report is in the job summary.")
    except (OSError, ValueError, LookupError, TypeError, AttributeError) as error:
        print(f"{prefix}no comment was written: unexpected data from the CI system ({type(error).__name__})")
    return exit_code


if __name__ == "__main__":
    sys.exit(main(os.environ, sys.argv[1:]))
