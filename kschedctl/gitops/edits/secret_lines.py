"""Decide which lines of a user's file a report may repeat. A mask in a patch would keep it from applying."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from functools import cached_property
from itertools import islice, takewhile
from typing import Final

from kschedctl.gitops.documents import Object, data_of, get, split_documents
from kschedctl.gitops.edits.line_words import value_spans, value_words, without_comment
from kschedctl.gitops.edits.text import bare_lines, parent_indexes
from kschedctl.products.gitops_fields import SPEC_FIELDS
from kschedctl.safe_text import has_ci_commands, safe_text
from kschedctl.sources.credentials import mask_program_output
from kschedctl.sources.parsing.untyped_data import scalars_in

_CREDENTIAL_WORD: Final = re.compile(r"(?i)pass|pwd|secret|token|credential|dsn|auth|[-a-z_]key|cert|salt|licen[cs]e")
_KEY_WITH_VALUE: Final = re.compile(r"(?<![-\w.])([-\w.]++)[\"']?+(?=[:=\s]++[^|>])")
_LEADING_KEY: Final = re.compile(r"[\s-]*+[\"']?+([-\w.]*+)[\"']?+(:?)")
_REFERENCE: Final = re.compile(r"(?i)topologyKey|.*labelKeys|.*Ref|.*secretName|existing.*|.*PullSecrets|automount.*")
"""The keys that only resemble those of credentials."""
_PAYLOAD_KEY: Final = re.compile(r"(?i)env|args$|^(?:command|data|stringData|literals|httpHeaders)$")
_SECRET_MARK: Final = re.compile(r" *+(kind: *+[\"']?\w*Secret\b|sops:)")
_NAME_KEYS: Final = ("name", "key", "fieldPath")
_PAYLOAD_FIELDS: Final = frozenset({"args", "command", "env", "httpHeaders"})
_MIN_LENGTH: Final = 4
_VARIABLE_PARENTS: Final = ("data", "literals")
_VARIABLE: Final = re.compile(r"[\s-]*+([-\w.]++)(?:: ++|=)[\"']?+([-\w./]++)[\"']?+\s*+")
_SIZE: Final = re.compile(r"\d{1,3}|\d{1,6}(?:\.\d{1,3})?(?:m|[kMGT]|[KMGT]i)")
_RESOURCE_AMOUNT: Final = re.compile(rf" *+(?:cpu|memory): ++[\"']?(?:{_SIZE.pattern})[\"']?\s*+")
_API_VERSION: Final = re.compile(
    r"[\s-]*+[\"']?apiVersion[\"']?: ++[\"']?(?:[a-z][-a-z0-9.]*+/)?v\d{1,2}(?:(?:alpha|beta)\d{1,2})?[\"']?,?\s*+"
)
_NO_CONTENT: Final = re.compile(r"\s*+|---\s*+")
_ENTRY: Final = re.compile(r" *+(?:- ++)?[\"']?[-\w./]++[\"']?:(?: ++[\"']?(?P<value>[^\s\"']++)[\"']?,?)? *+")
"""A line with one key and at most one word."""
_PERCENTAGE: Final = re.compile(r"\d{1,3}%")
_COMMON_WORD: Final = re.compile(
    r"[\W_]{0,3}|(?i:true|false|null)|add|replace|remove|delete|none|nano|micro|small|medium|\d?x?large"
    r"|v?\d{1,3}(?:\.(?:\d{1,3}|[x*])){1,2}|/(?:spec|metadata)(?:/[-\w.~]++)++|\.\.?/[-\w./]*+|[-\w./]+\.ya?ml"
)
"""Punctuation, constants, the operations of a patch, the resource presets of charts, versions and paths."""
_INLINE_VALUES: Final = frozenset({"values", "valuesObject"})


class SecretLines:
    """The rules for lines that may hold a secret.

    Args:
        objects: The rendered objects. A text that ends up in a Secret, a variable or an argument is hidden.
        public_texts: The names and scheduling settings that a report shows in any case.
        mask: Masks the texts that are known to be hidden, such as a chart's values.
        restorable_texts: The parts of the base revision that an edit may bring back.
    """

    def __init__(
        self,
        objects: Iterable[Object] = (),
        public_texts: Iterable[str] = (),
        mask: Callable[[str], str] = str,
        restorable_texts: Iterable[str] = (),
    ) -> None:
        objects = list(objects)
        public = set(public_texts)
        self._objects = objects
        self._restorable = "\n".join(restorable_texts)
        self._public = public
        self._public_words = " ".join(public)
        self._payloads = {text for obj in objects for text in _payloads(obj) if len(text) >= _MIN_LENGTH} - public
        self._field_names = {name for obj in objects for name in _field_names(obj)}
        self._mask = mask
        self._shown = public - _only_in_inline_values(objects)

    def context_indexes(self, text: str, indexes: Iterable[int]) -> set[int]:
        """Return those of some lines that are known to be safe. A password can read like any other words."""
        lines = bare_lines(text)
        candidates = {index for index in indexes if self._is_plain(lines[index].removeprefix("\ufeff"))}
        return candidates - self.hidden_indexes(text, candidates)

    def _is_plain(self, line: str) -> bool:
        if _NO_CONTENT.fullmatch(line) or _API_VERSION.fullmatch(line):
            return True
        if (entry := _ENTRY.fullmatch(line)) is None:
            return False
        value = (entry["value"] or "").removesuffix(",")
        return not value or value in self._shown or bool(_SIZE.fullmatch(value) or _PERCENTAGE.fullmatch(value))

    def unknown_words(self, line: str, old_text: str) -> set[str]:
        """Return the values in a changed line that come from the repository, and are not known to be safe."""
        if _API_VERSION.fullmatch(line := without_comment(line.removeprefix("\ufeff"))):
            return set()
        return {word for word in value_words(line) if not self._is_known(word) and self._is_copied(word, old_text)}

    def shown_line(self, line: str, old_text: str) -> str:
        """Return a changed line without its comment, and with `...` for its unknown words."""
        unknown = self.unknown_words(line, old_text)
        line = without_comment(line)
        for start, end in reversed(list(value_spans(line))):
            if line[start:end] in unknown:
                line = f"{line[:start]}...{line[end:]}"
        return line

    def _is_known(self, word: str) -> bool:
        return word in self._shown or any(each.fullmatch(word) for each in (_SIZE, _PERCENTAGE, _COMMON_WORD))

    def _is_copied(self, word: str, old_text: str) -> bool:
        return word in old_text or word in self._restorable or word in self._rendered_text

    @cached_property
    def _rendered_text(self) -> str:
        return "\n".join({str(value) for obj in self._objects for _, value in scalars_in(obj)})

    def hidden_indexes(self, text: str, indexes: Iterable[int]) -> set[int]:
        """Return those of some lines of a file that may hold a secret outside of a comment. They count from 0."""
        lines = bare_lines(text)
        in_secrets = set(_indexes_in_secrets(text))
        return {
            index
            for index in indexes
            if index in in_secrets or self._is_hidden(lines[index]) or self._is_hidden_by_parents(lines, index)
        }

    def hidden_additions(self, old_text: str, new_text: str, indexes: Iterable[int]) -> set[int]:
        """Return the `hidden_indexes` of added lines. One that copies no text is safe, whatever surrounds it."""
        lines = bare_lines(new_text)
        return {
            index
            for index in self.hidden_indexes(new_text, indexes)
            if self._is_hidden(lines[index]) or self._copies_text(lines[index], old_text)
        }

    def _copies_text(self, line: str, old_text: str) -> bool:
        """A short number is not known to be safe here, since it may be a PIN that only moves."""
        if line.strip() in self._restorable:
            return True
        words = (word for word in value_words(line) if not (word in self._shown or _COMMON_WORD.fullmatch(word)))
        return not _API_VERSION.fullmatch(line) and any(self._is_copied(word, old_text) for word in words)

    def _is_hidden_by_parents(self, lines: list[str], index: int) -> bool:
        """A ConfigMap often has the variables of a deploy tool. Sizes and scheduling settings in it are no secrets."""
        keys = (_key_of(lines[parent]) for parent in parent_indexes(lines, index))
        nearest_key = list(islice(keys, 1))  # the others may be thousands of lines away
        line = without_comment(lines[index])
        if _RESOURCE_AMOUNT.fullmatch(line) and nearest_key in (["requests"], ["limits"]):
            return False  # also for a component such as `auth` or `cert-manager`
        parent_keys = [*nearest_key, *keys]
        variable = _VARIABLE.fullmatch(line)
        if variable and parent_keys and parent_keys[0] in _VARIABLE_PARENTS:
            name, value = variable.groups()
            if _SIZE.fullmatch(value) or value in self._public:
                return any(map(_is_credential, (name, *parent_keys)))
        return _is_in_secret_block(line, parent_keys)

    def _is_hidden(self, line: str) -> bool:
        line = line.expandtabs().removeprefix("\ufeff")
        if safe_text(line) != line or has_ci_commands(line) or self._mask(line) != line:
            return True
        line = without_comment(line)
        if any(map(_is_credential, _KEY_WITH_VALUE.findall(line))):
            return True
        key = _key_of(line)
        # A Secret with a configuration file has words such as `name`, which are also the keys of every manifest.
        content = line.partition(":")[2] if key in self._field_names else line
        values = (value.strip(" \"'") for value in re.split(r": |- |[=,\[\]{}#]", content))
        is_readable = _API_VERSION.fullmatch(line) or mask_program_output(line, self._public_words) == line
        return not (is_readable and self._payloads.isdisjoint(values))


def _only_in_inline_values(objects: Iterable[Object]) -> set[str]:
    """Return the Helm values in resources that no other field has. Reports show no value for its key alone."""
    inline, others = set[str](), set[str]()
    for obj in objects:
        is_custom = obj["kind"] in SPEC_FIELDS
        for path, value in scalars_in(obj):
            (inline if is_custom and not _INLINE_VALUES.isdisjoint(path) else others).add(str(value))
    return inline - others


def _field_names(obj: Object) -> Iterator[str]:
    """Yield the keys in a pod spec. Those of other objects may be a user's data."""
    for path, _ in scalars_in(get(obj, "spec.template.spec")):
        yield from (part for part in path if isinstance(part, str) and part)


