"""Node agents: the DaemonSets that give a node its devices, its CSI drivers or its network, or remove a startup taint.

`lookup` guesses which DaemonSet provides what. `evidence` confirms that on the nodes of the input, and `obstacles`
tells what keeps such a DaemonSet off another node. `new_nodes` and `repairs` draw the consequences with `effects`.
"""
