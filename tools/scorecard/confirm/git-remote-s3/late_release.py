"""A release that arrives after its lock has gone stale deletes the lock of the next holder."""

import os
import time
import uuid

import boto3
import botocore.exceptions
from git_remote_s3.remote import S3Remote

TTL = 5
os.environ.update(AWS_ENDPOINT_URL="http://" + os.environ.get("SERVER", "127.0.0.1:5000"), AWS_DEFAULT_REGION="us-east-1",
                  AWS_ACCESS_KEY_ID=os.environ.get("SERVER_USER") or "test", AWS_SECRET_ACCESS_KEY=os.environ.get("SERVER_PASSWORD") or "test",
                  GIT_REMOTE_S3_LOCK_TTL_SECONDS=str(TTL))
bucket = uuid.uuid4().hex
boto3.client("s3").create_bucket(Bucket=bucket)


def take(remote, ref):
    """Returns the key of the lock, or None if it is held."""
    try:
        return remote.acquire_lock(ref)
    except botocore.exceptions.ClientError as e:
        if e.response["ResponseMetadata"]["HTTPStatusCode"] != 412:
            raise


def two_holders(ref, late):
    a, b, c = (S3Remote("s3", None, bucket, "repo") for _ in range(3))
    taken = []

    def b_takes_over(**_):
        time.sleep(TTL + 1)
        assert take(b, ref) and not take(c, ref)
        taken.append(time.monotonic())

    if late:  # A's DELETE is on its way meanwhile
        a.s3.meta.events.register("before-send.s3.DeleteObject", b_takes_over)
    a.release_lock(ref, take(a, ref))
    if not late:
        b_takes_over()
    return take(c, ref) and time.monotonic() - taken[0] < TTL - 2


if not two_holders("control", False) and two_holders("main", True):
    print("control: A released in time, B acquired, and C was refused")
    print("reproduced: A's delayed release deleted B's fresh lock, and C acquired while B held it")
else:
    print("not reproduced: C was refused both times, or not even in the control")
