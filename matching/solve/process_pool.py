"""Start and end child processes. Every child process imports this module, so it imports only the standard library."""

from __future__ import annotations

import contextlib
import multiprocessing
import os
import signal
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, InvalidStateError, ProcessPoolExecutor
from multiprocessing.process import BaseProcess
from typing import Any, ParamSpec, TypeVar

END_LIMIT_S = 1.0
# Ctrl-C and service managers send these to the whole process group. Only the parent must act on them.
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")


class _Future(Future[Any]):
    """When a process ends, Python 3.11 sets an error on cancelled tasks too. That must not end the pool's thread."""

    def set_exception(self, exception: BaseException | None) -> None:
        with contextlib.suppress(InvalidStateError):
            super().set_exception(exception)


class _Pool(ProcessPoolExecutor):
    def submit(
        self, fn: Callable[Arguments, Result], /, *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> Future[Result]:
        future = super().submit(fn, *args, **kwargs)
        future.__class__ = _Future
        return future

    def _spawn_process(self) -> None:
        # The process inherits blocked signals, so they cannot end it before it has begun to ignore them.
        before = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
        try:
            super()._spawn_process()  # type: ignore[misc]  # missing in the type stubs
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)


def new_pool(
    processes: int = 1, initializer: Callable[..., object] | None = None, initargs: tuple[Any, ...] = ()
) -> ProcessPoolExecutor:
    """Return a pool whose processes start at the first task. They are spawned, because gRPC does not survive a fork.

    ``initializer``: called in each process before its first task, with the arguments ``initargs``.
    """
    context = multiprocessing.get_context("spawn")
    return _Pool(processes, context, initializer=_initialize, initargs=(initializer, initargs))


@contextlib.contextmanager
def pool_of(
    processes: int, initializer: Callable[..., object] | None = None, initargs: tuple[Any, ...] = ()
) -> Iterator[ProcessPoolExecutor]:
    """Yield a pool like ``new_pool``, and kill its processes at the end of the block, even busy ones."""
    pool = new_pool(processes, initializer, initargs)
    try:
        yield pool
    finally:
        end(pool)


def processes_of(pool: ProcessPoolExecutor) -> list[BaseProcess]:
    """Return the processes that have started; none after the pool has been shut down."""
    return list((pool._processes or {}).values())


def end(pool: ProcessPoolExecutor) -> None:
    """Kill the processes of a pool, even busy ones, and cancel its tasks."""
    for process in processes_of(pool):
        with contextlib.suppress(ProcessLookupError):
            process.kill()
    manager: Any = pool._executor_manager_thread  # declared with a wrong type
    results: Any = pool._result_queue
    pool.shutdown(wait=False, cancel_futures=True)
    if manager is not None:
        # A killed process may have sent half a result. The thread waits for the rest while any writer is open.
        results._writer.close()
        # This takes milliseconds. If the interpreter ended before the thread, Python could print a traceback.
        manager.join(END_LIMIT_S)


def end_with_parent_only() -> None:
    """Ignore STOP_SIGNALS, which reach the whole process group, and end when the parent process ends."""
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)
    threading.Thread(target=_wait_for_parent, daemon=True).start()


def _initialize(initializer: Callable[..., object] | None, initargs: tuple[Any, ...]) -> None:
    end_with_parent_only()
    if initializer is not None:
        initializer(*initargs)


def _wait_for_parent() -> None:
    parent = multiprocessing.parent_process()
    if parent is not None:
        parent.join()
        os._exit(0)
