"""Find the two fields behind each reason for which the scheduler rejects a pod.

The scheduler says only "didn't match Pod's node affinity/selector". A comparison returns a `Mismatch` that says more:
the pod's nodeSelector `needs` `pool=batch`, node n1 `has` `pool=bach`, and their `distance` is that of a typo.

`nodes`, `pods`, `volumes`, `devices` and `pools` each compare the pod with one kind of thing. `closest` runs them and
chooses the node or pool that the pod was meant for, and `wording` puts the result into a sentence. `running_pods`
compares pods that already run, to show which objects have changed since.
"""
