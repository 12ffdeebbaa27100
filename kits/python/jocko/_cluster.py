from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Literal

from ._aio import AsyncBroker, AsyncCluster, AsyncFault
from ._process import RETAINED_LINES, JockoError, Process
from ._record import Headers, NewRecord, Record, format_record, parse_record

Config = Mapping[str, str | int | float | bool]


class Cluster:
    """A running cluster with its data in memory. Calls raise JockoError, and timeouts are in seconds."""

    bootstrap_servers: str
    """The brokers' addresses, separated by commas."""
    schema_registry_url: str
    """The registry's URL. It is empty if the config disables the registry."""
    console_url: str
    """The URL at which a browser shows the cluster's topics and groups. It is empty if the config disables the console."""
    ca_file: str | None
    """With ``tls``, the path of the CA's certificate in PEM."""
    brokers: list[Broker]
    pid: int
    """The ID of the process that runs all brokers."""

    def __init__(
        self,
        *,
        nodes: int = 1,
        port: int | None = None,
        config: Config | None = None,
        users: Mapping[str, str] | None = None,
        tls: bool = False,
        topics: Sequence[str | Mapping[str, Any]] = (),
    ) -> None:
        """Starts a cluster and waits until it is ready.

        :param nodes: the number of brokers
        :param port: the first broker's port, instead of a free one
        :param config: broker configs
        :param users: passwords by user name. Clients must then use SASL.
        :param tls: requires TLS, with the CA in ``ca_file``
        :param topics: names, or topics as in ``apply``
        """
        if isinstance(topics, (str, Mapping)):
            raise TypeError("topics must be a list")
        if not isinstance(config or {}, Mapping):
            raise TypeError('config must be a dict, such as {"num.partitions": 3}')
        if not isinstance(users or {}, Mapping):
            raise TypeError('users must be a dict of passwords, such as {"alice": "secret"}')
        flags = [f"--nodes={nodes}", f"--tls={_format(tls)}"]
        if port is not None:
            flags.append(f"--port={port}")
        flags += [f"--override={key}={_format(value)}" for key, value in (config or {}).items()]
        flags += [f"--user={name}:{password}" for name, password in (users or {}).items()]
        self._process = Process(flags)
        info = self._process.info
        self.bootstrap_servers = info["bootstrap_servers"]
        self.schema_registry_url = info.get("schema_registry_url", "")
        self.console_url = info.get("console_url", "")
        self.ca_file = info.get("ca_file")
        self.brokers = [Broker(self._process, broker["id"], broker["address"]) for broker in info["brokers"]]
        self.pid = self._process.child.pid
        try:
            if topics:
                self.apply({"topics": [{"name": topic} if isinstance(topic, str) else topic for topic in topics]})
                self.set_baseline()
        except BaseException:
            self.stop()
            raise

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def __repr__(self) -> str:
        return f"<jocko.Cluster {self.bootstrap_servers}, console at {self.console_url}>"

    @property
    def aio(self) -> AsyncCluster:
        """The same calls for asyncio, as in ``await jocko.aio.records("orders", count=1)``."""
        return AsyncCluster(self)

    @property
    def log(self) -> str:
        """The end of the brokers' log."""
        return self._process.log(RETAINED_LINES)

    def stop(self) -> None:
        """Ends the cluster and discards its data. Fails if it had died unnoticed. Further calls do nothing."""
        self._process.stop()

    def apply(self, document: str | Mapping[str, Any]) -> None:
        """Declares topics, schemas, users, ACLs and quotas, like ``jocko apply``. A string is YAML."""
        body = document if isinstance(document, str) else json.dumps(document, ensure_ascii=False, default=dict)
        self._process.call("POST", "/apply", body)

    def create_topic(
        self, name: str, partitions: int | None = None, replicas: int | None = None, configs: Config | None = None
    ) -> None:
        """Declares a topic and waits until the brokers serve it."""
        self.apply({"topics": [{"name": name, "partitions": partitions, "replicas": replicas, "configs": configs}]})

    def delete_topic(self, name: str) -> None:
        """Deletes a topic and waits until the brokers have noticed. Fails if the topic does not exist."""
        self._process.wait("/delete-topic", 30, topic=name)

    def produce(
        self,
        topic: str,
        value: object,
        *,
        key: object = None,
        headers: Headers | None = None,
        partition: int | None = None,
        timestamp: int | None = None,
        timeout: float = 30,
    ) -> Record:
        """Stores a record with acks=all, and returns the stored record.

        :param value: None is null, and bytes are stored unchanged. Anything else is encoded with the latest schema of
            the subject TOPIC-value. If that subject does not exist, a str is stored as text, and other types as JSON.
        :param key: like ``value``, with the subject TOPIC-key
        :param headers: a dict, or a list of pairs in which a name may repeat
        :param partition: by default, the partition that the Java client chooses for the key, or 0 without a key
        :param timestamp: in milliseconds since 1970. The default is the current time.
        """
        record = NewRecord(value, key=key, headers=headers, partition=partition, timestamp=timestamp)
        return parse_record(self._process.wait("/produce", timeout, **format_record(topic, record)))

    def produce_all(self, topic: str, records: Iterable[object], *, timeout: float = 30) -> list[Record]:
        """Is like ``produce`` for several records, and much faster than a call for each.

        It returns the stored records in the same order. If one does not match its schema, none is stored.

        :param records: values, or a ``NewRecord`` for each record that needs more than its value
        """
        if isinstance(records, (str, bytes, Mapping)):
            raise TypeError("records must be a list of values or of NewRecords")
        fields = [format_record(topic, r if isinstance(r, NewRecord) else NewRecord(r)) for r in records]
        response = self._process.wait("/produce-all", timeout, records=fields)
        return [parse_record(record) for record in response["records"]]

    def records(self, topic: str, count: int = 0, *, timeout: float = 30) -> list[Record]:
        """Waits until the topic has at least ``count`` committed records, and returns all of its records.

        The records of a partition are in the order of their offsets, and the partitions are merged by timestamp.
        """
        response = self._process.wait("/records", timeout, topic=topic, count=count)
        return [parse_record(record) for record in response["records"]]

    def reset(self, *, timeout: float = 30) -> None:
        """Returns the cluster to its baseline, which is its state at the start unless ``set_baseline`` was called.

        It removes all records, groups and fault rules, makes all brokers available, and restores the topics, configs,
        schemas, users, ACLs and quotas. Clients that are still running keep working: their topics are emptied
        instead of being recreated, so the offsets continue where they were.
        """
        self._process.wait("/reset", timeout)

    def set_baseline(self) -> None:
        """Makes the current topics, configs, schemas, users, ACLs and quotas the state to which ``reset`` returns."""
        self._process.wait("/baseline", 30)

    def broker(self, id: int) -> Broker:
        """Returns a broker. IDs start at 1."""
        for broker in self.brokers:
            if broker.id == id:
                return broker
        raise JockoError(f"there is no broker {id!r}: the IDs are 1 to {len(self.brokers)}")

    def leader(self, topic: str, partition: int = 0, *, timeout: float = 30) -> Broker:
        """Waits until an available broker leads the partition, and returns it."""
        state = self._process.wait("/wait/leader", timeout, topic=topic, partition=partition)
        return self.broker(state["leader"])

    def move_leader(
        self, topic: str, partition: int = 0, *, broker: Broker | int | None = None, timeout: float = 30
    ) -> Broker:
        """Moves the leadership to ``broker``, or to any other, and returns the new leader."""
        target = broker.id if isinstance(broker, Broker) else broker
        state = self._process.wait("/move-leader", timeout, topic=topic, partition=partition, broker=target)
        return self.broker(state["leader"])

    def wait_for_group(self, group: str, *, members: int | None = None, timeout: float = 30) -> None:
        """Waits until the group is stable with that number of members, or with at least one."""
        self._process.wait("/wait/group", timeout, group=group, members=members)

    def wait_for_zero_lag(self, group: str, *, topics: Sequence[str] | None = None, timeout: float = 30) -> None:
        """Waits until the group has committed all records of these topics, or of those that it reads."""
        self._process.wait("/wait/lag", timeout, group=group, topics=topics)

    def add_fault(
        self,
        api: Literal["Produce", "Fetch", "OffsetCommit", "EndTxn"],
        *,
        topic: str | None = None,
        partition: int | None = None,
        client_id: str | None = None,
        count: int | None = None,
        error: str | None = None,
        delay_ms: int | None = None,
        drop_response: bool | None = None,
    ) -> Fault:
        """Affects the next matching requests with exactly one of ``error``, ``delay_ms`` and ``drop_response``.

        :param count: the number of requests. The default is 1, and -1 is unlimited.
        :param error: returns this Kafka error, such as ``"NOT_ENOUGH_REPLICAS"``, and stores nothing
        :param delay_ms: does the work, and responds this much later
        :param drop_response: does the work, and closes the connection instead of responding
        """
        match = {"api": api, "topic": topic, "partition": partition, "client_id": client_id, "count": count}
        effect = {"error": error, "delay_ms": delay_ms, "drop_response": drop_response}
        added = self._process.call("POST", "/faults", json.dumps(match | effect))
        return Fault(self._process, added["id"])


