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
  sidecars: []  # those for monitoring request nothing
  labels: {common.k8s.elastic.co/type: beat, beat.k8s.elastic.co/name: $name}
  defaultResources: {requests: {cpu: 100m, memory: 300Mi}, limits: {cpu: 100m, memory: 300Mi}}
- &agent
  <<: *common
  workloadName: "{$name}-agent"
  container: agent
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
    resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {cpu: 100m, memory: 128Mi}}
- &zone-key {$first: [/zoneAwareness/topologyKey, topology.kubernetes.io/zone]}
- &node-set
  elasticsearch.k8s.elastic.co/cluster-name: $name
  elasticsearch.k8s.elastic.co/statefulset-name: "{$name}-es-{/name}"
- &roles {$first: [/config/node.roles, /config/node/roles, [master, data, ingest]]}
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
    container: elasticsearch
    resources: /resources
    defaultResources: {requests: {memory: 2Gi}, limits: {memory: 2Gi}}
    initContainers:
    - {name: elastic-internal-init-filesystem, resources: *small}
    - $if: $/spec/secureSettings
      then:
        name: elastic-internal-init-keystore
        resources: {requests: {cpu: 500m, memory: 196Mi}, limits: {cpu: 500m, memory: 196Mi}}
    labels:
      <<: *node-set
      common.k8s.elastic.co/type: elasticsearch
      elasticsearch.k8s.elastic.co/version: "{$/spec/version}"
      elasticsearch.k8s.elastic.co/node-master:
        $if: /config/node.master
        matches: (?i)false
        then: "false"
        else: {$if: *roles, matches: master, then: "true", else: "false"}
      elasticsearch.k8s.elastic.co/node-data:
        $if: /config/node.data
        matches: (?i)false
        then: "false"
        else: {$if: *roles, matches: data, then: "true", else: "false"}
      elasticsearch.k8s.elastic.co/node-ingest:
        $if: /config/node.ingest
        matches: (?i)false
        then: "false"
        else: {$if: *roles, matches: ingest, then: "true", else: "false"}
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
      - $if: /zoneAwareness
        then: {maxSkew: 1, topologyKey: *zone-key, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: *node-set}}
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
    initContainers: [{name: elastic-internal-init, resources: *small}, *keystore]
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
    - {name: logstash-internal-init-config, resources: *small}
    - $if: /spec/secureSettings
      then:
        name: elastic-internal-init-keystore
        resources: {requests: {cpu: "1", memory: 1Gi}, limits: {cpu: "1", memory: 1Gi}}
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
