"""Binding, provisioning and attachment of volumes."""
