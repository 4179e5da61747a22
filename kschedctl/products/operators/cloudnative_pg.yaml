apiVersion: kschedctl.dev/v1alpha1
kind: PodTemplates
kinds:
- group: postgresql.cnpg.io
  kind: Pooler
  source: "cloudnative-pg/cloudnative-pg v1.30.0: pkg/specs/pgbouncer/deployments.go"
  pods:
  - workload: Deployment
    workloadName: $name
    strategy: /spec/deploymentStrategy
    replicas: /spec/instances
    template: {$merge: [{spec: {serviceAccountName: /spec/serviceAccountName}}, /spec/template]}
    unmodeled: [/spec/template/spec/hostNetwork]  # the ports that the operator adds become host ports
    container: pgbouncer
    image: /spec/pgbouncer/image
    initContainers:
    - name: bootstrap-controller
      resources: {$first: [/spec/template/spec/initContainers/bootstrap-controller/resources, /spec/template/spec/resources]}
    labels:
      cnpg.io/poolerName: $name
      cnpg.io/cluster: /spec/cluster/name
      cnpg.io/podRole: pooler
      app.kubernetes.io/name: postgresql
      app.kubernetes.io/instance: /spec/cluster/name
      app.kubernetes.io/component: pooler
      app.kubernetes.io/managed-by: cloudnative-pg
