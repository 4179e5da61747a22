"""Write untrusted data as YAML that is safe to print in terminals and CI logs."""

from __future__ import annotations

from functools import cache
from typing import Any, Final

import msgspec

from kschedctl.safe_text import escape_logging_commands, has_ci_commands, is_safe_json

_UNLIMITED_WIDTH: Final = 2**20
"""Never fold strings, since a continuation line could start with a CI command."""


def yaml_text(data: Any) -> str:
    """Dump plain data, escaping strings that could mislead a reader or act as CI commands."""
    import yaml

    safe = is_safe_json(msgspec.json.encode(data).decode("utf-8", "surrogatepass"))
    dumper = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
    if safe:
        text = str(
            yaml.dump(data, Dumper=dumper, sort_keys=False, allow_unicode=True, width=_UNLIMITED_WIDTH)
        )
        if not has_ci_commands(text):
            return text
    text = str(yaml.dump(data, Dumper=_quoting_dumper(dumper), sort_keys=False, width=_UNLIMITED_WIDTH))
    return escape_logging_commands(text, r"\x23")


@cache
def _quoting_dumper(dumper: Any) -> Any:
    """Build a dumper that can double-quote strings, the only YAML style that supports escapes."""

    class Quoting(dumper):  # type: ignore[misc]
        pass

    def quoted(self: Any, text: str) -> Any:
        style = '"' if has_ci_commands(text) else None
        return self.represent_scalar("tag:yaml.org,2002:str", text, style=style)

    Quoting.add_representer(str, quoted)
    return Quoting
