"""Seeds random one-line faults, and counts those that the default test run catches."""

PACKAGES = ("kschedctl/whatif", "kschedctl/findings", "commands")
