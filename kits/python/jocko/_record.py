"""Converts records from and to the JSON of the control API."""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import Any

Headers = Mapping[str, str | bytes | None] | Sequence[tuple[str, str | bytes | None]]


@dataclass(frozen=True, kw_only=True)
class Record:
    """A record of a topic."""

    topic: str
    partition: int
    offset: int
    timestamp: int
    """In milliseconds since 1970."""
    key: Any
    """Decoded like ``value``."""
    value: Any
    """A dict or another result of json.loads if it has a registered schema. Otherwise a str, bytes that are not UTF-8,
    or None."""
    headers: dict[str, str | bytes | None]
    """The last value of each header. It is bytes only if it is not UTF-8."""
    key_bytes: bytes | None = field(repr=False)
    """The key as it is stored."""
    value_bytes: bytes | None = field(repr=False)
    """The value as it is stored."""
    key_schema_id: int | None = field(repr=False)
    """The ID of the schema with which the key was decoded."""
    value_schema_id: int | None = field(repr=False)
    """The ID of the schema with which the value was decoded."""


@dataclass(frozen=True)
class NewRecord:
    """An input of ``produce_all``. Its fields are the parameters of ``produce``."""

    value: object
    _: KW_ONLY
    key: object = None
    headers: Headers | None = None
    partition: int | None = None
    timestamp: int | None = None


def format_record(topic: str, record: NewRecord) -> dict[str, object]:
    fields: dict[str, object] = {
        "topic": topic,
        "headers": format_headers(record.headers),
        "partition": record.partition,
        "timestamp": record.timestamp,
    }
    return fields | format_data("key", record.key) | format_data("value", record.value)


def format_data(name: str, data: object) -> dict[str, object]:
    if isinstance(data, (bytes, bytearray, memoryview)):
        return {f"{name}_base64": base64.b64encode(data).decode()}
    try:
        json.dumps(data, allow_nan=False)
    except TypeError as error:
        raise TypeError(f"the {name} must be bytes, or consist of the types of JSON: {error}") from None
    return {name: data}


def format_headers(headers: Headers | None) -> list[dict[str, object]]:
    pairs = headers.items() if isinstance(headers, Mapping) else headers or ()
    return [{"key": name} | format_data("value", value) for name, value in pairs]


def parse_record(fields: dict[str, Any]) -> Record:
    return Record(
        topic=fields["topic"],
        partition=fields["partition"],
        offset=fields["offset"],
        timestamp=fields["timestamp"],
        key=_parse_data("key", fields),
        value=_parse_data("value", fields),
        headers={header["key"]: _parse_data("value", header) for header in fields["headers"]},
        key_bytes=_parse_bytes("key", fields),
        value_bytes=_parse_bytes("value", fields),
        key_schema_id=fields.get("key_schema_id"),
        value_schema_id=fields.get("value_schema_id"),
    )


def _parse_data(name: str, fields: dict[str, Any]) -> Any:
    if f"{name}_schema_id" in fields:
        return json.loads(fields[name])
    return _parse_bytes(name, fields) if fields[name] is None else fields[name]


def _parse_bytes(name: str, fields: dict[str, Any]) -> bytes | None:
    encoded = fields[f"{name}_base64"]
    return None if encoded is None else base64.b64decode(encoded)
