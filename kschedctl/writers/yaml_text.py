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

    is_safe = is_safe_json(msgspec.json.encode(data).decode("utf-8", "surrogatepass"))
    dumper = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
    if is_safe:
        dumped_yaml = str(yaml.dump(data, Dumper=dumper, sort_keys=False, allow_unicode=True, width=_UNLIMITED_WIDTH))
        if not has_ci_commands(dumped_yaml):
            return dumped_yaml
    dumped_yaml = str(yaml.dump(data, Dumper=_quoting_dumper(dumper), sort_keys=False, width=_UNLIMITED_WIDTH))
    return escape_logging_commands(dumped_yaml, r"\x23")


@cache
def _quoting_dumper(dumper: Any) -> Any:
    """Build a dumper that can double-quote strings, the only YAML style that supports escapes."""

    class Quoting(dumper):  # type: ignore[misc]
        pass

    def represent_string(self: Any, dumped_yaml: str) -> Any:
        quote_style = '"' if has_ci_commands(dumped_yaml) else None
        return self.represent_scalar("tag:yaml.org,2002:str", dumped_yaml, style=quote_style)

    Quoting.add_representer(str, represent_string)
    return Quoting
