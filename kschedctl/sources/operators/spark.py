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

from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import BadValueError, EmbeddedTemplate
from kschedctl.sources.operators.templates import deep_merge, resource_name, with_labels, with_spec
from kschedctl.sources.parsing.line_map import FieldPath

_MEMORY: Final = re.compile(r"([0-9]{1,15})\s*([kmgt]?)(b?)", re.IGNORECASE | re.ASCII)
_MEBIBYTES: Final = {"b": 1 / 1024**2, "k": 1 / 1024, "m": 1, "g": 1024, "t": 1024**2}
_MIN_OVERHEAD: Final = 384
_JVM_FACTOR = 0.1
_NON_JVM_FACTOR = 0.4
_UNMODELED_CONF: Final = ("podTemplateFile", ".volumes.persistentVolumeClaim.", ".resource.", ".pod.featureSteps")


class SparkPods(Struct, frozen=True):
    """Extracts the driver and executors from the application at the path `spec`."""

    spec: FieldPath = ("spec",)

    def pod_templates(self, raw_resource: Mapping[str, Any]) -> Iterator[EmbeddedTemplate]:
        """Return the driver and executor templates.

        Raises:
            BadValueError: A field that determines them is invalid.
        """
        spec = CustomField(raw_resource)
        for path_segment in self.spec:
            spec = spec[str(path_segment)]
        spark_conf = spec["sparkConf"]
        unmodeled_keys = [key for key in spark_conf.mapping() if any(part in str(key) for part in _UNMODELED_CONF)]
        for spark_role, replica_count in (("driver", 1), ("executor", _initial_executor_number(spec))):
            pod_template = with_labels(
                _role_pod_template(spec, spark_role, replica_count),
                {"sparkoperator.k8s.io/app-name": resource_name(CustomField(raw_resource))},
            )
            unmodeled = (
                *spark_conf.paths_in_use(*unmodeled_keys),
                *spec.paths_in_use("batchScheduler", "sparkConfigMap"),
            )
            yield replace(pod_template, elastic=_is_dynamic(spec), unmodeled=unmodeled)


def _is_dynamic(spec: CustomField) -> bool:
    return spec["dynamicAllocation"]["enabled"].flag() or _is_true(
        spec["sparkConf"]["spark.dynamicAllocation.enabled"]
    )


def _initial_executor_number(spec: CustomField) -> int:
    """Follow GetInitialExecutorNumber, after the operator's defaults."""
    spark_conf = spec["sparkConf"]
    dynamic_allocation = spec["dynamicAllocation"]
    executor_instances = spec["executor"]["instances"] or spark_conf["spark.executor.instances"]
    if not _is_dynamic(spec):
        return executor_instances.count()
    executor_bounds = (
        dynamic_allocation[name] or spark_conf[f"spark.dynamicAllocation.{name}"]
        for name in ("initialExecutors", "minExecutors")
    )
    # An application that starts without executors needs one for its first task.
    return max(1, executor_instances.count(0), *(executor_bound.count(0) for executor_bound in executor_bounds))


def _role_pod_template(spec: CustomField, spark_role: str, replica_count: int) -> EmbeddedTemplate:
    role_spec = spec[spark_role]
    spark_conf = spec["sparkConf"]
    base_template = role_spec["template"]
    first_container, *other_containers = base_template["spec"]["containers"].entries() or [CustomField(None)]
    image = (role_spec["image"] or spec["image"]).text("spark")
    main_container = {"name": "spark", "image": image} | first_container.mapping()
    main_container["resources"] = deep_merge(first_container["resources"], _role_resources(spec, spark_role))
    pod = base_template["spec"].mapping() | role_spec.pick("affinity", "hostNetwork", "priorityClassName")
    pod["containers"] = [main_container, *(other_container.mapping() for other_container in other_containers)]
    metadata = {
        f"{key}s": _conf_with_prefix(spark_conf, f"{spark_role}.{key}") | role_spec[f"{key}s"].mapping()
        for key in ("label", "annotation")
    }
    pod_template = EmbeddedTemplate(
        {"metadata": deep_merge(base_template["metadata"], metadata), "spec": pod},
        role_spec.path,
        replica_count,
        spark_role,
        is_synthesized=True,
    )
    volume_users = (
        role_spec,
        first_container,
        *other_containers,
        *role_spec["sidecars"].entries(),
        *role_spec["initContainers"].entries(),
    )
    mounted = {mount["name"].text() for user in volume_users for mount in user["volumeMounts"].entries()}
    scheduler = role_spec["schedulerName"] or spark_conf[f"spark.kubernetes.{spark_role}.scheduler.name"]
    return with_spec(
        with_labels(pod_template, {"spark-role": spark_role}),
        containers=role_spec["sidecars"].mappings(),
        initContainers=role_spec["initContainers"].mappings(),
        tolerations=role_spec["tolerations"].mappings(),
        volumes=[volume.mapping() for volume in spec["volumes"].entries() if volume["name"].text() in mounted],
        schedulerName=(scheduler or spark_conf["spark.kubernetes.scheduler.name"]).text(),
        nodeSelector=_conf_with_prefix(spark_conf, "node.selector")
        | spec["nodeSelector"].mapping()
        | _conf_with_prefix(spark_conf, f"{spark_role}.node.selector")
        | role_spec["nodeSelector"].mapping(),
    )


