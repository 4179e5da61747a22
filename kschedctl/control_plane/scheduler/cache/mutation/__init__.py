"""Changes that webhooks, VPAs and managed platforms make to a pod before the scheduler sees it."""
