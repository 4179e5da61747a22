"""How records and the API server refer to an object."""

import re


def key(item: dict) -> str:
    """Return NAMESPACE/KIND/NAME for a manifest, or for a report's reference to an object."""
    metadata = item.get("metadata", item)
    return f"{metadata.get('namespace') or ''}/{item['kind']}/{metadata['name']}"


def owner_key(pod: dict) -> str:
    """Return the key of a pod's workload. Every workload labels its pods with its name."""
    metadata = pod["metadata"]
    kind = metadata["ownerReferences"][0]["kind"].replace("ReplicaSet", "Deployment")
    return f"{metadata['namespace']}/{kind}/{metadata['labels']['app']}"


def collection_path(api_version: str, kind: str, namespace: str | None = None) -> str:
    prefix = "/api/v1" if api_version == "v1" else f"/apis/{api_version}"
    plural = re.sub(r"cy$", "cie", re.sub(r"ss$", "sse", kind.lower())) + "s"
    return f"{prefix}/namespaces/{namespace}/{plural}" if namespace else f"{prefix}/{plural}"


def create_path(item: dict) -> str:
    return collection_path(item["apiVersion"], item["kind"], item["metadata"].get("namespace"))


def object_path(item: dict) -> str:
    return f"{create_path(item)}/{item['metadata']['name']}"
