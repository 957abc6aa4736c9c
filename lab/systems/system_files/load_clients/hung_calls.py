"""Records in the history each call of a test client that never returned, so that the run's result can name it."""

from checkers.facts.service.hung_clients import CLIENT_HUNG
from lab.load.workloads.client_process import WorkerContext
from lab.recording.event import LAB
from lab.systems.system_files.failure_texts import CallFailedError


def record_if_hung(context: WorkerContext, client: str, failure: CallFailedError) -> None:
    """Write an event to the history if the `failure` of this client was a call that did not return."""
    if failure.hung_call is not None:
        call, waited_s = failure.hung_call
        hang = {"name": client, "call": call, "t_since": context.journal.now() - round(waited_s * 1e9)}
        context.journal.write(LAB, "info", CLIENT_HUNG, hang)
