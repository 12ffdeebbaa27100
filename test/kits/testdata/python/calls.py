import asyncio
import json
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.request import urlopen

import pytest
from confluent_kafka import Consumer, KafkaError, Producer
from jocko import Cluster, JockoError, NewRecord, Record

pytestmark = pytest.mark.jocko(topics=["orders"])


def produce(jocko: Cluster, config: dict[str, Any] | None = None) -> KafkaError | None:
    results = []
    producer = Producer({"bootstrap.servers": jocko.bootstrap_servers, "client.id": "shop", **(config or {})})
    producer.produce("orders", b"tea", on_delivery=lambda error, _: results.append(error))
    assert producer.flush(30) == 0
    return results[0]


@pytest.mark.jocko(nodes=3, topics=[])
def test_brokers(jocko: Cluster) -> None:
    jocko.create_topic("orders", partitions=2, replicas=3, configs={"min.insync.replicas": 2})
    assert jocko.bootstrap_servers == ",".join(broker.address for broker in jocko.brokers)
    broker = jocko.leader("orders", 1)
    assert jocko.move_leader("orders", 1) is not broker
    for fail, recover in [(broker.kill, broker.start), (broker.pause, broker.resume), (broker.isolate, broker.rejoin)]:
        assert jocko.move_leader("orders", 1, broker=broker) is broker
        fail()
        assert jocko.leader("orders", 1) is not broker
        recover()
    broker.restart()
    broker.stop()
    broker.lose_disk()
    broker.start()
    assert produce(jocko) is None


@pytest.mark.jocko(topics=[{"name": "orders", "partitions": 2}])
def test_records(jocko: Cluster) -> None:
    headers: dict[str, str | bytes | None] = {"trace": "thé", "raw": b"\xff", "none": None}
    stored = jocko.produce("orders", {"item": "thé"}, key=b"\xff", headers=headers, partition=1, timestamp=5)
    assert (stored.partition, stored.offset, stored.timestamp, stored.headers) == (1, 0, 5, headers)
    assert (stored.key, stored.value) == (b"\xff", '{"item":"thé"}')
    assert jocko.records("orders") == [stored]

    jocko.produce("orders", b"")
    jocko.produce("orders", None)
    assert [record.value for record in jocko.records("orders", 3)][1:] == ["", None]
    with pytest.raises(JockoError, match="3 of 4 records$"):
        jocko.records("orders", count=4, timeout=0.1)

    several = jocko.produce_all("invoices", ["tea", NewRecord({"id": 2}, key="alice")])
    assert [(r.offset, r.key, r.value) for r in several] == [(0, None, "tea"), (1, "alice", '{"id":2}')]

    jocko.delete_topic("orders")
    with pytest.raises(JockoError, match="does not exist"):
        jocko.records("orders")


def test_records_with_a_schema(jocko: Cluster) -> None:
    schema = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}
    jocko.apply({"schemas": [{"subject": "orders-value", "type": "avro", "schema": schema}]})
    jocko.produce("orders", {"id": 1})
    [order] = jocko.records("orders")
    assert (order.value, order.value_schema_id, order.value_bytes) == ({"id": 1}, 1, bytes([0, 0, 0, 0, 1, 2]))


def test_reset(jocko: Cluster) -> None:
    jocko.produce("orders", "tea")
    jocko.create_topic("refunds")
    jocko.reset()
    assert jocko.records("orders") == []
    with pytest.raises(JockoError, match="does not exist"):
        jocko.records("refunds")
    jocko.create_topic("refunds")
    jocko.set_baseline()
    jocko.reset()
    assert jocko.records("refunds") == []


def test_console(jocko: Cluster) -> None:
    with urlopen(jocko.console_url) as response:
        assert b"<title>" in response.read()


def test_asyncio(jocko: Cluster) -> None:
    async def check() -> list[Record]:
        with pytest.raises(JockoError, match="blocked the asyncio event loop"):
            jocko.records("orders", count=1, timeout=0.1)
        with pytest.raises(JockoError, match="0 of 1 record$"):
            await jocko.aio.records("orders", count=1, timeout=0.1)
        with pytest.raises(asyncio.TimeoutError):  # The canceled call must not keep the loop from closing.
            await asyncio.wait_for(jocko.aio.wait_for_group("nobody", timeout=3600), 0.1)
        await jocko.broker(1).aio.restart()
        fault = await jocko.aio.add_fault("Produce", delay_ms=1)
        waiting = asyncio.create_task(jocko.aio.records("orders", count=1))
        await asyncio.to_thread(produce, jocko)
        await fault.aio.wait_for_hits()
        return await waiting

    assert [record.value for record in asyncio.run(check())] == ["tea"]


