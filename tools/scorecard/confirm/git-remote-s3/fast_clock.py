"""A client whose clock is ahead by the TTL takes over a fresh lock."""

import datetime
import os
import uuid
from unittest import mock

import boto3
import botocore.exceptions
from git_remote_s3.remote import S3Remote

TTL = 60  # the default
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


def two_holders(ref, ahead):
    class Clock(datetime.datetime):
        @classmethod
        def now(cls, tz=None):
            return super().now(tz) + datetime.timedelta(seconds=ahead)

    a, b = (S3Remote("s3", None, bucket, "repo") for _ in range(2))
    assert take(a, ref)
    with mock.patch("datetime.datetime", Clock):
        return take(b, ref)


if not two_holders("control", 0) and two_holders("main", TTL + 1):
    print("control: with a correct clock, B was refused")
    print("reproduced: with its clock 61 s ahead, B deleted the lock that A had just taken, and acquired it")
else:
    print("not reproduced: B was refused both times, or not even in the control")
