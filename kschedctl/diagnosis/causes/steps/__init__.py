"""The types in which causes propose fixes, and in which `kschedctl.diagnosis.advice` tests and reports them.

Suppose that a taint keeps a pod off node n3. A generator reads that from the `context.FixContext`, and proposes a
`candidate.CandidateStep` whose `edits.PodPatch` adds a toleration. The candidate's `kinds.FixKind` gives it a risk and
a cost, by which `costs` ranks it. If the pod then fits, the candidate becomes a `step.ChangeStep` that patches the
pod's Deployment.
"""
