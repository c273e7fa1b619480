"""A lock in a MongoDB document, with a fixed lease. Waiters back off exponentially, with jitter.

One atomic update gives the document to a new random owner, if it has expired by the server's clock, which must not
jump ahead. The reply shows who has it, so the driver may safely repeat the update. A release deletes the document only
if it still names that owner. Writes wait for a journaled majority. The holder's time counts from before its request,
on the monotonic clock.
"""

import contextlib
import random
import time
from dataclasses import dataclass

import bson
from pymongo import ReturnDocument, WriteConcern
from pymongo.errors import DuplicateKeyError, PyMongoError

FIRST_BACKOFF = 0.02
MAX_BACKOFF = 0.5


@dataclass
class Lease:
    name: str
    owner: bson.ObjectId
    valid_until: float

    def remaining(self):
        """The seconds for which the holder may still use the lock."""
        return max(0.0, self.valid_until - time.monotonic())


class Locks:
    def __init__(self, collection, ttl):
        self.collection = collection.with_options(write_concern=WriteConcern("majority", j=True))
        self.ttl = ttl

    def try_acquire(self, name):
        """Returns a Lease, or None if the lock is taken."""
        lease = Lease(name, bson.ObjectId(), time.monotonic() + 0.95 * self.ttl)
        now = "$$NOW"
        ours = {"_id": "$_id", "owner": lease.owner, "expires": {"$add": [now, round(self.ttl * 1000)]}}
        update = [{"$replaceWith": {"$cond": [{"$gt": ["$expires", now]}, "$$ROOT", ours]}}]
        try:
            record = self.collection.find_one_and_update(
                {"_id": name}, update, upsert=True, return_document=ReturnDocument.AFTER
            )
        except DuplicateKeyError:
            return None
        except PyMongoError:
            self._abandon(lease)
            raise
        if record["owner"] != lease.owner:
            return None
        if not lease.remaining():
            self._abandon(lease)
            raise TimeoutError("the grant came too late")
        return lease

    def acquire(self, name, cancelled):
        """Waits for the lock. Returns None once the event `cancelled` is set."""
        backoff = FIRST_BACKOFF
        while (lease := self.try_acquire(name)) is None:
            if cancelled.wait(random.uniform(0, backoff)):
                return None
            backoff = min(2 * backoff, MAX_BACKOFF)
        return lease

    def release(self, lease):
        """Reports whether the document was still ours."""
        lease.valid_until = 0.0
        return self.collection.delete_one({"_id": lease.name, "owner": lease.owner}).deleted_count == 1

    def _abandon(self, lease):
        with contextlib.suppress(PyMongoError):  # it expires anyway
            self.release(lease)
