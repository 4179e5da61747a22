"""Inject known faults into healthy clusters on a real control plane, and score kschedctl against them."""
