"""The inputs whose first step breaks the law, each with the reason."""

EXCEPTIONS = {
    "gallery-no-controller": (
        "The drain with --force is the first to evict a pod, so only then does it matter that the input has no PDB. "
        "The report keeps the losses of a drain with further flags, but not its doubts."
    ),
    "gallery-LaunchesIntoDeadZone": (
        "The fix counts new nodes, and so gains the doubt about an unread node class. The checks of new nodes run "
        "when a report is built, and not in a trial."
    ),
    "gallery-PVCUnusable": "Only a pod with a volume makes it matter that the input has no CSINode.",
    "gallery-ReleaseOrder": "Only a pod with a volume makes it matter that the input has no CSINode.",
    "recorded-agent-loses-its-place-1": (
        "The fix is proved for the DaemonSet, and says that a preempted pod cannot be rescheduled. Without a name, "
        "`explain` then reports that pod, and its step adds a node."
    ),
    "recorded-agent-loses-its-place-2": (
        "With the priority, one order of events in ten preempts a pod, which the gate forbids. The search tries fewer "
        "orders than the gate."
    ),
}
