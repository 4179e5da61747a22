"""Seeds random one-line faults, and counts those that the default test run catches."""

PACKAGES = (
    "commands",
    "kschedctl/diagnosis/advice",
    "kschedctl/control_plane/autoscaling",
    "kschedctl/diagnosis/causes",
    "kschedctl/diagnosis/findings",
    "kschedctl/operations",
    "kschedctl/simulation",
    "kschedctl/whatif",
)
