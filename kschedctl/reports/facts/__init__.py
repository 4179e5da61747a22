"""The facts under every no: nodes, pods and what the cluster recorded. They know no particular fault."""
