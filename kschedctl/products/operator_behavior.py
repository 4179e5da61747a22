"""What operators do when a running custom resource is edited, and what they add to its pods.

Fields are regular expressions for paths such as `/spec/nodeSets/hot/count/`. A list entry has its name or its index.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from kschedctl.products.fact import ProductFact


class ValueRule(NamedTuple):
    """Fields whose value must be a string that matches a pattern, and that pattern in words."""

    fields: str
    pattern: str
    description: str


_USUAL_SETTINGS: Final = (
    "/(imagePullPolicy|logLevel|imagePullSecrets|terminationGracePeriodSeconds)/"
    "|^/spec/.*[mM]etadata/(labels|annotations)/"
)


class OperatorBehavior(ProductFact, frozen=True, kw_only=True):
    """The known behavior for some kinds. With the defaults, nothing is known.

    Attributes:
        kinds: A regular expression for `GROUP/KIND`.
        editable: The fields, in addition to `COMMON_EDITS`, that are simulated or do not affect pods.
        read_by_others: The fields that reach the pods of a related resource, as those of a Kafka reach its pools.
        settings: The fields that at most restart pods, such as the application's own configuration.
        doubtful_settings: Those that can be refused or need resources, followed by a line of their lowercase value.
        value_rules: The values that the CRD or the webhook accepts.
        is_job: Whether the pods belong to one run, so that not even `COMMON_EDITS` are known to reach them.
        paused_by: The fields, followed by their values, that hold back an update.
        parent_label: The label that names the resource whose pause also holds back this one.
        restarts_only_if: The setting without which a new template reaches only new pods. Empty if it needs none.
        scales_down: Whether fewer replicas remove pods.
        keeps_replicas_if: The settings that turn off that removal.
        scales_only_to_zero: Whether it refuses any other scale-down.
        expands_claims: Whether it applies a larger size to existing PVCs, and refuses a smaller one.
        keeps_sizes_if: The field of a storage section that turns off that expansion if it is false.
        replaces_claims: Whether it adds PVCs to running instances, and uses a new class for new PVCs only.
        version_parts: How many leading parts of the version must not fall. 0 if any image can follow any other.
        max_minor_step: How many minor versions an upgrade is taken to advance safely.
        role_labels: The pod labels that show roles, which a restart alone cannot change.
        quorum_label: The label that is `true` on pods whose number is fixed.
        dropped_labels: The labels of the resource that its pods do not get.
        has_runtime: Whether an object that is not read supplies what the resource does not set.
        secrets: The fields that name a Secret which the pods need.
        config_maps: Likewise for a ConfigMap.
        mounted_secrets: Those of `secrets` that the pods mount under that name, so that a live workload shows them.
        secured_containers: The containers that get `security_context`.
        security_context: What the operator sets on those by default, directly or through the pod.
        merges_security_context: Whether those defaults also complete a security context that is written.
    """

    kinds: str = ""
    editable: str = "(?!)"
    read_by_others: str = "(?!)"
    settings: str = _USUAL_SETTINGS
    doubtful_settings: str = "(?!)"
    value_rules: tuple[ValueRule, ...] = ()
    is_job: bool = False
    paused_by: str = "(?!)"
    parent_label: str = ""
    restarts_only_if: str = ""
    scales_down: bool = False
    keeps_replicas_if: str = "(?!)"
    scales_only_to_zero: bool = False
    expands_claims: bool = False
    keeps_sizes_if: str = ""
    replaces_claims: bool = False
    version_parts: int = 0
    max_minor_step: int = 100
    role_labels: tuple[str, ...] = ()
    quorum_label: str = ""
    dropped_labels: str = "(?!)"
    has_runtime: bool = False
    secrets: str = "(?!)"
    config_maps: str = "(?!)"
    mounted_secrets: str = "(?!)"
    secured_containers: str = "(?!)"
    security_context: Mapping[str, Any] = {}
    merges_security_context: bool = True


COUNT_FIELDS: Final = "/(replicas|instances|count|shards|minReplicas|maxReplicas)/$"
STORAGE_FIELDS: Final = "/(storage|walStorage|persistence|volumeClaimTemplates?|volumeClaimPolicies)/"
COMMON_EDITS: Final = (
    f"{COUNT_FIELDS}|/(image|imageName|imagePullPolicy|version|logLevel)/$|/resources/((requests|limits)/|$)"
    "|/(affinity|nodeSelector|tolerations|topologySpreadConstraints|priorityClassName|schedulerName|runtimeClassName)/"
    "|/(imagePullSecrets|terminationGracePeriodSeconds)/|^/spec/.*[mM]etadata/(labels|annotations)/"
    "|/(containers|initContainers)/[^/]+/(name|env|envFrom|args|command)/"
)
"""A new image, other requests or placement, a count, and what only restarts a container.

