"""Evaluate the Go templates of an ApplicationSet with Helm, which has nearly the same functions."""

from __future__ import annotations

import json
import re
from functools import partial
from typing import Final

from kschedctl.gitops.documents import Object, load, map_strings, strings_in
from kschedctl.gitops.failures import RenderError
from kschedctl.gitops.programs import Programs
from kschedctl.products.sync_errors import SyncErrorCode

_NO_VALUE: Final = "<kschedctl: no value>"
"""Go prints `<no value>` for a missing key, and Helm deletes that text."""
_HELPERS: Final = """
{{- define "normalize" }}{{ regexReplaceAll "[^-a-z0-9.]" (lower .) "-" | trunc 253 | trimAll "-." }}{{ end }}
{{- define "slugify" }}
  {{- $slug := regexReplaceAll "[-.]+" (include "normalize" (last .)) "-" }}
  {{- if gt (len $slug) (first .) }}{{ fail "truncation by slugify is not supported" }}{{ end }}
  {{- $slug }}
{{- end }}
{{- define "print" }}{{ if kindIs "invalid" (first .) }}NO_VALUE{{ else }}{{ first . }}{{ end }}{{ end }}
{{- define "require" }}
  {{- $value := first . }}
  {{- range splitList "." (last .) }}
    {{- if kindIs "map" $value }}
      {{- if not (hasKey $value .) }}{{ fail (printf "no entry for key %q" .) }}{{ end }}
      {{- $value = get $value . }}
    {{- end }}
  {{- end }}true
{{- end }}
""".replace("NO_VALUE", _NO_VALUE)
_RESULTS: Final = """
results:
{{- range $parameters := .Values.parameters }}
- [{{ range $.Values.texts }}{{ tpl . (merge (dict "Template" $.Template) $parameters) | toJson }}, {{ end }}]
{{- end }}
"""
_TOKEN: Final = re.compile(r'"(?:[^"\\]|\\.)*+"?|`[^`]*+`?|slugify\b(?: +(\d+)(?: +(?:true|false))?)?|\)?[\w.$]++')
_DEFAULT_SLUG_LENGTH: Final = "50"


def evaluate(programs: Programs, template: Object, parameter_sets: list[Object], *, is_strict: bool) -> list[Object]:
    """Evaluate every string of a template once for each set of parameters. `is_strict` is `missingkey=error`."""
    texts = [text for text in dict.fromkeys(strings_in(template)) if "{{" in text]
    sources = [_for_helm(text, is_strict) for text in texts]
    slug_helpers = "".join(
        f'{{{{ define "slugify-{length}" }}}}{{{{ include "slugify" (list {length} .) }}}}{{{{ end }}}}'
        for length in sorted(set(re.findall(r'"slugify-(\d+)"', " ".join(sources))))
    )
    chart = programs.directory()
    (chart / "templates").mkdir()
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: templates, version: 0.0.0}")
    (chart / "values.yaml").write_text(
        json.dumps({"texts": sources, "parameters": parameter_sets}, ensure_ascii=False), "utf-8"
    )
    (chart / "templates/_helpers.tpl").write_text(_HELPERS + slug_helpers)
    (chart / "templates/all.yaml").write_text(_RESULTS)
    try:
        output = programs.run("helm", "template", chart, task="evaluating the template of an ApplicationSet")
    except RenderError as error:
        if match := re.search(r'no entry for key "(\w+)"', error.detail):
            raise RenderError(f"a generator lacks the key {match[1]!r}", SyncErrorCode.TEMPLATE_FAILED) from None
        raise
    rows = load(output)["results"] or []
    return [map_strings(template, partial(_result, dict(zip(texts, row, strict=True)))) for row in rows]


def _result(results: dict[str, str], text: str) -> str:
    return results.get(text, text).replace(_NO_VALUE, "<no value>")


def _for_helm(text: str, is_strict: bool) -> str:
    """Rewrite the actions of a template so that Helm evaluates them as Argo CD does."""
    prefix, *parts = text.split("{{")
    rewritten = [prefix]
    for part in parts:
        action, closing, rest = part.partition("}}")
        expression = action.strip("- ")
        if not is_strict and re.fullmatch(r"\.[\w.]+", expression):
            action = action.replace(expression, f'include "print" (list {expression})')
        rewritten.append(_TOKEN.sub(partial(_rewritten_token, is_strict), action) + closing + rest)
    return "{{".join(rewritten)


def _rewritten_token(is_strict: bool, match: re.Match[str]) -> str:
    token = match[0]
    if token == "normalize":
        return 'include "normalize"'
    if token.partition(" ")[0] == "slugify":
        return f'include "slugify-{match[1] or _DEFAULT_SLUG_LENGTH}"'
    variable, _, path = token.partition(".")
    if is_strict and path and token[0] in ".$":
        return f'(and (include "require" (list {variable or "."} "{path}")) {token})'
    return token
