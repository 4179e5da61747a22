"""Order the settings of a cause by the evidence in a report, and word them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Final

from msgspec.structs import replace

from kschedctl.diagnosis.causes.base import key_of_named
from kschedctl.diagnosis.causes.steps.suspect import REQUIRED, WITNESSES
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.patches.json_patch import split_pointer
from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.layout.document import CHANGED_LABEL, SETTING_LABEL
from kschedctl.reports.model import Blocked, Caveat

_MAX_SETTINGS: Final = 12
_MAX_CHANGE_ROWS: Final = 2
_MAX_CAUSES: Final = 2
_SIDES: Final = 2
_REPLICAS: Final = "/spec/replicas"
BEFORE_RELEASE: Final = ("the cluster", "the base revision")
RUNNING_REVISION: Final = "the running revision"
_MAX_VALUE_LENGTH: Final = 48
_EMPTY_IF_UNKNOWN: Final = ("source", "label", "side")


def with_evidence(entries: Iterable[Blocked], findings: Sequence[Caveat], fixes: Sequence[FixReport]) -> list[Blocked]:
    """Put first what a finding or a fix shows to have changed. Doing so twice gives the same result."""
    corrected = _corrected_settings(fixes)
    changed = dict[NamedObject, list[Setting]]()
    for finding in findings:
        for setting in (setting for setting in finding.settings if setting.source):
            for workload in finding.objects:
                changed.setdefault(workload, []).append(setting)

    def ordered(entry: Blocked) -> Blocked:
        own = entry.cause.settings
        by_fix = corrected.get(entry.workload, ())
        proven = [setting for setting in by_fix if setting.value is not None]  # a mere patch has no value
        is_about_count = any(setting.path == _REPLICAS and setting.side for setting in own)
        if not is_about_count and any(setting.path != _REPLICAS for setting in by_fix):
            proven = [setting for setting in proven if setting.path != _REPLICAS]  # they only bring out the fault
        if entry.cause.next_step_first:  # The fixes only work around the cause, unless they undo a change.
            proven = [setting for setting in proven if setting.source]
        settings = [*changed.get(entry.workload, ()), *proven, *_sides(own), *by_fix, *own]
        return replace(entry, cause=replace(entry.cause, settings=_most_precise(settings)))

    return list(map(ordered, entries))


def _sides(settings: Sequence[Setting]) -> list[Setting]:
    """Return the settings up to the second field. The same field on several nodes counts once."""
    fields = list(dict.fromkeys(map(_field, settings)))[:_SIDES]
    return [setting for setting in settings if _field(setting) in fields]


def _field(setting: Setting) -> tuple[str, str]:
    return setting.object.kind if setting.object else "", setting.path


def _corrected_settings(fixes: Sequence[FixReport]) -> dict[NamedObject, list[Setting]]:
    """Return what has changed about each workload, and then what its first fix corrects."""
    changed = dict[NamedObject, list[Setting]]()
    corrected = dict[NamedObject, list[Setting]]()
    for fix in fixes:
        for correction in fix.corrects:
            if correction.setting.before is not None:
                changed.setdefault(correction.workload, []).append(correction.setting)
        for workload in (workload for workload in fix.helps if workload not in corrected):
            corrected[workload] = [
                correction.setting for correction in fix.corrects if correction.workload == workload
            ]
    settings_by_workload = {
        workload: [*changed.get(workload, ()), *corrected.get(workload, ())] for workload in changed | corrected
    }
    for settings in settings_by_workload.values():  # more replicas only bring out the fault that a fix corrects
        settings[:2] = sorted(settings[:2], key=lambda setting: setting.path == _REPLICAS)
    return settings_by_workload


def _most_precise(settings: Sequence[Setting]) -> list[Setting]:
    """Merge repeats. A field takes the place of an earlier one that contains it, unless that one has changed."""
    kept: dict[tuple[NamedObject | None, str], Setting] = {}
    settings = settings[: 4 * _MAX_SETTINGS]
    for setting in settings:
        prefix = f"{setting.path}/"
        inner = [other for other in settings if other.object == setting.object and other.path.startswith(prefix)]
        if setting.value is not None:  # only a fix names a field without its value, which would tell less
            inner = [other for other in inner if other.value is not None]
        stays = not inner or setting.before is not None
        for own in (*inner[:1], *[setting] * stays):
            place = own.object, own.path
            kept[place] = _merged(kept[place], own) if place in kept else own
    return list(kept.values())[:_MAX_SETTINGS]


def _merged(first: Setting, later: Setting) -> Setting:
    """A fix knows the earlier value of a field, and the cause its side and its place."""
    missing = (name for name in first.__struct_fields__ if getattr(first, name) is None or name in _EMPTY_IF_UNKNOWN)
    return replace(first, **{name: getattr(first, name) or getattr(later, name) for name in missing})


def setting_rows(blocked: Sequence[Blocked]) -> list[tuple[str, str]]:
    """Show the first two settings of the first causes, and say what has changed."""
    roots = (entry for entry in blocked if entry.cause.settings)
    entries = {(entry.root.code if entry.root else entry.cause.type): entry for entry in reversed(list(roots))}
    first_entries = sorted(entries.values(), key=blocked.index)[:_MAX_CAUSES]
    causes = dict.fromkeys(tuple(_setting_texts(entry.cause.settings)) for entry in first_entries)
    rows = (("" if index else SETTING_LABEL, text) for texts in causes for index, text in enumerate(texts))
    return [*rows, *_change_rows(blocked)]


def _setting_texts(settings: Iterable[Setting]) -> Iterator[str]:
    """Word the first settings. The same field on several nodes counts once."""
    named = (setting for setting in settings if setting.object and (setting.path or setting.value == ""))
    by_field = group_pairs(((*_field(setting), setting.side), setting) for setting in named)
    for setting, *same_field in islice(by_field.values(), _SIDES):
        others = [other for other in same_field if other.value == setting.value]
        assert setting.object is not None
        owner = setting.object
        text = f"{owner.namespace}/{owner.kind}/{owner.name}" if owner.namespace else f"{owner.kind} {owner.name}"
        text += " and others" * bool(others)
        if not setting.path:
            yield f"{text} was not found"
            continue
        value = "" if setting.value is None else f": {setting.value}" if setting.value else " is not set"
        place = f" ({setting.file}{f':{setting.line}' if setting.line else ''})" if setting.file else ""
        yield f"{text}, {_field_name(setting.path)}{value}{place}"


def setting_location(setting: Setting) -> str:
    """Return a field's file and line. Line 1, as of minified JSON, does not lead to it, so the field is named too."""
    location = f"{setting.file}:{setting.line}"
    if setting.line == 1 and setting.object and setting.path:
        return f"{location}, {setting.object.kind} {setting.object.name}, at {_outer_field_name(setting.path)}"
    return location


