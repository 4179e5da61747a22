"""Find fixes for a failed command, and verify each one by simulation before suggesting it.

The user's command is called the question. A fix is a list of steps, each with changes in the format of `--changes`.
To verify a fix, this package asks the question again with those changes. Such a repeated simulation is a trial.

Suppose that `kschedctl drain n1` fails, because the replacements for the pods of Deployment web ask for `disk=ssd`,
and the only other node with that label, n6, is cordoned:

1. `search.loop` takes the failed drain, and asks the functions in `sources.table` for steps.
2. Some sources look at one unschedulable pod. `candidates` proposes edits for each filter that rejects the pod,
   such as uncordoning n6, labeling another node or adding a node.
3. `pod_trial` rejects those that do not help even that pod. For each, `verifier` schedules it in a fork of the
   cluster, which is much quicker than a trial.
4. `workload_changes` turns a candidate that works into changes to the objects that the user can edit.
5. `trials` repeats the drain with those changes, `workload_trial` checks that all replicas get a node, and `harms`
   looks for side effects. If a PDB now blocks the drain, the search keeps its steps and looks for one more.
6. `search.proof` asks the question again and builds the `Fix`, and `search.ranking` orders all fixes.
   `change_commands` derives `kubectl uncordon n6` from the very change that was simulated.

The search is limited by counts of simulations and never by time, so its result is the same on every machine.
"""
