"""Remove the text that kubectl and Helm print around objects, and recognize output that holds no objects.

Removed text is replaced with empty lines, so errors still name the right line of the file.
"""

from __future__ import annotations

import re
import shlex
from typing import Final

from msgspec import Struct, field

from kschedctl.errors import InputError
from kschedctl.sources.files.content import Input
from kschedctl.sources.snapshots.completeness import collection_error_note, truncated_dump_note
from kschedctl.sources.snapshots.snapshot import Note

_COLOR: Final = re.compile(rb"\x1b\[[0-9;]*m")
_LOG_START: Final = re.compile(rb"^==== START (logs for container [^\r\n]* ====)", re.MULTILINE)
_NOTICE: Final = re.compile(
    rb"""^(?:
        (?P<error>Error\ from\ server|[Ee]rror:\ |Unable\ to\ connect\ to\ |The\ connection\ to\ the\ server\ )
        | (?i:warning):\  | No\ resources\ found | Flag\ --\S+\ has\ been\ deprecated | Cluster\ info\ dumped\ to
        | [IWE]\d{4}\ \d\d:\d\d:\d\d                                   # klog
        | (?:\d{4}/\d\d/\d\d\ \d\d:|\w+\.go:\d+:|(?:time=\S+\ )?level=[A-Z]+\ )  # Helm's loggers
        | Pulled:\  | Digest:\ sha256: | Release\ "[^"\n]+"\ (?:has\ been\ upgraded|does\ not\ exist)
        | Hang\ tight\ while | \.\.\.Successfully\ got | Update\ Complete\. | Getting\ updates\ for
        | Saving\ \d+\ charts | Downloading\ \S+\ from\ repo | Deleting\ outdated\ charts
    )[^\r\n]*""",
    re.MULTILINE | re.VERBOSE,
)
_RELEASE: Final = re.compile(rb"^(?=NAME: \S+[ \t\r]*\n(?:LAST DEPLOYED|NAMESPACE|STATUS): )", re.MULTILINE)
_RELEASE_NAMESPACE: Final = re.compile(rb"^NAMESPACE: ([-a-z0-9]+)", re.MULTILINE)
_RELEASE_SECTION: Final = re.compile(rb"^(?:HOOKS|MANIFEST):[ \t\r]*$", re.MULTILINE)
_RELEASE_NOTES: Final = re.compile(rb"^NOTES:.*?(?=^---\r?\n# Source: |\Z)", re.MULTILINE | re.DOTALL)

_UNSTRUCTURED: Final = {
    "kubectl describe output": re.compile(rb"\s*+Name:[ \t]+\S+\s*\n[A-Z][\w ]*:"),
    "a kubectl table": re.compile(rb"\s*+(?:NAMESPACE|NAME|LAST SEEN)[ \t]+[A-Z]{2}"),
    "kubectl get -o name output": re.compile(rb"\s*+(?:node|pod|\w+\.apps)/[-.\w]+\r?\n"),
}


class CleanedOutput(Struct):
    """Tool output reduced to its YAML or JSON.

    Attributes:
        content: The remaining text.
        notes: Signs that objects are missing.
        has_logs: Whether it held the container logs of a cluster-info dump.
        releases: The first line and the namespace of each Helm release.
    """

    content: bytes = b""
    notes: list[Note] = field(default_factory=list)
    has_logs: bool = False
    releases: list[tuple[int, str]] = field(default_factory=list)


def clean_tool_output(source: Input, *, is_cluster: bool) -> CleanedOutput | None:
    """Remove container logs, Helm's release summary and notes, and notices; return None if there are none.

    Raises:
        InputError: The input is output meant for people, such as a table.
    """
    original_content = bytes(source.read())
    cleaned_output = CleanedOutput(_COLOR.sub(b"", original_content))
    _remove_logs(cleaned_output, source)
    _remove_release_text(cleaned_output, source)
    _remove_notices(cleaned_output, source)
    for description, pattern in _UNSTRUCTURED.items():
        if pattern.match(cleaned_output.content):
            hint = (
                "Run: kschedctl snapshot take -o cluster.json (or kubectl get nodes,pods -A -o yaml > cluster.yaml)"
                if is_cluster
                else f"Run: kubectl get {_described_object(cleaned_output.content)} -o yaml > manifest.yaml"
            )
            raise source.error(f"this is {description}, which omits fields that scheduling needs", hint=hint)
    return None if cleaned_output.content == original_content else cleaned_output


