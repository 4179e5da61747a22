"""The scheduling framework: statuses, the plugin interface, profiles, versions and the plugin runner."""