class Broker:
    """One broker of a cluster. It keeps its address across restarts."""

    def __init__(self, process: Process, id: int, address: str) -> None:
        self._process = process
        self.id = id
        self.address = address

    def __repr__(self) -> str:
        return f"<jocko.Broker {self.id} at {self.address}>"

    @property
    def aio(self) -> AsyncBroker:
        """The same calls for asyncio, as in ``await broker.aio.restart()``."""
        return AsyncBroker(self)

    def _act(self, action: str) -> None:
        self._process.call("POST", f"/brokers/{self.id}/{action}")

    def stop(self) -> None:
        """Shuts the broker down cleanly."""
        self._act("stop")

    def kill(self) -> None:
        """Ends the broker abruptly. Written data is kept."""
        self._act("kill")

    def start(self) -> None:
        """Starts a stopped or killed broker with the same data."""
        self._act("start")

    def restart(self) -> None:
        """Stops and starts the broker."""
        self._act("restart")

    def pause(self) -> None:
        """Freezes the broker's network and disk. Connections stay open."""
        self._act("pause")

    def resume(self) -> None:
        """Resumes a paused broker."""
        self._act("resume")

    def isolate(self) -> None:
        """Partitions the broker from the others. Clients can still reach it."""
        self._act("isolate")

    def rejoin(self) -> None:
        """Heals the network partition of an isolated broker."""
        self._act("rejoin")

    def lose_disk(self) -> None:
        """Gives a stopped broker an empty disk."""
        self._act("lose-disk")


class Fault:
    """A fault rule. Most clients retry silently, so check its hits."""

    def __init__(self, process: Process, id: int) -> None:
        self._process = process
        self._path = f"/faults/{id}"

    @property
    def aio(self) -> AsyncFault:
        """The same calls for asyncio, as in ``await fault.aio.wait_for_hits()``."""
        return AsyncFault(self)

    @property
    def hits(self) -> int:
        """The number of requests that the rule has affected."""
        return int(self._process.call("GET", self._path)["hits"])

    def wait_for_hits(self, hits: int | None = None, *, timeout: float = 30) -> int:
        """Waits for at least that many hits, by default the rule's count, and returns their number."""
        return int(self._process.wait(f"{self._path}/wait", timeout, hits=hits)["hits"])

    def remove(self) -> None:
        """Ends the rule. Its hits can still be read."""
        self._process.call("DELETE", self._path)


def _format(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)
