apiVersion: kschedctl.dev/v1alpha1
kind: PodTemplates
kinds:
- group: rabbitmq.com
  kind: RabbitmqCluster
  source: "rabbitmq/cluster-operator v2.22.3: internal/resource/statefulset.go, config/crd/bases/"
  ignored: [/spec/persistence, /spec/override/statefulSet/spec/volumeClaimTemplates]
  pods:
  - workload: StatefulSet
    workloadName: "{$name}-server"
    strategy: {$first: [/spec/override/statefulSet/spec/updateStrategy, {type: RollingUpdate}]}
    podManagementPolicy: /spec/override/statefulSet/spec/podManagementPolicy
    replicas: {$first: [/spec/override/statefulSet/spec/replicas, /spec/replicas]}
    template: /spec/override/statefulSet/spec/template
    unmodeled: [/spec/override/statefulSet/spec/template/spec/hostNetwork]  # its ports become host ports
    container: rabbitmq
    image: /spec/image
    resources:
      $merge:
      - $first: [/spec/resources, {requests: {cpu: "1", memory: 2Gi}, limits: {cpu: "2", memory: 2Gi}}]
      - /spec/override/statefulSet/spec/template/spec/containers/rabbitmq/resources
    initContainers:
    - name: setup-container
      resources:  # they differ between operator versions
        $first:
        - $pod/spec/initContainers/setup-container/resources
        - {requests: {cpu: 20m, memory: 64Mi}, limits: {cpu: 20m, memory: 64Mi}}
    sidecars:
    - $if: /spec/secretBackend/vault/defaultUserPath
      then:
        name: default-user-credential-updater
        resources: {requests: {cpu: 10m, memory: 512Ki}, limits: {cpu: 500m, memory: 128Mi}}
    labels: {app.kubernetes.io/name: $name, app.kubernetes.io/component: rabbitmq, app.kubernetes.io/part-of: rabbitmq}
    placement:
      affinity: /spec/affinity
      tolerations: /spec/tolerations
      topologySpreadConstraints:
        $if: /metadata/annotations/rabbitmq.com~1disable-default-topology-spread-constraints
        matches: "true"
        then: null
        else:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: $name}}
    storage:
    - $if: /spec/override/statefulSet/spec/volumeClaimTemplates
      then: null
      else:
        name: persistence
        size: {$first: [/spec/persistence/storage, 10Gi]}
        storageClassName: /spec/persistence/storageClassName
    volumeClaimTemplates:
      $if: /spec/persistence/storage
      matches: 0[A-Za-z]*
      then: null
      else: /spec/override/statefulSet/spec/volumeClaimTemplates
    annotations:
      $if: /spec/secretBackend/vault
      then: {$merge: [{vault.hashicorp.com/agent-inject: "true"}, /spec/secretBackend/vault/annotations]}
