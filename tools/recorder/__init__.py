"""Record kube-scheduler's decisions and compare kschedctl with them. See docs/development/recorder.md."""


class RecorderError(Exception):
    """The recorder cannot build or run the driver. The message names the problem and the fix."""