Such a field counts only where the derived pods depend on it.
"""

_UNPRIVILEGED: Final = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
_NON_ROOT: Final = {**_UNPRIVILEGED, "runAsNonRoot": True}
_RESTRICTED: Final = {**_NON_ROOT, "seccompProfile": {"type": "RuntimeDefault"}}
_SECRETS: Final = "/(secretName|secretKeyRef/name|secretRef/name)/$"
_CONFIG_MAPS: Final = "/(configMap|configMapKeyRef|configMapRef)/name/$"
_POSTGRES_SETTINGS: Final = (
    "^/spec/(logLevel|imagePullPolicy|imagePullSecrets|serviceAccountTemplate/metadata)/"
    "|^/spec/postgresql/(parameters|pg_hba|pg_ident|enableAlterSystem|promotionTimeout)/"
    "|^/spec/managed/services/additional/[^/]+/serviceTemplate/metadata/(labels|annotations)/"
    "|^/spec/managed/roles/[^/]+/(name|comment|ensure|passwordSecret|connectionLimit|validUntil|inRoles|inherit"
    "|disablePassword|superuser|createdb|createrole|login|replication|bypassrls)/"
)
_FIXED_POSTGRES_PARAMETERS: Final = (
    "allow_system_table_mods|archive_(mode|command|cleanup_command)|bonjour(_name)?|cluster_name|event_source"
    "|(config|external_pid|hba|ident|promote_trigger)_file|data_(directory|sync_retry)|hot_standby|jit_provider"
    r"|listen_addresses|port|logging_collector|log_(destination|directory|file_mode|filename|\w*rotation\w*)"
    r"|primary_(conninfo|slot_name)|recovery_(target\w*|end_command|min_apply_delay)|restore_command"
    r"|restart_after_crash|shared_preload_libraries|stats_temp_directory|temp_tablespaces|(syslog|unix_socket)_\w+"
    r"|ssl|ssl_(\w+_file|ecdh_curve|passphrase_\w+|prefer_server_ciphers)|synchron(ous|ized)_standby_\w+"
)
"""The webhook refuses any value but the operator's own."""
_DOUBTFUL_POSTGRES_SETTINGS: Final = (
    rf"/parameters/({_FIXED_POSTGRES_PARAMETERS}|pg_failover_slots\.\w+)/"
    r"|/parameters/(huge_pages/(?!off|try|$)|wal_level/(?!logical$|replica$|$)|[\w.$]*[^\w.$/])"
    "|/parameters/(wal_log_hints|hot_standby_feedback|sync_replication_slots)/(?!(on|true|yes|1)?$)"
    r"|/pg_hba/.*\$\{podselector:|/connectionLimit/-(?!1$)"
)
_POSTGRES_VALUES: Final = (
    ValueRule("^/spec/imageName/", r"([^@]*:\d[^/@]*(@.*)?)?", "an image whose tag starts with the version"),
    ValueRule("^/spec/imagePullPolicy/", "(Always|Never|IfNotPresent)?", "Always, Never or IfNotPresent"),
    ValueRule("^/spec/logLevel/", "error|warning|info|debug|trace", "error, warning, info, debug or trace"),
    ValueRule("^/spec/primaryUpdateMethod/", "switchover|restart", "switchover or restart"),
    ValueRule("^/spec/affinity/podAntiAffinityType/", "(preferred|required)?", "preferred or required"),
    ValueRule("^/spec/postgresql/parameters/.", ".*", "a string in quotes"),
    ValueRule("^/spec/managed/roles/[^/]+/ensure/", "present|absent", "present or absent"),
    ValueRule(
        "^/spec/managed/roles/[^/]+/name/",
        "(?!postgres$|streaming_replica$|pg_|cnpg_).*",
        "a name that is not reserved",
    ),
)
_PGBOUNCER_PARAMETERS: Final = (
    "(autodb_idle|cancel_wait|client_(idle|login)|idle_transaction|query(_wait)?|reserve_pool|suspend)_timeout"
    "|(default|min|reserve)_pool_size|max_(client_conn|(db|user)_connections|packet_size|prepared_statements)"
    "|log_((dis)?connections|pooler_errors|stats)|(client|server)_tls_(ciphers|sslmode)|dns_(max|nxdomain)_ttl"
    "|server_(check_(delay|query)|(connect|idle)_timeout|fast_close|lifetime|login_retry|reset_query(_always)?"
    "|round_robin|tls_protocols)|tcp_(defer_accept|socket_buffer|keep(alive|cnt|idle|intvl)|user_timeout)"
    "|(ignore_startup|track_extra)_parameters|application_name_add_host|auth_type|disable_pqexec|listen_backlog"
    "|pkt_buf|sbuf_loopcnt|stats_period|verbose"
)
"""The webhook accepts only those on its list."""
_ECK: Final[Mapping[str, Any]] = {
    "source": "elastic/cloud-on-k8s v3.5.0: pkg/controller/common/{unmanaged.go,volume/validations/validations.go,"
    "deployment/reconcile.go,statefulset/reconcile.go}, pkg/controller/elasticsearch/validation/validations.go, "
    "pkg/controller/common/version/version.go, pkg/apis/elasticsearch/v1/fields.go",
    "editable": "^/spec/(nodeSets/[^/]+/(name|zoneAwareness)|secureSettings|revisionHistoryLimit|version)/",
    "settings": "^/spec/((nodeSets/[^/]+/)?config|.*/service/metadata/(labels|annotations))/",
    "doubtful_settings": "/nodeSets/[^/]+/config/(node[./](?!attr|store.allow_mmap/false)|(discovery|network|path)[./]"
    "|bootstrap[./]|cluster[./](name|initial_master_nodes)/|xpack[./](searchable|security[./](?!audit)))",
    "value_rules": (ValueRule("^/spec/version/", r"\d+\.\d+\.\d+([-+].+)?", "a version with three parts"),),
    "paused_by": "co/managed/false|co/pause(-orchestration)?/true|/changeBudget/maxUnavailable/0$",
    "version_parts": 3,
    "merges_security_context": False,
    "secrets": _SECRETS,
}
_STRIMZI_TEMPLATES: Final = (
    r"/template/(pod/(imagePullSecrets|terminationGracePeriodSeconds)|\w+/metadata/(labels|annotations))/"
)
_RESERVED_STRIMZI_CONFIG: Final = (
    r"/config/(security\.|prometheus\.metrics\.reporter\.|sasl\.(?!server\.max)"
    r"|ssl\.(?!cipher\.suites|protocol|enabled\.protocols|secure\.random|endpoint\.identification))"
    r"|/kafka/config/(listeners|advertised\.|host\.name|port|inter\.broker\.listener|password\.|authorizer\."
    r"|super\.user|node\.id|process\.roles|(metadata\.|cordoned\.)?log\.dir|client\.quota\.callback\.static\."
    r"|(broker|controller|zookeeper)\.(?![^/]*\.ms/)|listener\.(?![^/]*\.max\.(connection|reauth))|ssl\.endpoint"
    r"|cruise\.control\.metrics\.(topic/|reporter\.bootstrap))"
    r"|/cruiseControl/config/((metric\.reporter\.sampler\.)?bootstrap\.servers|client\.id|zookeeper\.|network\."
    r"|webserver\.(http\.(?!cors)|api\.|session\.path|accesslog\.)|two\.step\.|request\.reason|capacity\.config\.file"
    r"|self\.healing\.|failed\.brokers\.zk|kafka\.broker\.failure\.detection|topic\.config\.provider)"
    r"|^/spec/config/(listeners|plugin\.path|rest\.|bootstrap\.servers|group\.id|\w+\.storage\.topic"
    r"|(consumer|producer)\.interceptor\.classes|kafka\.|http\.|bridge\.(id|tracing|metrics))"
)
"""The operator's FORBIDDEN_PREFIXES, without their exceptions."""
_STRIMZI: Final[Mapping[str, Any]] = {
    "source": "strimzi/strimzi-kafka-operator 1.2.0: StorageDiff.java, PvcReconciler.java, AbstractOperator.java, "
    "KafkaConnectCluster.java, KafkaBridgeAssemblyOperator.java, Labels.java, kafka-versions.yaml, "
    "Kafka{Cluster,Connect,Bridge}Spec.java, CruiseControlSpec.java, PodTemplate.java; 0f21fb66: KafkaPool.java",
    "editable": "/(rack|logging|livenessProbe|readinessProbe|maintenanceTimeWindows|deleteClaim)/"
    r"|/kafkaExporter/(?!template/\w+/metadata/)",
    "doubtful_settings": r"/config/[\w.]*(replication\.factor|min\.insync\.replicas|min\.isr|\.version)/"
    r"|/config/.*\$\{[\w.-]+:"  # a config provider reads a Secret, ConfigMap, file or variable that may be missing
    rf"|/metadata/(labels|annotations)/strimzi\.io/|{_RESERVED_STRIMZI_CONFIG}",
    "paused_by": "/strimzi.io/pause-reconciliation/true",
    "dropped_labels": r"app\.kubernetes\.io/(?!(part-of|name|instance|managed-by)$)|kustomize\.toolkit\.fluxcd\.io",
    "version_parts": 2,
    "max_minor_step": 1,
    "secrets": _SECRETS,
    "config_maps": _CONFIG_MAPS,
}
_MONITORING_SETTINGS: Final = (
    "^/spec/(logLevel|imagePullPolicy|imagePullSecrets|terminationGracePeriodSeconds|enableFeatures)/"
)
_MONITORING_VALUES: Final = (
    ValueRule("^/spec/(thanos/)?logLevel/", "(debug|info|warn|error)?", "debug, info, warn or error"),
    ValueRule("^/spec/imagePullPolicy/", "(Always|Never|IfNotPresent)?", "Always, Never or IfNotPresent"),
    ValueRule("^/spec/remote(Write|Read)/[^/]+/url/", "https?://.+", "an HTTP or HTTPS URL"),
    ValueRule("^/spec/remoteWrite/[^/]+/messageVersion/", r"V[12]\.0", "V1.0 or V2.0"),
    ValueRule(
        r"^/spec/remoteWrite/[^/]+/writeRelabelConfigs/\d+/action/",
        "[rR]eplace|[kK]eep|[dD]rop|hashmod|HashMod|label(map|drop|keep)|Label(Map|Drop|Keep)|([lL]ower|[uU]pper)case"
        "|(keep|drop)equal|(Keep|Drop)Equal",
        "a relabeling action, such as keep or drop",
    ),
    ValueRule(
        "^/spec/(query/timeout|remote(Write|Read)/[^/]+/(remoteTimeout|metadataConfig/sendInterval"
        "|queueConfig/(batchSendDeadline|(min|max)Backoff|sampleAgeLimit)))/",
        r"0|(\d+y)?(\d+w)?(\d+d)?(\d+h)?(\d+m)?(\d+s)?(\d+ms)?",
        "a duration, such as 1m30s",
    ),
)
_MONITORING: Final[Mapping[str, Any]] = {
    "source": "prometheus-operator/prometheus-operator v0.93.0: pkg/prometheus/{common,operator,promcfg,store}.go, "
    "pkg/{prometheus/server,alertmanager}/{operator,statefulset}.go, "
    "example/prometheus-operator-crd/monitoring.coreos.com_{prometheuses,alertmanagers}.yaml; "
    "prometheus/alertmanager 06acb32d: featurecontrol/featurecontrol.go",
    "editable": r"^/spec/(\w+Selector|retention|retentionSize|externalLabels|externalUrl|evaluationInterval|alerting"
    "|scrapeInterval|logFormat|secrets|configMaps|serviceAccountName|enableAdminAPI|walCompression|version)/",
    "paused_by": "^/spec/(paused/true|updateStrategy/type/ondelete)",
    "scales_down": True,
    "secrets": f"{_SECRETS}|^/spec/(secrets/[^/]+|(thanos/objectStorageConfig|additionalScrapeConfigs)/name)/$",
    "mounted_secrets": "^/spec/secrets/",
    "config_maps": "^/spec/(configMaps/[^/]+|volumes/[^/]+/configMap/name)/$",
    "secured_containers": "prometheus|alertmanager|(init-)?config-reloader|thanos-sidecar",
    "security_context": _UNPRIVILEGED,
    "value_rules": _MONITORING_VALUES,
}
_KSERVE: Final[Mapping[str, Any]] = {
    "source": "kserve/kserve v0.20.0: pkg/controller/v1beta1/inferenceservice/{controller.go,"
    "reconcilers/deployment/,reconcilers/hpa/}, config/runtimes/; "
    "017d86a9: pkg/controller/v1beta1/inferenceservice/utils/utils.go; "
    "0217bdab: pkg/apis/serving/v1alpha1/servingruntime_types.go; "
    "knative/serving 00d674f3: pkg/apis/serving/fieldmask.go",
    "editable": "/(storageUri|runtimeVersion|env|envFrom|args|timeout|serviceAccountName|serving.kserve.io/stop)/"
    "|^/spec/(predictor|transformer|explainer)/(min|max)Replicas/",
    "paused_by": "^/metadata/annotations/serving.kserve.io/disable-auto-update/true",
    "scales_down": True,
    "keeps_replicas_if": "/serving.kserve.io/autoscalerClass/external",
    "has_runtime": True,
    "secrets": _SECRETS,
    "config_maps": _CONFIG_MAPS,
    "secured_containers": "storage-initializer|queue-proxy",
    "security_context": _NON_ROOT,
}

