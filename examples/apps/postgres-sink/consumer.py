"""Copies orders from Kafka to PostgreSQL in batches. Exits if the database fails."""

import argparse
import json
import logging
import queue
import threading
import time

import psycopg
from confluent_kafka import Consumer, KafkaException, Message

BATCH_SECONDS = 2

log = logging.getLogger(__name__)


def with_auto_commit(consumer: Consumer, db: psycopg.Connection) -> None:
    """Loses the queued orders in a crash, because their offsets are already committed."""
    work: queue.Queue[Message] = queue.Queue()

    def poll() -> None:
        while True:
            if (message := consumer.poll(1)) is not None:
                work.put(message)

    threading.Thread(target=poll, daemon=True).start()
    while True:
        time.sleep(BATCH_SECONDS)
        insert(db, [work.get() for _ in range(work.qsize())])


def with_commit_after_insert(consumer: Consumer, db: psycopg.Connection) -> None:
    """May insert a batch again after a crash, but loses nothing."""
    while True:
        if batch := consumer.consume(1000, BATCH_SECONDS):
            insert(db, batch)
            try:
                consumer.commit(asynchronous=False)
            except KafkaException as error:
                log.warning("commit failed: %s", error)


def insert(db: psycopg.Connection, batch: list[Message]) -> None:
    orders = []
    for message in batch:
        if message.error():
            log.warning("poll failed: %s", message.error())
        elif value := message.value():
            orders.append(json.loads(value))
    with db.transaction(), db.cursor() as cursor:
        cursor.executemany("INSERT INTO orders VALUES (%(id)s, %(customer)s)", orders)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--brokers", required=True)
    parser.add_argument("--db-host", required=True)
    parser.add_argument("--auto-commit", action="store_true")
    args = parser.parse_args()

    db = psycopg.connect(host=args.db_host, user="postgres", autocommit=True)
    consumer = Consumer(
        {
            "bootstrap.servers": args.brokers,
            "group.id": "order-writer",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": args.auto_commit,
            "auto.commit.interval.ms": 200,
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 1000,
            "socket.timeout.ms": 10000,
        }
    )
    consumer.subscribe(["orders"])
    (with_auto_commit if args.auto_commit else with_commit_after_insert)(consumer, db)


if __name__ == "__main__":
    main()