def chart_error(path: str) -> InputError:
    """Return the error for a chart directory or a packaged chart."""
    hint = f"Pass it to gate, simulate or plan. Or run: helm template {shlex.quote(path)} > rendered.yaml"
    return Input(path).error("this is a Helm chart, which must be rendered first", hint=hint)


def _described_object(content: bytes) -> str:
    described_fields = dict(reversed(re.findall(rb"^(\w+):[ \t]+([-.\w]*)", content[: 2**16], re.MULTILINE)))
    kind = "pod" if b"Node" in described_fields else "deployment" if b"StrategyType" in described_fields else "KIND"
    name = described_fields.get(b"Name", b"NAME")
    namespace = described_fields.get(b"Namespace", b"NAMESPACE")
    return f"{kind} {name.decode()} -n {namespace.decode()}"


def _blank_lines_for(text: bytes) -> bytes:
    return b"\n" * text.count(b"\n")


def _remove_logs(cleaned_output: CleanedOutput, source: Input) -> None:
    content = cleaned_output.content
    scan_offset = 0
    output_chunks = []
    while log_start_match := _LOG_START.search(content, scan_offset):
        cleaned_output.has_logs = True
        output_chunks.append(content[scan_offset : log_start_match.start()])
        # A log need not end in a newline, so the end marker can be in the middle of a line.
        log_end_marker = b"==== END " + log_start_match[1]
        log_end_offset = content.find(log_end_marker, log_start_match.end())
        if log_end_offset < 0:
            cleaned_output.notes.append(truncated_dump_note(source.display_name))
        scan_offset = len(content) if log_end_offset < 0 else log_end_offset + len(log_end_marker)
        output_chunks.append(_blank_lines_for(content[log_start_match.start() : scan_offset]))
    cleaned_output.content = b"".join([*output_chunks, content[scan_offset:]])


def _remove_release_text(cleaned_output: CleanedOutput, source: Input) -> None:
    """Keep the hooks and manifests of `helm install --dry-run`, which are what `helm template` prints."""
    leading_content, *helm_releases = _RELEASE.split(cleaned_output.content)
    output_chunks = [leading_content]
    line = 1 + leading_content.count(b"\n")
    for release in helm_releases:
        manifest_section_match = _RELEASE_SECTION.search(release)
        if manifest_section_match is None:
            hint = "Run: helm get manifest RELEASE > rendered.yaml"
            raise source.error("this is the status of a Helm release, without its manifests", hint=hint)
        release_summary = release[: manifest_section_match.start()]
        release_manifests = release[manifest_section_match.start() :]
        namespace = _RELEASE_NAMESPACE.search(release_summary)
        cleaned_output.releases.append((line, namespace[1].decode() if namespace else "default"))
        release_manifests = _RELEASE_NOTES.sub(lambda notes: _blank_lines_for(notes[0]), release_manifests)
        output_chunks += [_blank_lines_for(release_summary), _RELEASE_SECTION.sub(b"---", release_manifests)]
        line += release.count(b"\n")
    cleaned_output.content = b"".join(output_chunks)


def _remove_notices(cleaned_output: CleanedOutput, source: Input) -> None:
    error = next((notice for notice in _NOTICE.finditer(cleaned_output.content) if notice["error"]), None)
    if error is not None:
        line = 1 + cleaned_output.content.count(b"\n", 0, error.start())
        cleaned_output.notes.append(collection_error_note(f"line {line} of {source.display_name}"))
    cleaned_output.content = _NOTICE.sub(b"", cleaned_output.content)