OPERATOR_BEHAVIORS: Final = (
    OperatorBehavior(
        kinds="postgresql.cnpg.io/Cluster",
        source="cloudnative-pg/cloudnative-pg v1.30.0: internal/controller/cluster_scale.go, pkg/specs/containers.go, "
        "pkg/reconciler/persistentvolumeclaim/existing.go, internal/webhook/v1/cluster_webhook.go, "
        "pkg/postgres/configuration.go, api/v1/cluster_types.go",
        editable="^/spec/(enablePDB|nodeMaintenanceWindow|monitoring|description|primaryUpdateMethod"
        "|backup/retentionPolicy)/|^/metadata/annotations/cnpg.io/hibernation/"
        "|/(storage|walStorage)/(storageClass|pvcTemplate/storageClassName|resizeInUseVolumes)/$",
        settings=_POSTGRES_SETTINGS,
        doubtful_settings=_DOUBTFUL_POSTGRES_SETTINGS,
        value_rules=_POSTGRES_VALUES,
        paused_by="/cnpg.io/reconcil(iationLoop|ePodSpec)/disabled|^/spec/primaryUpdateStrategy/supervised",
        scales_down=True,
        expands_claims=True,
        keeps_sizes_if="resizeInUseVolumes",
        replaces_claims=True,
        version_parts=1,
        secrets=f"{_SECRETS}|^/spec/certificates/[^/]+Secret/$|^/spec/projectedVolumeTemplate/.*/secret/name/$",
        config_maps=_CONFIG_MAPS,
        secured_containers=".*",
        security_context=_RESTRICTED,
    ),
    OperatorBehavior(
        kinds="postgresql.cnpg.io/Pooler",
        source="cloudnative-pg/cloudnative-pg v1.30.0: pkg/specs/pgbouncer/deployments.go, "
        "internal/controller/pooler_update.go, internal/webhook/v1/pooler_webhook.go",
        editable="^/spec/(deploymentStrategy|monitoring|type|pgbouncer/(poolMode|paused))/",
        settings=f"^/spec/(serviceTemplate/metadata|pgbouncer/(pg_hba|parameters/({_PGBOUNCER_PARAMETERS})))/",
        value_rules=(ValueRule("^/spec/pgbouncer/parameters/.", ".*", "a string in quotes"),),
        paused_by="/cnpg.io/reconcilePodSpec/disabled",
        scales_down=True,
        secured_containers="pgbouncer|bootstrap-controller",
        security_context=_RESTRICTED,
    ),
    OperatorBehavior(
        kinds="rabbitmq.com/RabbitmqCluster",
        source="rabbitmq/cluster-operator v2.22.3: reconcile_scale_down.go, scaling.go, resource/statefulset.go, "
        "rabbitmqcluster_controller.go, rabbitmqcluster_types.go; rabbitmq/rabbitmq-website: docs/upgrade.md",
        editable="^/spec/(service|tls/secretName|skipPostDeploySteps|delayStartSeconds)/",
        settings="^/spec/(rabbitmq/(additionalPlugins|(additional|advanced|env|erlangInet)Config)|imagePullSecrets"
        "|terminationGracePeriodSeconds|override/(service|statefulSet)/metadata/(labels|annotations))/",
        doubtful_settings=r"Config/.*(disk_free_limit|vm_memory_high_watermark\.absolute|total_memory_available)",
        value_rules=(
            ValueRule("^/spec/rabbitmq/additionalPlugins/", r"\w+", "a name of letters, digits and underscores"),
            ValueRule("^/spec/rabbitmq/envConfig/", r"(?!.*(\$\(|`)).*", "free of command substitution"),
        ),
        paused_by="/rabbitmq.com/pauseReconciliation/true",
        scales_only_to_zero=True,
        expands_claims=True,
        version_parts=3,
        max_minor_step=1,
        secrets="^/spec/(tls/(secretName|caSecretName)|secretBackend/externalSecret/name)/$",
        secured_containers="rabbitmq|setup-container|default-user-credential-updater",
        security_context=_RESTRICTED,
    ),
    OperatorBehavior(
        kinds="elasticsearch.k8s.elastic.co/Elasticsearch",
        expands_claims=True,
        role_labels=("elasticsearch.k8s.elastic.co/node-master", "elasticsearch.k8s.elastic.co/node-data"),
        secured_containers=".*",
        security_context=_RESTRICTED,
        **_ECK,
    ),
    OperatorBehavior(kinds=r"\w+.k8s.elastic.co/\w+", scales_down=True, **_ECK),
    OperatorBehavior(
        kinds="kafka.strimzi.io/Kafka(NodePool)?",
        # `resources` is left out, because only a v1beta2 Kafka has it.
        read_by_others="^/spec/kafka/(version|image"
        "|template/pod/(affinity|tolerations|topologySpreadConstraints|priorityClassName|schedulerName))/",
        settings=f"^/spec/(kafka|zookeeper|cruiseControl)/config/|{_STRIMZI_TEMPLATES}",
        expands_claims=True,
        role_labels=("strimzi.io/broker-role", "strimzi.io/controller-role"),
        parent_label="strimzi.io/cluster",
        quorum_label="strimzi.io/controller-role",
        **_STRIMZI,
    ),
    OperatorBehavior(
        kinds="kafka.strimzi.io/Kafka(Connect|Bridge)",
        settings=f"^/spec/config/|{_STRIMZI_TEMPLATES}",
        scales_down=True,
        **_STRIMZI,
    ),
    OperatorBehavior(
        kinds="kafka.strimzi.io/KafkaMirrorMaker2", settings=_STRIMZI_TEMPLATES, scales_down=True, **_STRIMZI
    ),
    OperatorBehavior(
        kinds="monitoring.coreos.com/Prometheus",
        settings=f"{_MONITORING_SETTINGS}|^/spec/(query|remote(Write|Read)|thanos/(logLevel|version))/",
        # Credentials name a Secret, ConfigMap or file that may be missing, and some combinations are refused.
        doubtful_settings="^/spec/remote(Write|Read)/.+/(basicAuth|oauth2|authorization|sigv4|azureAd|bearerTokenFile"
        r"|proxy[A-Z]\w+|noProxy|tlsConfig/(?!insecureSkipVerify|serverName)\w+)/"
        r"|/enableFeatures/.*st-storage|/query/maxConcurrency/(?![1-9]\d*$|$)|/thanos/version/(?!v?\d|$)"
        "|/terminationGracePeriodSeconds/-",
        **_MONITORING,
    ),
    OperatorBehavior(
        kinds="monitoring.coreos.com/Alertmanager",
        settings=_MONITORING_SETTINGS,
        # It refuses a feature that its version lacks, and some combinations.
        doubtful_settings=r"/enableFeatures/\d+/.|/terminationGracePeriodSeconds/-",
        **_MONITORING,
    ),
    OperatorBehavior(
        kinds="serving.kserve.io/InferenceService",
        settings="^/spec/(predictor|transformer|explainer)/"
        "(imagePullSecrets|terminationGracePeriodSeconds|.+/imagePullPolicy)/",
        doubtful_settings="/terminationGracePeriodSeconds/.",  # Knative refuses it
        **_KSERVE,
    ),
    OperatorBehavior(
        kinds="serving.kserve.io/ServingRuntime",
        read_by_others="^/spec/(containers|nodeSelector|affinity|tolerations|schedulerName)/",
        settings="^/spec/imagePullSecrets/",
        **_KSERVE,
    ),
    OperatorBehavior(
        kinds="argoproj.io/Rollout",
        source="https://github.com/argoproj/argo-rollouts/blob/master/rollout/sync.go",
        editable="^/spec/(?!selector/|paused/)",
        paused_by="^/spec/paused/true",
        scales_down=True,
    ),
    OperatorBehavior(
        kinds="serving.knative.dev/(Service|Configuration)",
        source="https://github.com/knative/serving/blob/main/pkg/reconciler/revision/resources/queue.go, "
        "pkg/reconciler/autoscaling/kpa/scaler.go",
        editable=r"^/spec/template/(metadata/name|spec/(containerConcurrency|timeoutSeconds|serviceAccountName))/",
        scales_down=True,
        secured_containers="queue-proxy",
        security_context=_RESTRICTED,
    ),
    OperatorBehavior(
        kinds=r"(jobset.x-k8s.io|kubeflow.org|batch.volcano.sh)/\w*Job(Set)?|ray.io/RayJob",
        source="https://github.com/kubernetes-sigs/jobset/blob/main/pkg/webhooks/jobset_webhook.go",
        editable="/suspend/$",
        is_job=True,
    ),
    OperatorBehavior(
        kinds="ray.io/RayCluster",
        source="ray-project/kuberay feeaf72f: ray-operator/controllers/ray/raycluster_controller.go",
        restarts_only_if="^/spec/upgradeStrategy/type/recreate$",
    ),
    OperatorBehavior(
        kinds=r"sparkoperator.k8s.io/\w+",
        source="kubeflow/spark-operator 0093f43b: internal/controller/sparkapplication/event_filter.go",
        editable="/(driver|executor)/(cores|coreRequest|coreLimit|memory|memoryOverhead|gpu)/"
        "|^/spec/(template/)?(image|arguments|schedule|suspend)/",
        scales_down=True,
    ),
)

