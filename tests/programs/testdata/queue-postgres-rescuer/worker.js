// A queue worker whose replicas elect one of themselves to do the maintenance.
//
// A claim moves one job from 'available' to 'running' in one statement. A job takes far less
// than 2 s, so one that has been running for longer has lost its worker or its acknowledgment,
// which is sent only once. The maintainer makes such jobs available again, and prunes old ones.
// Its office is a row that expires, so another replica succeeds a dead maintainer. The election
// only saves effort: each maintenance statement is atomic, and harmless if two replicas send it.
// All times are the server's. On SIGTERM the worker finishes its job, and resigns.
'use strict';

const { randomUUID } = require('node:crypto');
const { setTimeout: sleep } = require('node:timers/promises');
const { Pool } = require('pg');

const CLAIM = `
  UPDATE jobs SET state = 'running', changed_at = now()
  WHERE id = (
    SELECT id FROM jobs WHERE state = 'available' ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED
  )
  RETURNING id`;
const COMPLETE = `UPDATE jobs SET state = 'completed', changed_at = now() WHERE id = $1`;
const ELECT = `
  INSERT INTO leaders (office, holder, expires_at)
  VALUES ('maintenance', $1, now() + interval '2 seconds')
  ON CONFLICT (office) DO UPDATE SET holder = excluded.holder, expires_at = excluded.expires_at
  WHERE leaders.holder = excluded.holder OR leaders.expires_at < now()`;
const RESCUE = `
  UPDATE jobs SET state = 'available', changed_at = now()
  WHERE state = 'running' AND changed_at < now() - interval '2 seconds'`;
const PRUNE = `DELETE FROM jobs WHERE state = 'completed' AND changed_at < now() - interval '1 hour'`;

const me = randomUUID();
const pool = new Pool({
  connectionString: process.env.DATABASE_URL,
  max: 2,
  connectionTimeoutMillis: 1000,
  query_timeout: 1000,
});
const warn = (err) => console.error(`warning: ${err.message}`);
pool.on('error', warn);

let stopping = false;
process.on('SIGTERM', () => {
  stopping = true;
});

async function perform(job) {
  console.log(JSON.stringify({ event: 'started', job: job.id }));
  await sleep(300);
  console.log(JSON.stringify({ event: 'completed', job: job.id }));
}

async function drainQueue() {
  while (!stopping) {
    const [job] = (await pool.query(CLAIM)).rows;
    if (!job) return;
    await perform(job);
    await pool.query(COMPLETE, [job.id]);
  }
}

async function maintain() {
  const elected = await pool.query(ELECT, [me]);
  if (elected.rowCount === 0) return;
  const rescued = await pool.query(RESCUE);
  if (rescued.rowCount > 0) console.log(JSON.stringify({ event: 'rescued', count: rescued.rowCount }));
  await pool.query(PRUNE);
}

async function repeat(action, pauseMs) {
  while (!stopping) {
    await action().catch(warn);
    await sleep(pauseMs);
  }
}

async function main() {
  await Promise.all([repeat(drainQueue, 250), repeat(maintain, 500)]);
  await pool.query('DELETE FROM leaders WHERE holder = $1', [me]).catch(warn);
  process.exit(0);
}

main();
