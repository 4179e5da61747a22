"""Read the fixes of a JSON report, or of a part of one."""

import json


def question_fixes(part):
    return [fix for fix in part["fixes"] if fix["scope"] == "question"]


def workload_fixes(part):
    """Return the fixes for one workload, which in a drain are those for single PDBs."""
    fixes = part["pdbFixes"] if "pdbFixes" in part else part.get("podFixes") or part.get("fixes", [])
    return [fix for fix in fixes if fix["scope"] == "workload"]


def is_complete(fix):
    return fix["proof"] not in ("partial", "one-pod", "untested")


def commands_of(fix):
    return [command for step in fix["steps"] for command in step["commands"]]


def added_nodes(entry, objects):
    """Return the Nodes that the argument of an `add-node` entry stands for."""
    original = entry.get("template") or next(
        obj for obj in objects if (obj["kind"], obj["metadata"]["name"]) == ("Node", entry["like"])
    )
    nodes = []
    for index in range(entry.get("count", 1)):
        node = json.loads(json.dumps(original))
        name = entry.get("name") or f"{original['metadata']['name']}-new"
        name += f"-{index}" if index else ""
        labels = node["metadata"].get("labels", {}) | entry.get("labels", {}) | {"kubernetes.io/hostname": name}
        if "zone" in entry:
            labels["topology.kubernetes.io/zone"] = entry["zone"]
        node["metadata"] = {"name": name, "uid": name, "labels": labels}
        node.get("spec", {}).pop("unschedulable", None)
        node["status"]["allocatable"] |= entry.get("allocatable", {})
        nodes.append(node)
    return nodes
