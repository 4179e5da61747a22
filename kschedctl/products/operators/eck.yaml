apiVersion: kschedctl.dev/v1alpha1
kind: PodTemplates
definitions:
- &common  # PodTemplateBuilder in pkg/controller/common/defaults/pod_template.go
  image: $/spec/image
  version: $/spec/version
  resources: /spec/resources
  initContainersInherit: true
  sidecars:
  - {$if: $/spec/monitoring/metrics/elasticsearchRefs, then: {name: metricbeat}}
  - {$if: $/spec/monitoring/logs/elasticsearchRefs, then: {name: filebeat}}
- &application
  <<: *common
  workload: Deployment
  template: /spec/podTemplate
  replicas: {$first: [/spec/count, 0]}
  unmodeled: [/spec/podTemplate/spec/hostNetwork]  # the ports that the operator adds become host ports
- &daemon-set
  when: /spec/daemonSet
  workload: DaemonSet
  template: /spec/daemonSet/podTemplate
  strategy: /spec/daemonSet/updateStrategy
- &deployment
  when: /spec/deployment
  workload: Deployment
  template: /spec/deployment/podTemplate
  replicas: /spec/deployment/replicas
  strategy: /spec/deployment/strategy
- &beat
  <<: *common
  workloadName: "{$name}-beat-{/spec/type}"
  container: /spec/type
  placement:
    volumes:
    - $if:
      - /spec/daemonSet/podTemplate/spec/volumes/beat-data
      - /spec/deployment/podTemplate/spec/volumes/beat-data
      then: null
      else: {name: beat-data, hostPath: {path: beat-data}}  # the real path affects no check
  sidecars: []  # those for monitoring request nothing
  labels: {common.k8s.elastic.co/type: beat, beat.k8s.elastic.co/name: $name}
  defaultResources: {requests: {cpu: 100m, memory: 300Mi}, limits: {cpu: 100m, memory: 300Mi}}
- &agent
  <<: *common
  workloadName: "{$name}-agent"
  container: agent
  placement:
    volumes:
    - $if:
      - /spec/daemonSet/podTemplate/spec/volumes/agent-data
      - /spec/deployment/podTemplate/spec/volumes/agent-data
      - /spec/statefulSet/podTemplate/spec/volumes/agent-data
      then: null
      else: {name: agent-data, hostPath: {path: agent-data}}  # the real path affects no check
  unmodeled:
  - $if:
    - /spec/daemonSet/podTemplate/spec/hostNetwork
    - /spec/deployment/podTemplate/spec/hostNetwork
    - /spec/statefulSet/podTemplate/spec/hostNetwork
    matches: (?i)true
    then: {$if: /spec/fleetServerEnabled, then: the port of Fleet Server on the host network}
  labels: {common.k8s.elastic.co/type: agent, agent.k8s.elastic.co/name: $name}
  defaultResources:
    $if: /spec/mode
    matches: fleet
    then: {requests: {cpu: 200m, memory: 1Gi}, limits: {cpu: 200m, memory: 1Gi}}
    else: {requests: {cpu: 200m, memory: 400Mi}, limits: {cpu: 200m, memory: 400Mi}}
- &small {requests: {cpu: 100m, memory: 50Mi}, limits: {cpu: 100m, memory: 50Mi}}
- &keystore
  $if: /spec/secureSettings
  then:
    name: elastic-internal-init-keystore
    resources:
      $first:
      - /spec/podTemplate/spec/initContainers/elastic-internal-init-keystore/resources
      - {requests: {cpu: 100m, memory: 128Mi}, limits: {cpu: 100m, memory: 128Mi}}
- &zone-key {$first: [/zoneAwareness/topologyKey, topology.kubernetes.io/zone]}
- &node-set
  elasticsearch.k8s.elastic.co/cluster-name: $name
  elasticsearch.k8s.elastic.co/statefulset-name: "{$name}-es-{/name}"
- &unless-false {matches: "(?i)false", then: null}
- &has-role  # IsConfiguredWithRole in pkg/apis/elasticsearch/v1/elasticsearch_config.go
  $if:
    $first:
    - /config/node.roles
    - /config/node/roles
    - - {<<: *unless-false, $if: /config/node.master, else: master}
      - {<<: *unless-false, $if: /config/node.ingest, else: ingest}
      - {<<: *unless-false, $if: /config/node.ml, else: ml}
      - {<<: *unless-false, $if: /config/node.remote_cluster_client, else: remote_cluster_client}
      - <<: *unless-false
        $if: /config/node.data
        else: [data, data_content, data_hot, data_warm, data_cold, data_frozen, transform]
  then: "true"
  else: "false"
