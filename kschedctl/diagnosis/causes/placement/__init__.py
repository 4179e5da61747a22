"""Why running pods are unevenly spread, and the changes that may spread them.

For example, all six pods of shop/web run in zone-a, because the nodes of zone-b joined later. `uneven` finds that
cause, `wording` puts it into sentences, and `rule_changes` proposes edits to the pod template.
"""
