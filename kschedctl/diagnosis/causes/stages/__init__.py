"""The causes that block a workload anywhere but in the scheduler's filters.

A pod passes several stages. Its controller creates it (`controllers`), the API server admits it (`admission`,
`quota`), a gate or queue releases it (`holds`, `gangs`), the kubelet starts it (`start`), and a drain may evict it
(`evictions`). The component that stops the pod gives a `BlockReason`, and `registry` turns that reason into a cause
with an explanation and advice. For example, the reason `quota-exceeded` becomes a `QuotaExceeded`.
"""
