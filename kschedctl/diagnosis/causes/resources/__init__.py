"""Explain why no node has enough of a resource for a pod, and propose fixes.

Take a pod that requests 4 cpu while the emptiest node has 3 free. `shortages` says where the request comes from and
which workload holds the cpu. `request_fixes` proposes a request of 3 cpu, and `eviction_fixes` proposes moving another
pod. All fixes here are candidates, which `kschedctl.diagnosis.advice` verifies by simulation.
"""
