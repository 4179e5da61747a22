"""Whole commands on clusters with many small, different Deployments and full pod specs."""
