"""A leader on MongoDB, with asyncio. It compares no wall clocks, not even the server's.

The lease is a document with a version, which each write compares and increases, with a journaled majority.
A standby takes over after it has seen one version for a whole lease. The leader works for less than that, counted
from before its last successful write. If a reply is lost, the next read shows who holds the lease.
The lease is given up only after the work has stopped.
"""

import asyncio
import logging
import os
import signal
import uuid
from time import monotonic

from pymongo import AsyncMongoClient
from pymongo.errors import PyMongoError

NAME = "digest-mailer"
LEASE = 3.0
MARGIN = 0.5


class Election:
    def __init__(self, leases):
        self.leases = leases
        self.me = uuid.uuid4().hex
        self.version, self.seen_at = None, 0.0
        self.valid_until = 0.0

    async def step(self):
        lease = await self.leases.find_one({"_id": NAME})
        if lease is None:
            await self.leases.insert_one({"_id": NAME, "holder": None, "version": 0})
            return
        if lease["version"] != self.version:
            self.version, self.seen_at = lease["version"], monotonic()
        if lease["holder"] not in (None, self.me) and monotonic() - self.seen_at < LEASE:
            return
        sent = monotonic()
        if await self.assign({"version": self.version}, self.me):
            self.valid_until = sent + LEASE - MARGIN

    async def assign(self, condition, holder):
        change = {"$set": {"holder": holder}, "$inc": {"version": 1}}
        result = await self.leases.update_one({"_id": NAME, **condition}, change)
        return result.matched_count == 1

    async def campaign(self, stopping):
        while not stopping.is_set():
            try:
                await self.step()
            except PyMongoError as error:
                logging.warning("election: %s", error)
            await asyncio.sleep(0.4)

    async def resign(self):
        try:
            await self.assign({"holder": self.me}, None)
        except PyMongoError as error:
            logging.warning("the lease is left to expire: %s", error)


async def send_digests(election, stopping):
    while not stopping.is_set():
        if monotonic() < election.valid_until:
            print("send digest", flush=True)
        await asyncio.sleep(0.2)


async def main():
    stopping = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    async with AsyncMongoClient(os.environ["MONGODB_URI"], timeoutMS=1000, w="majority", journal=True) as client:
        election = Election(client.mailer.leases)
        await asyncio.gather(election.campaign(stopping), send_digests(election, stopping))
        await election.resign()


if __name__ == "__main__":
    asyncio.run(main())