def _field_name(path: str) -> str:
    """Name a field by the end of its path, as in `containers[0].resources.requests.cpu`."""
    tokens = split_pointer(path)
    if map_name := _label_map_name(tokens):
        return f"{map_name} {tokens[-1]}"
    return ".".join(_last_segments(tokens))


def _outer_field_name(path: str) -> str:
    """Name the part of an object in which to look for a field, as in `containers[0]`."""
    tokens = split_pointer(path)
    map_name = _label_map_name(tokens)
    if map_name == "label":
        return f"label {tokens[-1]}"
    return map_name or _last_segments(tokens)[0]


def _label_map_name(tokens: Sequence[str]) -> str:
    """Return `label` or `nodeSelector` if a path ends in a key of such a map, and otherwise an empty string."""
    if tokens[-3:-1] == ["metadata", "labels"]:
        return "label"
    return "nodeSelector" if tokens[-2:-1] == ["nodeSelector"] else ""


def _last_segments(tokens: Sequence[str]) -> list[str]:
    """Return the names in a path from its last list or after its last `spec`, as in `["tolerations[0]", "key"]`."""
    start = max((index + 1 for index, token in enumerate(tokens[:-1]) if token == "spec"), default=0)
    indexes = [index for index, token in enumerate(tokens) if token.isdecimal()]
    start = max([start, *(index - 1 for index in indexes[-1:])])
    segments = [tokens[start - 1], "required"] if tokens[start] == REQUIRED else [tokens[start]]
    for token in tokens[start + 1 :]:
        if token.isdecimal():
            segments[-1] += f"[{token}]"
        else:
            segments.append(token)
    return segments


def _change_rows(blocked: Sequence[Blocked]) -> list[tuple[str, str]]:
    """Say what has changed, once for each field and pair of values."""
    texts: dict[tuple[tuple[str, ...], str | None, str | None], str] = {}
    for setting in (setting for entry in blocked for setting in entry.cause.settings if setting.source):
        label = setting.label or _subject(setting)
        texts.setdefault((_changed_item(setting), setting.value, setting.before), _change_text(label, setting))
    return [(CHANGED_LABEL, text) for text in list(texts.values())[:_MAX_CHANGE_ROWS]]


def _changed_item(setting: Setting) -> tuple[str, ...]:
    """Return a key that is equal for one field in several objects, and for a resource's request and limit."""
    if not setting.path:
        return (setting.label or _subject(setting),)
    tokens = split_pointer(setting.path)
    # The same taint or toleration may have another position in each object.
    last_name = next(token for token in reversed(tokens) if not token.isdecimal() and token != "-")
    return _label_map_name(tokens), last_name


def _addition(label: str, setting: Setting) -> str:
    """Name what is new. The value of a container is YAML in flow style, which may be cut off after its name."""
    if (noun := {"containers": "container", "initContainers": "init container"}.get(label)) is None:
        return f"the {label}" if label.startswith(("taint ", "label ")) else f"the setting {label}"
    name = re.match(r"\[?\{name: ([-a-z0-9]+)[,}]", setting.value or "")
    return f"the {noun} {name[1]}" if name else f"a new {noun}"


def _subject(setting: Setting) -> str:
    owner = setting.object
    return _field_name(setting.path) if setting.path or owner is None else f"{owner.kind} {owner.name}"