OTHER_OPERATOR_GROUPS: Final = ("ray.io", "leaderworkerset.x-k8s.io", "apps.kruise.io")
"""The API groups with kinds whose pods are derived, but that have no row above."""

# kserve/kserve v0.20.0: config/runtimes/, config/storagecontainers/
STOCK_RUNTIMES: Final = (
    "kserve-((autogluon|huggingface|lgb|ml|paddle|pmml|predictive|sklearn|triton|vllm|xgb)server"
    "|tensorflow-serving|torchserve)"
)
STOCK_MODEL_FORMATS: Final = (
    "autogluon|huggingface|lightgbm|mlflow|onnx|paddle|pmml|pytorch|sklearn|tensorflow|tensorrt|triton|vLLM|xgboost"
)
STOCK_STORAGE_SCHEMES: Final = "(gs|s3|pvc|file|https?|hdfs|webhdfs|oci|hf|modelscope)://"
REFUSED_RABBITMQ_OVERRIDES: Final = (
    "^/spec/override/statefulSet/spec/template/spec/(host(PID|IPC|Network)/true|serviceAccountName/."
    "|volumes/[^/]+/hostPath/"
    "|(containers|initContainers)/[^/]+/securityContext/((privileged|allowPrivilegeEscalation)/true|runAsUser/0"
    "|(runAsNonRoot|readOnlyRootFilesystem)/false|capabilities/add/))"
)
"""validatePodSpecOverride in rabbitmq/cluster-operator v2.22.3, as fields followed by their values.

Only later versions refuse `readOnlyRootFilesystem` (commit dea6e34b).
"""


def operator_behavior(api_version: str, kind: str) -> OperatorBehavior:
    """Return the first row for a kind, or one that knows nothing."""
    name = f"{api_version.partition('/')[0]}/{kind}"
    return next((row for row in OPERATOR_BEHAVIORS if re.fullmatch(row.kinds, name)), OperatorBehavior())
