# For type checkers only. At run time, `_compat.finder` serves this path as `kschedctl.operations.transaction`.

from kschedctl.operations.transaction import Diagnosis as Diagnosis
from kschedctl.operations.transaction import Filled as Filled
from kschedctl.operations.transaction import NodesAlike as NodesAlike
from kschedctl.operations.transaction import PlacementAnswer as PlacementAnswer
from kschedctl.operations.transaction import PodLike as PodLike
from kschedctl.operations.transaction import Removed as Removed
from kschedctl.operations.transaction import Transaction as Transaction
from kschedctl.operations.transaction import pods_in as pods_in