def _conf_with_prefix(conf: CustomField, name: str) -> dict[str, str]:
    prefix = f"spark.kubernetes.{name}."
    return {key.removeprefix(prefix): conf[key].text() for key in conf.mapping() if str(key).startswith(prefix)}


def _role_resources(spec: CustomField, spark_role: str) -> dict[str, Any]:
    role_spec = spec[spark_role]
    spark_conf = spec["sparkConf"]
    cores = (
        role_spec["coreRequest"]
        or spark_conf[f"spark.kubernetes.{spark_role}.request.cores"]
        or role_spec["cores"]
        or spark_conf[f"spark.{spark_role}.cores"]
    )
    memory = _memory_mebibytes(spec, spark_role)
    limits = {"memory": f"{max(memory, _mebibytes(role_spec['memoryLimit'], 0))}Mi"}
    if limit := role_spec["coreLimit"] or spark_conf[f"spark.kubernetes.{spark_role}.limit.cores"]:
        limits["cpu"] = limit.quantity()
    if gpu := role_spec["gpu"]["name"].text():
        limits[gpu] = str(role_spec["gpu"]["quantity"].count())
    return {"requests": {"cpu": cores.quantity() if cores else "1", "memory": f"{memory}Mi"}, "limits": limits}


def _memory_mebibytes(spec: CustomField, spark_role: str) -> int:
    """Return the heap plus overhead in MiB, and for an executor also its off-heap and PySpark memory."""
    role_spec = spec[spark_role]
    spark_conf = spec["sparkConf"]
    heap_mib = _mebibytes(role_spec["memory"] or spark_conf[f"spark.{spark_role}.memory"], 1024)
    min_overhead_mib = _mebibytes(spark_conf[f"spark.{spark_role}.minMemoryOverhead"], _MIN_OVERHEAD)
    overhead = max(math.floor(heap_mib * _overhead_factor(spec, spark_role)), min_overhead_mib)
    explicit_overhead = role_spec["memoryOverhead"] or spark_conf[f"spark.{spark_role}.memoryOverhead"]
    total_mib = heap_mib + _mebibytes(explicit_overhead, overhead)
    if spark_role == "executor" and _is_true(spark_conf["spark.memory.offHeap.enabled"]):
        total_mib += _mebibytes(spark_conf["spark.memory.offHeap.size"], 0, unit="b")
    if spark_role == "executor" and spec["type"].text() == "Python":
        total_mib += _mebibytes(spark_conf["spark.executor.pyspark.memory"], 0)
    return total_mib


def _overhead_factor(spec: CustomField, spark_role: str) -> float:
    spark_conf = spec["sparkConf"]
    setting = (
        spark_conf[f"spark.{spark_role}.memoryOverheadFactor"]
        or spec["memoryOverheadFactor"]
        or spark_conf["spark.kubernetes.memoryOverheadFactor"]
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


def _mebibytes(memory_size: CustomField, default: int, unit: str = "m") -> int:
    if not memory_size:
        return default
    size_match = _MEMORY.fullmatch(memory_size.value) if isinstance(memory_size.value, str) else None
    if size_match is None:
        raise BadValueError(memory_size.path, "a Spark memory size, such as 512m or 4g", memory_size.value)
    return math.ceil(int(size_match[1]) * _MEBIBYTES[(size_match[2] or size_match[3] or unit).lower()])
