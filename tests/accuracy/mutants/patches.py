"""Address objects by key and their fields by JSON Pointer, independently of the code under test."""

import copy


def key(item: dict) -> str:
    """Return `NAMESPACE/KIND/NAME` for a manifest, or for a reference in a report."""
    metadata = item.get("metadata", item)
    return f"{metadata.get('namespace') or ''}/{item['kind']}/{metadata['name']}"


def walk(value, path=""):
    """Yield the pointer and value of every field, parents first."""
    if not isinstance(value, dict | list):
        return
    for name, child in value.items() if isinstance(value, dict) else enumerate(value):
        child_path = f"{path}/{str(name).replace('~', '~0').replace('/', '~1')}"
        yield child_path, child
        yield from walk(child, child_path)


def patched(item: dict, patch: list[dict]) -> dict | None:
    """Apply a JSON Patch to a copy, creating missing parents. Removing the empty path gives None."""
    root = {"": copy.deepcopy(item)}
    for step in patch:
        parent, name = _locate(root, step["path"])
        value = dict.pop(*_locate(root, step["from"])) if step["op"] == "move" else copy.deepcopy(step.get("value"))
        if step["op"] == "remove":
            del parent[name]
        elif step["op"] == "add" and isinstance(parent, list):
            parent.insert(name, value)
        elif step["op"] != "test":
            parent[name] = value
    return root.get("")


def _locate(parent, path):
    *ancestors, name = (part.replace("~1", "/").replace("~0", "~") for part in path.split("/"))
    for part in ancestors:
        parent = parent[int(part)] if isinstance(parent, list) else parent.setdefault(part, {})
    if isinstance(parent, list):
        return parent, len(parent) if name == "-" else int(name)
    return parent, name
