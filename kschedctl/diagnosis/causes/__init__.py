"""Find the setting that keeps a workload from getting its pods, and propose changes to that setting.

kube-scheduler reports what each node rejects. Most of those nodes were never meant for the pod, and the setting at
fault is often in another object. This package turns the rejections into one *cause*, which words itself and offers
its own fixes.

Suppose that a pod of Deployment shop/web has the nodeSelector `pool=web`, and stays pending:

    0/5 nodes are available: 2 Insufficient cpu, 3 node(s) didn't match Pod's node affinity/selector.

1. `reasons.py` narrows the five nodes to the two in pool web, where the pod belongs. The selector is only a *limit*.
   The shortage of cpu on those two nodes is the *obstacle*.
2. `diagnose.trace_origins` finds the *origin* of each requirement. Here the pod template sets the cpu request, but a
   LimitRange could have set it too.
3. `diagnose.find_symptom` words the *symptom*, which is all that the failed attempt shows: "each pod requests 2 cpu,
   but no node in pool web has more than 500m free". For many pods, the symptom is the cause.
4. `diagnose` asks the functions in `diagnosis/registry.py` for a cause behind the symptom. One finds that Karpenter
   would add a node, but NodePool web has reached `spec.limits.cpu`. The result is a `BlockCause` (see `base.py`).
5. `blocked.blocked_workloads` adds the value, file and line of each responsible setting. If the workload only waits
   for another blocked workload, `chain/` follows the links to that workload's cause.
6. The `advice` package tests fixes by simulation. It skips the kinds that the cause rules out, such as adding a node
   by hand, and reports a higher limit for the NodePool if shop/web then gets its pods.

`nodes/`, `pods/`, `pools/`, `resources/` and `volumes/` hold the causes and fixes of one topic each. `stages/` holds
the causes outside the scheduler, such as quotas and PDBs. To add a cause, see docs/development/extending.md.
"""