kinds:
- group: elasticsearch.k8s.elastic.co
  kind: Elasticsearch
  source: "elastic/cloud-on-k8s v3.5.0: pkg/controller/elasticsearch/nodespec/, initcontainer/, volume/defaults.go"
  ignored: {$each: /spec/nodeSets, value: /config}
  pods:
  - <<: *common
    each: /spec/nodeSets
    workload: StatefulSet
    workloadName: "{$name}-es-{/name}"
    replicas: {$first: [/count, 0]}
    template: /podTemplate
    unmodeled: [/podTemplate/spec/hostNetwork]
    let: {zone: *zone-key}
    container: elasticsearch
    resources: /resources
    defaultResources: {requests: {memory: 2Gi}, limits: {memory: 2Gi}}
    initContainers:
    - name: elastic-internal-init-filesystem
      resources: {$first: [/podTemplate/spec/initContainers/elastic-internal-init-filesystem/resources, *small]}
    - $if: $/spec/secureSettings
      then:
        name: elastic-internal-init-keystore
        resources:
          $first:
          - /podTemplate/spec/initContainers/elastic-internal-init-keystore/resources
          - {requests: {cpu: 500m, memory: 196Mi}, limits: {cpu: 500m, memory: 196Mi}}
    labels:
      <<: *node-set
      common.k8s.elastic.co/type: elasticsearch
      elasticsearch.k8s.elastic.co/version: "{$/spec/version}"
      elasticsearch.k8s.elastic.co/node-master: {<<: *has-role, matches: master}
      elasticsearch.k8s.elastic.co/node-data: {<<: *has-role, matches: data}
      elasticsearch.k8s.elastic.co/node-data_content: {<<: *has-role, matches: data_content}
      elasticsearch.k8s.elastic.co/node-data_hot: {<<: *has-role, matches: data_hot}
      elasticsearch.k8s.elastic.co/node-data_warm: {<<: *has-role, matches: data_warm}
      elasticsearch.k8s.elastic.co/node-data_cold: {<<: *has-role, matches: data_cold}
      elasticsearch.k8s.elastic.co/node-data_frozen: {<<: *has-role, matches: data_frozen}
      elasticsearch.k8s.elastic.co/node-ingest: {<<: *has-role, matches: ingest}
      elasticsearch.k8s.elastic.co/node-ml: {<<: *has-role, matches: ml}
      elasticsearch.k8s.elastic.co/node-transform: {<<: *has-role, matches: transform}
      elasticsearch.k8s.elastic.co/node-remote_cluster_client: {<<: *has-role, matches: remote_cluster_client}
      elasticsearch.k8s.elastic.co/node-voting_only: {<<: *has-role, matches: voting_only}
    placement:
      affinity:
        $if: /podTemplate/spec/affinity
        then: null
        else:
          podAntiAffinity:
            preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {elasticsearch.k8s.elastic.co/cluster-name: $name}}
      topologySpreadConstraints:
      - $if:  # a constraint of the template keeps its own selector
          $each: /podTemplate/spec/topologySpreadConstraints
          value: {$if: /topologyKey, differs: $zone, then: null, else: [/labelSelector/matchLabels, /labelSelector/matchExpressions]}
        then: null
        else:
          $if: /zoneAwareness
          then: {maxSkew: 1, topologyKey: $zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: *node-set}}
    nodeRequirements:
    - $if: /zoneAwareness
      then:
        key: *zone-key
        operator: {$if: /zoneAwareness/zones, then: In, else: Exists}
        values: /zoneAwareness/zones
      else: {$each: $/spec/nodeSets, value: {$if: /zoneAwareness, then: {key: *zone-key, operator: Exists}}}
    volumeClaimTemplates: /volumeClaimTemplates
    storage: [{$if: /volumeClaimTemplates, then: null, else: {name: elasticsearch-data, size: 1Gi}}]
- group: kibana.k8s.elastic.co
  kind: Kibana
  source: "elastic/cloud-on-k8s v3.5.0: pkg/controller/kibana/pod.go"
  ignored: [/spec/config]
  pods:
  - <<: *application
    workloadName: "{$name}-kb"
    container: kibana
    defaultResources:  # v3.3 still had 1Gi
      $if: $pod/spec/containers/kibana/resources/limits/memory
      matches: 1Gi
      then: {requests: {memory: 1Gi}, limits: {memory: 1Gi}}
      else: {requests: {memory: 2Gi}, limits: {memory: 2Gi}}
    labels:
      common.k8s.elastic.co/type: kibana
      kibana.k8s.elastic.co/name: $name
      kibana.k8s.elastic.co/version: "{/spec/version}"
    initContainers:
    - name: elastic-internal-init
      resources: {$first: [/spec/podTemplate/spec/initContainers/elastic-internal-init/resources, *small]}
    - *keystore
    strategy:  # getStrategyType in driver.go: two versions never run together
      $if: $pod/metadata/labels/kibana.k8s.elastic.co~1version
      differs: /spec/version
      then: {type: Recreate}
