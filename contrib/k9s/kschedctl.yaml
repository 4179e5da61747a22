# Copy this file into k9s's plugins directory. See docs/guides/k9s.md.
# k9s replaces $NAME and the like in every argument, so the script gets them as arguments of its own.
# $KUBECONFIG may be empty or a list, which --kubeconfig would not accept.
plugins:
  kschedctl-explain:
    shortCut: Shift-E
    description: Explain scheduling
    scopes: [pods, deployments, statefulsets, daemonsets, replicasets, jobs, cronjobs]
    command: env
    args:
      - KUBECONFIG=$KUBECONFIG
      - sh
      - -c
      - &run-and-wait |
        unset KSCHEDCTL_CLUSTER
        if command -v kschedctl >/dev/null; then kschedctl "$@"; else kubectl whatif "$@"; fi
        printf '\nPress Enter to return to k9s.'
        read -r _ || true
      - sh
      - explain
      - --context=$CONTEXT
      - --namespace=$NAMESPACE
      - $NAMESPACE/$RESOURCE_NAME/$NAME
  kschedctl-capacity:
    shortCut: Shift-H
    description: How many more fit
    scopes: [pods, deployments, statefulsets, replicasets]
    command: env
    args:
      - KUBECONFIG=$KUBECONFIG
      - sh
      - -c
      - *run-and-wait
      - sh
      - capacity
      - --context=$CONTEXT
      - --namespace=$NAMESPACE
      - $NAMESPACE/$RESOURCE_NAME/$NAME
  kschedctl-drain:
    shortCut: Shift-E
    description: Simulate drain
    scopes: [nodes]
    command: env
    args:
      - KUBECONFIG=$KUBECONFIG
      - sh
      - -c
      - *run-and-wait
      - sh
      - drain
      - --context=$CONTEXT
      - $NAME
