"""The Spark operator: the driver and the initial executors.

The operator's fields override `sparkConf`, and both override the pod template, if there is one.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.sources.embedded_template import BadValueError, EmbeddedTemplate
from kschedctl.sources.line_map import FieldPath
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.templates import (
    deep_merge,
    resource_name,
    with_labels,
    with_spec,
)

_MEMORY: Final = re.compile(r"([0-9]{1,15})\s*([kmgt]?)(b?)", re.IGNORECASE | re.ASCII)
_MEBIBYTES: Final = {"b": 1 / 1024**2, "k": 1 / 1024, "m": 1, "g": 1024, "t": 1024**2}
_MIN_OVERHEAD: Final = 384
_JVM_FACTOR, _NON_JVM_FACTOR = 0.1, 0.4
_UNMODELED_CONF: Final = (
    "podTemplateFile",
    ".volumes.persistentVolumeClaim.",
    ".resource.",
    ".pod.featureSteps",
)


class SparkPods(Struct, frozen=True):
    """Extracts the driver and executors from the application at the path `spec`."""

    spec: FieldPath = ("spec",)

    def pod_templates(self, data: Mapping[str, Any]) -> Iterator[EmbeddedTemplate]:
        """Return the driver and executor templates.

        Raises:
            BadValueError: A field that determines them is invalid.
        """
        spec = CustomField(data)
        for step in self.spec:
            spec = spec[str(step)]
        conf = spec["sparkConf"]
        keys = [key for key in conf.mapping() if any(fragment in str(key) for fragment in _UNMODELED_CONF)]
        for role, count in (("driver", 1), ("executor", _initial_executor_number(spec))):
            pod_template = with_labels(
                _template(spec, role, count),
                {"sparkoperator.k8s.io/app-name": resource_name(CustomField(data))},
            )
            yield replace(
                pod_template,
                elastic=_is_dynamic(spec),
                unmodeled=(*conf.paths_in_use(*keys), *spec.paths_in_use("batchScheduler", "sparkConfigMap")),
            )


def _is_dynamic(spec: CustomField) -> bool:
    return spec["dynamicAllocation"]["enabled"].flag() or _is_true(
        spec["sparkConf"]["spark.dynamicAllocation.enabled"]
    )


def _initial_executor_number(spec: CustomField) -> int:
    """Follow GetInitialExecutorNumber, after the operator's defaults."""
    conf, dynamic = spec["sparkConf"], spec["dynamicAllocation"]
    instances = spec["executor"]["instances"] or conf["spark.executor.instances"]
    if not _is_dynamic(spec):
        return instances.count()
    bounds = (
        dynamic[name] or conf[f"spark.dynamicAllocation.{name}"]
        for name in ("initialExecutors", "minExecutors")
    )
    # An application that starts without executors needs one for its first task.
    return max(1, instances.count(0), *(bound.count(0) for bound in bounds))


def _template(spec: CustomField, role: str, count: int) -> EmbeddedTemplate:
    role_spec, conf = spec[role], spec["sparkConf"]
    base = role_spec["template"]
    first, *others = base["spec"]["containers"].entries() or [CustomField(None)]
    main = {"name": "spark", "image": (role_spec["image"] or spec["image"]).text("spark")} | first.mapping()
    main["resources"] = deep_merge(first["resources"], _resources(spec, role))
    pod = base["spec"].mapping() | role_spec.pick("affinity", "hostNetwork", "priorityClassName")
    pod["containers"] = [main, *(other.mapping() for other in others)]
    metadata = {
        f"{key}s": _conf_with_prefix(conf, f"{role}.{key}") | role_spec[f"{key}s"].mapping()
        for key in ("label", "annotation")
    }
    pod_template = EmbeddedTemplate(
        {"metadata": deep_merge(base["metadata"], metadata), "spec": pod},
        role_spec.path,
        count,
        role,
        is_synthesized=True,
    )
    users = (
        role_spec,
        first,
        *others,
        *role_spec["sidecars"].entries(),
        *role_spec["initContainers"].entries(),
    )
    mounted = {mount["name"].text() for user in users for mount in user["volumeMounts"].entries()}
    scheduler = role_spec["schedulerName"] or conf[f"spark.kubernetes.{role}.scheduler.name"]
    return with_spec(
        with_labels(pod_template, {"spark-role": role}),
        containers=role_spec["sidecars"].mappings(),
        initContainers=role_spec["initContainers"].mappings(),
        tolerations=role_spec["tolerations"].mappings(),
        volumes=[
            volume.mapping() for volume in spec["volumes"].entries() if volume["name"].text() in mounted
        ],
        schedulerName=(scheduler or conf["spark.kubernetes.scheduler.name"]).text(),
        nodeSelector=_conf_with_prefix(conf, "node.selector")
        | spec["nodeSelector"].mapping()
        | _conf_with_prefix(conf, f"{role}.node.selector")
        | role_spec["nodeSelector"].mapping(),
    )