- group: apm.k8s.elastic.co
  kind: ApmServer
  source: "elastic/cloud-on-k8s v3.5.0: pkg/controller/apmserver/pod.go"
  ignored: [/spec/config]
  pods:
  - <<: *application
    workloadName: "{$name}-apm-server"
    container: apm-server
    labels: {common.k8s.elastic.co/type: apm-server, apm.k8s.elastic.co/name: $name}
    defaultResources: {requests: {memory: 512Mi}, limits: {memory: 512Mi}}
    initContainers: [*keystore]
- group: enterprisesearch.k8s.elastic.co
  kind: EnterpriseSearch
  source: "elastic/cloud-on-k8s v3.5.0: pkg/controller/enterprisesearch/pod.go"
  ignored: [/spec/config]
  pods:
  - <<: *application
    workloadName: "{$name}-ent"
    container: enterprise-search
    labels: {common.k8s.elastic.co/type: enterprise-search, enterprisesearch.k8s.elastic.co/name: $name}
    defaultResources: {requests: {memory: 4Gi}, limits: {memory: 4Gi}}
- group: maps.k8s.elastic.co
  kind: ElasticMapsServer
  source: "elastic/cloud-on-k8s v3.5.0: pkg/controller/maps/pod.go"
  ignored: [/spec/config]
  pods:
  - <<: *application
    workloadName: "{$name}-ems"
    container: maps
    labels: {common.k8s.elastic.co/type: maps, maps.k8s.elastic.co/name: $name}
    defaultResources: {requests: {memory: 200Mi}, limits: {memory: 200Mi}}
- group: packageregistry.k8s.elastic.co
  kind: PackageRegistry
  source: "elastic/cloud-on-k8s v3.5.0: pkg/controller/packageregistry/pod.go"
  ignored: [/spec/config]
  pods:
  - <<: *application
    workloadName: "{$name}-epr"
    container: package-registry
    labels: {common.k8s.elastic.co/type: package-registry, packageregistry.k8s.elastic.co/name: $name}
    defaultResources: {requests: {cpu: 500m, memory: 1Gi}, limits: {cpu: "1", memory: 4Gi}}
- group: logstash.k8s.elastic.co
  kind: Logstash
  source: "elastic/cloud-on-k8s v3.5.0: pkg/controller/logstash/pod.go"
  ignored: [/spec/config]
  pods:
  - <<: *application
    workloadName: "{$name}-ls"
    container: logstash
    labels: {common.k8s.elastic.co/type: logstash, logstash.k8s.elastic.co/name: $name}
    defaultResources: {requests: {cpu: "1", memory: 2Gi}, limits: {cpu: "2", memory: 2Gi}}
    workload: StatefulSet
    strategy: {$merge: [{type: RollingUpdate}, /spec/updateStrategy]}
    initContainers:
    - name: logstash-internal-init-config
      resources: {$first: [/spec/podTemplate/spec/initContainers/logstash-internal-init-config/resources, *small]}
    - $if: /spec/secureSettings
      then:
        name: elastic-internal-init-keystore
        resources:
          $first:
          - /spec/podTemplate/spec/initContainers/elastic-internal-init-keystore/resources
          - {requests: {cpu: "1", memory: 1Gi}, limits: {cpu: "1", memory: 1Gi}}
    volumeClaimTemplates: /spec/volumeClaimTemplates
    storage: [{name: logstash-data, size: 1.5Gi}]
- group: beat.k8s.elastic.co
  kind: Beat
  source: "elastic/cloud-on-k8s v3.5.0: pkg/controller/beat/common/pod.go"
  ignored: [/spec/config]
  pods:
  - <<: [*beat, *daemon-set]
  - <<: [*beat, *deployment]
- group: agent.k8s.elastic.co
  kind: Agent
  source: "elastic/cloud-on-k8s v3.5.0: pkg/controller/agent/pod.go, reconcile.go"
  ignored: [/spec/config]
  pods:
  - <<: [*agent, *daemon-set]
  - <<: [*agent, *deployment]
  - <<: *agent
    when: /spec/statefulSet
    workload: StatefulSet
    strategy: {type: RollingUpdate}
    podManagementPolicy: /spec/statefulSet/podManagementPolicy
    template: /spec/statefulSet/podTemplate
    replicas: /spec/statefulSet/replicas
    volumeClaimTemplates: /spec/statefulSet/volumeClaimTemplates