def test_every_call_can_be_awaited(jocko: Cluster) -> None:
    for owner in [jocko, jocko.broker(1), jocko.add_fault("Produce", delay_ms=1)]:
        methods = {name for name, value in vars(type(owner)).items() if callable(value) and name[0] != "_"}
        assert methods - {"broker"} == set(vars(getattr(owner, "aio")))


def test_group(jocko: Cluster) -> None:
    assert produce(jocko) is None
    config = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    with Consumer({"bootstrap.servers": jocko.bootstrap_servers, **config}) as consumer:
        consumer.subscribe(["orders"])
        assert consumer.poll(30)
        jocko.wait_for_group("billing", members=1)
        with pytest.raises(JockoError, match="billing"):
            jocko.wait_for_zero_lag("billing", timeout=0.2)
        consumer.commit()
        jocko.wait_for_zero_lag("billing", topics=["orders"])


def test_faults(jocko: Cluster) -> None:
    fault = jocko.add_fault("Produce", topic="orders", partition=0, client_id="shop", count=-1, error="INVALID_RECORD")
    assert "INVALID_RECORD" in str(produce(jocko))
    assert fault.wait_for_hits(1) == 1
    fault.remove()
    jocko.add_fault("Produce", delay_ms=300)
    began = time.monotonic()
    assert produce(jocko) is None
    assert time.monotonic() - began >= 0.3
    assert fault.hits == 1


@pytest.mark.jocko(config={"auto.create.topics.enable": False, "num.partitions": 2})
def test_config_and_registry(jocko: Cluster) -> None:
    assert jocko.leader("orders", 1).id == 1
    jocko.apply({"schemas": [{"subject": "thé🍵", "type": "avro", "schema": '"string"'}]})
    with urlopen(f"{jocko.schema_registry_url}/subjects") as response:
        assert json.load(response) == ["thé🍵"]


@pytest.mark.jocko(tls=True, users={"alice": "a:b,c d"})
def test_security(jocko: Cluster) -> None:
    jocko.apply("users: [{name: bob, password: secret}]")
    config = {"security.protocol": "SASL_SSL", "ssl.ca.location": jocko.ca_file, "sasl.mechanism": "SCRAM-SHA-256"}
    assert produce(jocko, {**config, "sasl.username": "alice", "sasl.password": "a:b,c d"}) is None
    assert produce(jocko, {**config, "sasl.username": "bob", "sasl.password": "secret"}) is None


def test_fixed_port_behind_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        with pytest.raises(JockoError, match=str(port)):
            Cluster(port=port)
    with Cluster(port=port, topics=[{"name": "orders", "partitions": 2}]) as jocko:
        assert jocko.bootstrap_servers == f"127.0.0.1:{port}"
    assert "orders" in jocko.log
    jocko.stop()
    with pytest.raises(JockoError, match="stopped"):
        jocko.create_topic("late")


def test_cluster_outlives_its_thread() -> None:
    with ThreadPoolExecutor() as pool:
        jocko = pool.submit(Cluster).result()
    with jocko:
        assert produce(jocko) is None


def test_invalid_input(jocko: Cluster) -> None:
    with pytest.raises(JockoError, match="^jocko exited.*num.partitons"):
        Cluster(config={"num.partitons": 2})
    with pytest.raises(JockoError, match="partitons"):
        Cluster(topics=[{"name": "orders", "partitons": 2}])
    with pytest.raises(TypeError, match="list"):
        Cluster(topics="orders")
    with pytest.raises(TypeError, match="config must be a dict"):
        Cluster(config="num.partitions=3")  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="users must be a dict"):
        Cluster(users="alice:secret")  # type: ignore[arg-type]
    with pytest.raises(JockoError, match="Consume"):
        jocko.add_fault("Consume", delay_ms=1)  # type: ignore[arg-type]
    with pytest.raises(JockoError, match="no broker 0"):
        jocko.broker(0)


def test_missing_binary(monkeypatch: pytest.MonkeyPatch) -> None:
    other = "plan9" if sys.platform == "win32" else "win32"
    with monkeypatch.context() as patch, pytest.raises(JockoError, match=f"no binary for {other}"):
        patch.setattr(sys, "platform", other)
        Cluster()
    monkeypatch.setenv("JOCKO_BINARY", "/no/such/jocko")
    with pytest.raises(JockoError, match="cannot run /no/such/jocko"):
        Cluster()
