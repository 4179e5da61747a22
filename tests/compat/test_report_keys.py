"""A key added to a report has a default, so that reports saved by earlier releases can still be read.

`required_keys.json` lists, for each released class, the keys that all releases wrote. Never add a key to an entry.
Add an entry when a new class is released, and rename an entry together with its class.
"""

import json
from pathlib import Path

import msgspec

from kschedctl.writers.report_kinds import REPORT_KINDS


def required_keys():
    _, classes = msgspec.json.schema_components([kind.type() for kind in REPORT_KINDS.values()])
    return {name: schema.get("required", []) for name, schema in classes.items()}


def test_new_report_keys_have_defaults_so_old_reports_load():
    released = json.loads(Path(__file__).with_name("required_keys.json").read_text())
    current = required_keys()
    assert not set(released) - set(current), "rename these classes in required_keys.json"
    lacking = [f"{name}.{key}" for name, keys in released.items() for key in current[name] if key not in keys]
    assert not lacking, "give these keys a default"