def _conf_with_prefix(conf: CustomField, name: str) -> dict[str, str]:
    prefix = f"spark.kubernetes.{name}."
    return {
        key.removeprefix(prefix): conf[key].text() for key in conf.mapping() if str(key).startswith(prefix)
    }


def _resources(spec: CustomField, role: str) -> dict[str, Any]:
    role_spec, conf = spec[role], spec["sparkConf"]
    cores = (
        role_spec["coreRequest"]
        or conf[f"spark.kubernetes.{role}.request.cores"]
        or role_spec["cores"]
        or conf[f"spark.{role}.cores"]
    )
    memory = _memory_mebibytes(spec, role)
    limits = {"memory": f"{max(memory, _mebibytes(role_spec['memoryLimit'], 0))}Mi"}
    if limit := role_spec["coreLimit"] or conf[f"spark.kubernetes.{role}.limit.cores"]:
        limits["cpu"] = limit.quantity()
    if gpu := role_spec["gpu"]["name"].text():
        limits[gpu] = str(role_spec["gpu"]["quantity"].count())
    return {
        "requests": {"cpu": cores.quantity() if cores else "1", "memory": f"{memory}Mi"},
        "limits": limits,
    }


def _memory_mebibytes(spec: CustomField, role: str) -> int:
    """Return the heap plus overhead in MiB, and for an executor also its off-heap and PySpark memory."""
    role_spec, conf = spec[role], spec["sparkConf"]
    heap = _mebibytes(role_spec["memory"] or conf[f"spark.{role}.memory"], 1024)
    minimum = _mebibytes(conf[f"spark.{role}.minMemoryOverhead"], _MIN_OVERHEAD)
    overhead = max(math.floor(heap * _overhead_factor(spec, role)), minimum)
    total = heap + _mebibytes(role_spec["memoryOverhead"] or conf[f"spark.{role}.memoryOverhead"], overhead)
    if role == "executor" and _is_true(conf["spark.memory.offHeap.enabled"]):
        total += _mebibytes(conf["spark.memory.offHeap.size"], 0, unit="b")
    if role == "executor" and spec["type"].text() == "Python":
        total += _mebibytes(conf["spark.executor.pyspark.memory"], 0)
    return total


def _overhead_factor(spec: CustomField, role: str) -> float:
    conf = spec["sparkConf"]
    setting = (
        conf[f"spark.{role}.memoryOverheadFactor"]
        or spec["memoryOverheadFactor"]
        or conf["spark.kubernetes.memoryOverheadFactor"]
    )
    if not setting:
        return _NON_JVM_FACTOR if spec["type"].text() in ("Python", "R") else _JVM_FACTOR
    try:
        factor = float(str(setting.value))
    except ValueError:
        factor = math.nan
    if not 0 <= factor <= 100:
        raise BadValueError(setting.path, "a number", setting.value)
    return factor


def _is_true(setting: CustomField) -> bool:
    return str(setting.value).lower() == "true"


def _mebibytes(size: CustomField, default: int, unit: str = "m") -> int:
    if not size:
        return default
    match = _MEMORY.fullmatch(size.value) if isinstance(size.value, str) else None
    if match is None:
        raise BadValueError(size.path, "a Spark memory size, such as 512m or 4g", size.value)
    return math.ceil(int(match[1]) * _MEBIBYTES[(match[2] or match[3] or unit).lower()])
