"""A Kafka-compatible cluster for tests. Use the pytest fixture ``jocko``, or ``with Cluster() as jocko``."""

from ._cluster import Broker, Cluster, Fault
from ._process import JockoError
from ._record import NewRecord, Record

__all__ = ["Broker", "Cluster", "Fault", "JockoError", "NewRecord", "Record"]
