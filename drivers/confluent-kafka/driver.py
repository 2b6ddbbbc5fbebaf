#!/usr/bin/env python3
"""A client driver for confluent-kafka. See docs/reference/client-protocol.md."""

import json
import os
import sys
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from threading import Event, Lock, Thread
from typing import Any

import confluent_kafka as kafka
from confluent_kafka import KafkaError, KafkaException, Message, TopicPartition

Json = dict[str, Any]

HANDSHAKE = {
    "protocol": 1,
    "name": "confluent-kafka",
    "version": kafka.__version__,
    "config_names": "librdkafka",
    "features": ["producer", "consumer", "records"],
}
STDOUT_LOCK = Lock()
# poll() raises a producer's fatal error, as a SystemError if it interrupts a callback.
# The next produce() reports it again.
FATAL_ERRORS = (KafkaException, SystemError)


def respond(request: Json, outcome: str = "ok", **fields: object) -> None:
    line = json.dumps({"id": request["id"], "type": outcome, **fields})
    with STDOUT_LOCK:
        print(line, flush=True)


def respond_error(request: Json, outcome: str, error: KafkaError) -> None:
    fatal = error.code() == KafkaError._FATAL
    respond(request, outcome, error=f"{error.name()}: {error.str()}", fatal=fatal)


def spawn(task: Callable[..., None], *args: object) -> Thread:
    """Start a thread. An unexpected exception in it ends the whole driver."""

    def run() -> None:
        try:
            task(*args)
        except Exception:  # noqa: BLE001
            traceback.print_exc()
            os._exit(1)

    thread = Thread(target=run, daemon=True)
    thread.start()
    return thread


class Producer:
    def __init__(self, config: Json) -> None:
        self.producer = kafka.Producer(config)
        self.in_flight: dict[int, Json] = {}
        self.reports: SimpleQueue[tuple[int, Message]] = SimpleQueue()
        self.closed = Event()
        self.poller = spawn(self.serve_delivery_reports)

    def serve_delivery_reports(self) -> None:
        while not self.closed.is_set():
            with suppress(*FATAL_ERRORS):
                self.producer.poll(0.1)
            while not self.reports.empty():
                request_id, message = self.reports.get()
                request = self.in_flight.pop(request_id)
                if error := message.error():
                    # This is the last attempt's error. An earlier one may have succeeded.
                    respond_error(request, "info", error)
                else:
                    respond(request, offset=message.offset())

    def send(self, request: Json) -> None:
        reports = self.reports

        def delivered(_: KafkaError | None, message: Message) -> None:
            reports.put((request["id"], message))

        fields = ("topic", "partition", "key", "value", "timestamp")
        record = {field: request[field] for field in fields}
        record["headers"] = [tuple(header) for header in request["headers"]]
        self.in_flight[request["id"]] = request
        try:
            self.producer.produce(**record, on_delivery=delivered)
        except BufferError:
            respond(self.in_flight.pop(request["id"]), "fail", error="_QUEUE_FULL")
        except KafkaException as error:
            respond_error(self.in_flight.pop(request["id"]), "fail", error.args[0])

    def close(self, request: Json) -> None:
        self.closed.set()
        self.poller.join()
        with suppress(*FATAL_ERRORS):
            self.producer.purge()
            self.producer.flush(1)
        for send in self.in_flight.values():
            respond(send, "info", error="closed")
        respond(request)


def decode(request: Json) -> list[TopicPartition]:
    # The protocol's offsets -2 and -1 equal OFFSET_BEGINNING and OFFSET_END.
    return [TopicPartition(**partition) for partition in request["partitions"]]


def encode(partitions: list[TopicPartition]) -> list[Json]:
    return [
        {"topic": it.topic, "partition": it.partition, "offset": it.offset}
        for it in partitions
    ]


def checked(partitions: list[TopicPartition]) -> list[TopicPartition]:
    for partition in partitions:
        if partition.error is not None:
            raise KafkaException(partition.error)
    return partitions


def text(data: str | bytes | None) -> str | None:
    return data.decode(errors="replace") if isinstance(data, bytes) else data


