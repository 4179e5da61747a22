"""The inputs whose first step breaks the law, each with the reason."""

EXCEPTIONS = {
    "gallery-no-controller": (
        "The drain with --force is the first to evict a pod, so only then does it matter that the input has no PDB. "
        "The report keeps the losses of a drain with further flags, but not its doubts."
    ),
    "cases-cases-36-csi-attach-limit-reached-1": (
        "This input is not in the repository. `explain` proves the new node for the one pod that fails alone. Once "
        "both pods pass alone, it schedules them together, and the other one moves away from its ReadWriteOnce PVC."
    ),
}