def _change_text(label: str, setting: Setting) -> str:
    if setting.before is None:
        verb = "was different" if setting.path else "existed"
        return f"{label} {verb} when the running pods were scheduled"
    if not setting.path and setting.source != WITNESSES and bool(setting.value) != bool(setting.before):
        return f"{label} {'is new' if setting.value else 'was deleted'} since {setting.source}"
    now = f"is {setting.value}" if setting.value else "is not set"
    before = f"was {setting.before}" if setting.before else "was not set"
    origin = "when the running pods were scheduled" if setting.source == WITNESSES else f"in {setting.source}"
    return f"{label} {now}, and {before} {origin}"


def change_sentences(blocked: Sequence[Blocked], caveats: Iterable[Caveat] = ()) -> list[str]:
    """Say what was different when the first of some workloads with one cause last worked.

    A change is left out if `since_sentences` states it for the same `caveats`.
    """
    stated = {(setting.object, _change_key(setting)) for setting in _stated_changes(_blaming_notes(caveats))}
    setting = stated_change(blocked[0]) if blocked else None
    if (
        setting is None
        or (setting.object, _change_key(setting)) in stated
        or setting.path.endswith(tuple(blocked[0].cause.stated_changes))
    ):
        return []
    return [_change_sentence(setting, names_owner=setting.object != blocked[0].workload)]


def stated_change(entry: Blocked) -> Setting | None:
    """Return the changed field that a screen gives in words, be it in the headline, the evidence or the step."""
    setting = next((setting for setting in entry.cause.settings if setting.source), None)
    return setting if setting and _has_short_history(setting) and not _is_taint_of_condition(setting) else None


def _is_taint_of_condition(setting: Setting) -> bool:
    """That such a taint is new goes without saying, since it only follows the node's state."""
    return setting.path.startswith("/spec/taints/") and "node.kubernetes.io/" in (setting.value or "")


def since_sentences(caveats: Iterable[Caveat]) -> list[str]:
    """Say which changes `--since` blames. If one workload needs several to fail, say which of them to undo."""
    notes = _blaming_notes(caveats)
    changes = list(map(_change_sentence, _stated_changes(notes)))
    counts = [as_sentence(note.message) for note in notes[:1] if len(note.settings) > 1]
    effects = [sentence for note in notes[:1] for sentence in note.evidence]
    return [*changes, *effects[:_MAX_CHANGE_ROWS], *counts]


def _blaming_notes(caveats: Iterable[Caveat]) -> list[Caveat]:
    return [caveat for caveat in caveats if caveat.blames_changes]


def _stated_changes(notes: Iterable[Caveat]) -> list[Setting]:
    """Return the first settings that `--since` blames. One change of many nodes must not crowd out another change."""
    by_change = group_pairs((_change_key(setting), setting) for note in notes for setting in note.settings)
    return [first for first, *_ in by_change.values()][:_MAX_CHANGE_ROWS]


def _change_key(setting: Setting) -> tuple[str | None, ...]:
    """Return a key that is equal for the same change in several objects."""
    return setting.label or _subject(setting), setting.before, setting.value, setting.source


def _has_short_history(setting: Setting) -> bool:
    """Return whether a sentence can give the earlier value. That it was merely different explains nothing."""
    is_list_item = setting.path.endswith("/-")
    return setting.before is not None and len(setting.before) <= _MAX_VALUE_LENGTH and not is_list_item


def _change_sentence(setting: Setting, *, names_owner: bool = True) -> str:
    label = setting.label or _subject(setting)
    owner = setting.object if names_owner and setting.path else None
    owner_title = f"{owner.kind} {key_of_named(owner).full_name}" if owner else ""
    if owner and setting.source == WITNESSES and setting.before == "" and _has_short_history(setting):
        return f"{owner_title} got {_addition(label, setting)} only after the running pods were created."
    if owner:
        label += f" of {owner_title}"
    if not (setting.path and _has_short_history(setting)):
        return as_sentence(_change_text(label, setting))
    is_release = setting.source in BEFORE_RELEASE
    if setting.source == WITNESSES:
        earlier = f'"{setting.before}"' if setting.before else "not set"
        return f"When the running pods were scheduled, {label} was {earlier}."
    if (is_release or setting.source == RUNNING_REVISION) and not setting.before:
        return f"The new version adds {_addition(label, setting)}."
    if (is_release or setting.source == RUNNING_REVISION) and setting.value == "":
        return f"The new version removes {label}, which was {setting.before}."
    if setting.source == RUNNING_REVISION and setting.value and len(setting.value) <= _MAX_VALUE_LENGTH:
        return f"The new version changes {label} from {setting.before} to {setting.value}."
    time = "before this change" if is_release else f"in {setting.source}"
    if not setting.value or len(setting.value) > _MAX_VALUE_LENGTH:
        return as_sentence(f"{time}, {label} was {setting.before or 'not set'}")
    return as_sentence(f"{time}, {label} was {setting.before or 'not set'}; now it is {setting.value}")