def consumed(message: Message) -> Json:
    if error := message.error():
        raise KafkaException(error)
    kind, timestamp = message.timestamp()
    is_append_time = kind == kafka.TIMESTAMP_LOG_APPEND_TIME
    headers = message.headers() or []
    pairs = headers.items() if isinstance(headers, dict) else headers
    return {
        "topic": message.topic(),
        "partition": message.partition(),
        "offset": message.offset(),
        "key": text(message.key()),
        "value": text(message.value()),
        "headers": [(name, text(value)) for name, value in pairs],
        "timestamp": timestamp,
        "timestamp_type": "LogAppendTime" if is_append_time else "CreateTime",
    }


class Consumer:
    def __init__(self, config: Json) -> None:
        self.consumer = kafka.Consumer({**config, "on_commit": self.on_commit})
        self.is_incremental = config.get("group.protocol") == "consumer" or (
            config.get("partition.assignment.strategy") == "cooperative-sticky"
        )
        self.rebalances: list[Json] = []
        self.ever_assigned: set[tuple[str, int]] = set()
        self.from_beginning = False
        self.commits: list[Json] = []

    def assign(self, request: Json) -> None:
        self.consumer.assign(decode(request))
        respond(request)

    def subscribe(self, request: Json) -> None:
        self.from_beginning = request["from_beginning"]
        self.consumer.subscribe(request["topics"], self.on_assign, self.on_revoke)
        respond(request)

    def on_assign(self, _: object, partitions: list[TopicPartition]) -> None:
        self.rebalances.append({"assigned": encode(partitions)})
        starts = partitions and checked(self.consumer.committed(partitions, timeout=3))
        for start in starts:
            is_first = (start.topic, start.partition) not in self.ever_assigned
            self.ever_assigned.add((start.topic, start.partition))
            # Avoid OFFSET_BEGINNING, whose late ListOffsets response can rewind the consumer.
            # If offset 0 is out of range, the rig opens a new consumer with from_beginning.
            start.offset = max(start.offset, 0)
            if self.from_beginning and is_first:
                bounds = self.consumer.get_watermark_offsets(start, timeout=1)
                start.offset = bounds[0]
        if self.is_incremental:
            self.consumer.incremental_assign(starts)
        else:
            self.consumer.assign(starts)

    def on_revoke(self, _: object, partitions: list[TopicPartition]) -> None:
        self.rebalances.append({"revoked": encode(partitions)})

    def poll(self, request: Json) -> None:
        records: list[Json] = []
        deadline = time.monotonic() + 1
        while len(records) < request["max_records"] and time.monotonic() < deadline:
            message = self.consumer.poll(0 if records else request["timeout_ms"] / 1000)
            if message is None:
                break
            records.append(consumed(message))
        respond(request, records=records, rebalances=self.rebalances)
        self.rebalances = []

    def commit(self, request: Json) -> None:
        # A synchronous commit would block poll(), even from another thread.
        self.consumer.commit(offsets=decode(request), asynchronous=True)
        self.commits.append(request)

    def on_commit(self, error: KafkaError | None, done: list[TopicPartition]) -> None:
        if error := error or next((it.error for it in done if it.error), None):
            respond_error(self.commits.pop(), "info", error)
        else:
            respond(self.commits.pop())

    def committed(self, request: Json) -> None:
        found = self.consumer.committed(decode(request), request["timeout_ms"] / 1000)
        respond(request, partitions=encode(checked(found)))

    def close(self, request: Json) -> None:
        self.consumer.close()
        respond(request)


def serve(requests: SimpleQueue[Json]) -> None:
    """Handle the requests of one client in order."""
    request = requests.get()
    try:
        kind = Producer if request["op"] == "open-producer" else Consumer
        client = kind(request["config"])
    except KafkaException as error:
        respond_error(request, "fail", error.args[0])
        return
    respond(request)
    while request["op"] != "close":
        request = requests.get()
        try:
            getattr(client, request["op"])(request)
        except KafkaException as error:
            respond_error(request, "info", error.args[0])


def main() -> None:
    queues: dict[int, SimpleQueue[Json]] = {}
    for request in map(json.loads, sys.stdin):
        if request["op"] == "hello":
            respond(request, driver=HANDSHAKE)
            continue
        if request["op"].startswith("open-"):
            queues[request["client"]] = SimpleQueue()
            spawn(serve, queues[request["client"]])
        queues[request["client"]].put(request)
        if request["op"] == "close":
            del queues[request["client"]]
    # Skip the clients' destructors, which can block on unreachable brokers.
    os._exit(0)


if __name__ == "__main__":
    main()
