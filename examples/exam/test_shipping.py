import os
import threading
import time

import boto3
from botocore.exceptions import BotoCoreError, ClientError

sqs = boto3.client("sqs", endpoint_url=os.environ["AWS_ENDPOINT_URL_SQS"])


def consume(queue, parcels, stop):
    """The consumer under test. It ships each order once."""
    while not stop.is_set():
        try:
            for message in sqs.receive_message(QueueUrl=queue, WaitTimeSeconds=1).get("Messages", []):
                if message["Body"] not in parcels:  # without this check, the exam fails
                    parcels.append(message["Body"])
                sqs.delete_message(QueueUrl=queue, ReceiptHandle=message["ReceiptHandle"])
        except (BotoCoreError, ClientError):
            time.sleep(0.1)  # a message that was not deleted is delivered again


def wait_until_empty(queue, quiet=3, timeout=120):
    """Waits until no message has been visible, in flight or delayed for `quiet` seconds."""
    counts = ["ApproximateNumberOfMessages" + kind for kind in ("", "NotVisible", "Delayed")]
    began = busy = time.monotonic()
    while time.monotonic() - busy < quiet:
        assert time.monotonic() - began < timeout, "the queue did not become empty"
        time.sleep(0.2)
        try:
            attributes = sqs.get_queue_attributes(QueueUrl=queue, AttributeNames=counts)["Attributes"]
            if any(count != "0" for count in attributes.values()):
                busy = time.monotonic()
        except (BotoCoreError, ClientError):
            busy = time.monotonic()  # the queue is unavailable, so it may still have messages


def test_each_order_is_shipped_once():
    queue = sqs.create_queue(QueueName="orders")["QueueUrl"]
    orders = [f"order {n}" for n in range(10)]
    for order in orders:
        sqs.send_message(QueueUrl=queue, MessageBody=order)

    parcels, stop = [], threading.Event()
    consumer = threading.Thread(target=consume, args=(queue, parcels, stop))
    consumer.start()
    try:
        wait_until_empty(queue)
    finally:
        stop.set()
        consumer.join()
    assert sorted(parcels) == orders
