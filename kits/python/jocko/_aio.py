"""Awaitable versions of the calls. A plain call would block the event loop, and thus the application under test."""

from __future__ import annotations

import asyncio
import functools
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any, ParamSpec, TypeVar

if TYPE_CHECKING:
    from ._cluster import Broker, Cluster, Fault

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")


def _awaitable(call: Callable[Arguments, Result]) -> Callable[Arguments, Coroutine[Any, Any, Result]]:
    @functools.wraps(call)
    async def call_in_thread(*args: Arguments.args, **kwargs: Arguments.kwargs) -> Result:
        future: Future[Result] = Future()
        future.set_running_or_notify_cancel()

        def run() -> None:
            try:
                future.set_result(call(*args, **kwargs))
            except Exception as error:
                future.set_exception(error)

        # With asyncio.to_thread, the loop could not close until a canceled wait has timed out.
        threading.Thread(target=run, name="jocko", daemon=True).start()
        return await asyncio.wrap_future(future)

    return call_in_thread


class AsyncCluster:
    """The methods of a Cluster as coroutine functions."""

    def __init__(self, cluster: Cluster) -> None:
        self.stop = _awaitable(cluster.stop)
        self.apply = _awaitable(cluster.apply)
        self.create_topic = _awaitable(cluster.create_topic)
        self.delete_topic = _awaitable(cluster.delete_topic)
        self.produce = _awaitable(cluster.produce)
        self.produce_all = _awaitable(cluster.produce_all)
        self.records = _awaitable(cluster.records)
        self.reset = _awaitable(cluster.reset)
        self.set_baseline = _awaitable(cluster.set_baseline)
        self.leader = _awaitable(cluster.leader)
        self.move_leader = _awaitable(cluster.move_leader)
        self.wait_for_group = _awaitable(cluster.wait_for_group)
        self.wait_for_zero_lag = _awaitable(cluster.wait_for_zero_lag)
        self.add_fault = _awaitable(cluster.add_fault)


class AsyncBroker:
    """The methods of a Broker as coroutine functions."""

    def __init__(self, broker: Broker) -> None:
        self.stop = _awaitable(broker.stop)
        self.kill = _awaitable(broker.kill)
        self.start = _awaitable(broker.start)
        self.restart = _awaitable(broker.restart)
        self.pause = _awaitable(broker.pause)
        self.resume = _awaitable(broker.resume)
        self.isolate = _awaitable(broker.isolate)
        self.rejoin = _awaitable(broker.rejoin)
        self.lose_disk = _awaitable(broker.lose_disk)


class AsyncFault:
    """The methods of a Fault as coroutine functions."""

    def __init__(self, fault: Fault) -> None:
        self.wait_for_hits = _awaitable(fault.wait_for_hits)
        self.remove = _awaitable(fault.remove)