def _payloads(obj: Object) -> Iterator[str]:
    if obj["kind"] == "Secret":
        yield from _secret_values(obj)
    for path, value in scalars_in(obj.get("spec")):
        if not _PAYLOAD_FIELDS.isdisjoint(path) and (path[-1] == "value" or isinstance(path[-1], int)):
            yield from (str(value), str(value).partition("=")[2])


def _secret_values(secret: Object) -> Iterator[str]:
    try:
        texts = list(data_of(secret).values())
    except (ValueError, AttributeError):  # the gate reports it
        return
    for text in texts:
        yield from (text, *re.split(r"[\s\"'=:@,]+", text))


def _indexes_in_secrets(text: str) -> Iterator[int]:
    first_index = 0
    for part in split_documents(text):
        lines = part.split("\n")
        covered = range(0)
        for index in (index for index, line in enumerate(lines) if _SECRET_MARK.match(line)):
            if index not in covered:
                covered = _enclosing_entry(lines, index)
                yield from (first_index + each for each in covered)
        first_index += len(lines) - 1


def _enclosing_entry(lines: list[str], index: int) -> range:
    """Return the outermost list item around a line, such as one patch of a kustomization, or else all lines."""
    items = [parent for parent in parent_indexes(lines, index) if re.match(r" *+-(?:\s|$)", lines[parent])]
    if not items:
        return range(len(lines))
    start = items[-1]
    indentation = " " * (lines[start].index("-") + 1)
    body = takewhile(
        lambda line: line.startswith(indentation) or not without_comment(line).strip(), lines[start + 1 :]
    )
    return range(start, start + 1 + len(list(body)))


def _is_in_secret_block(line: str, parent_keys: list[str]) -> bool:
    """Return whether a line has a value below a key such as `env` or `passwords`."""
    own_key = _key_of(line)
    if line.strip(" \t-") in ("", f"{own_key}:"):
        return False
    for key in (own_key, *parent_keys):
        if _is_credential(key) or (_PAYLOAD_KEY.search(key) and own_key not in _NAME_KEYS):
            return True
    return False


def _key_of(line: str) -> str:
    match = _LEADING_KEY.match(line)
    return match[1] if match and match[2] else ""


def _is_credential(key: str) -> bool:
    return _CREDENTIAL_WORD.search(key) is not None and not _REFERENCE.fullmatch(key)
