"""Seeds random one-line faults, and counts those that the default test run catches."""

PACKAGES = (
    "commands",
    "kschedctl/advice",
    "kschedctl/autoscaling",
    "kschedctl/causes",
    "kschedctl/findings",
    "kschedctl/operations",
    "kschedctl/simulation",
    "kschedctl/whatif",
)
