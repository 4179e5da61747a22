"""Follow a workload that only waits for another workload to the root cause.

For example, shop/web gets no pods because a webhook is down, and the webhook's own pod is pending because of a wrong
nodeSelector. The report on shop/web should name that selector.

`links.py` proposes the workloads that a blocked workload may wait for, `states.py` finds out whether they are blocked
too, and `follow.py` repeats both steps until it reaches the root or a cycle.
"""
