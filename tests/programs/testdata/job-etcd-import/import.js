// Imports a catalogue once. Every replica runs this at its start, and waits for the lock.
//
// The lock is a key with a lease, which a transaction creates only if it is missing. Before
// each chunk the job refreshes the lease, and goes on only if the answer came with a second to
// spare, counted on the monotonic clock from the moment of asking. The marker of a finished
// import is read under the lock, and written before the lease is revoked. After an error the
// process exits with 1, and the next one starts over; importing a chunk is idempotent.
'use strict';

const { hostname } = require('node:os');
const { setTimeout: sleep } = require('node:timers/promises');
const { Etcd3 } = require('etcd3');

const LOCK = 'catalogue/lock';
const IMPORTED = 'catalogue/imported';
const TTL_SECONDS = 3;
const CHUNKS = 4;

const soon = () => ({ deadline: Date.now() + 1500 });
const etcd = new Etcd3({ hosts: process.env.ETCD_ENDPOINTS.split(','), defaultCallOptions: soon });

async function refresh(lease) {
  const asked = performance.now();
  await lease.keepaliveOnce(soon());
  if (performance.now() - asked > (TTL_SECONDS - 1) * 1000) {
    throw new Error('the lease may be about to expire');
  }
}

async function tryLock(leaseId) {
  const { succeeded, responses } = await etcd
    .if(LOCK, 'Create', '==', 0)
    .then(etcd.put(LOCK).value(hostname()).lease(leaseId))
    .else(etcd.get(LOCK))
    .commit();
  // The library repeats a request whose reply was lost, so the key may be our own.
  return succeeded || responses[0].response_range.kvs[0].lease === leaseId;
}

async function withLock(action) {
  const lease = etcd.lease(TTL_SECONDS, { autoKeepAlive: false, ...soon() });
  try {
    const id = await lease.grant();
    while (!(await tryLock(id))) {
      await sleep(250);
      await refresh(lease);
    }
    return await action(lease);
  } finally {
    await lease.revoke(soon()).catch((err) => console.error(`the lease is left to expire: ${err.message}`));
  }
}

async function importCatalogue(lease) {
  if (await etcd.get(IMPORTED).exists()) {
    console.log('nothing to do');
    return;
  }
  for (let chunk = 1; chunk <= CHUNKS; chunk++) {
    await refresh(lease);
    console.log(`importing chunk ${chunk} of ${CHUNKS}`);
    await sleep(200);
  }
  await etcd.put(IMPORTED).value(new Date().toISOString());
}

withLock(importCatalogue).then(
  () => process.exit(0),
  (err) => {
    console.error(`failed: ${err.message}`);
    process.exit(1);
  },
);
