// A worker that runs up to three jobs at a time from a sorted set.
//
// A job's score is the time, by the server's clock, from which it may be taken. One script picks
// due jobs, no more than there are free slots, and postpones them by a lease that is far longer
// than a job. A job leaves the set only when it is done, so it comes back if anything goes wrong.
// A claim that is answered after the command's timeout is ignored. Polls and acknowledgments
// back off exponentially. On SIGTERM the running jobs get two seconds to finish.
'use strict';

const { setTimeout: sleep } = require('node:timers/promises');
const Redis = require('ioredis');

const KEY = 'thumbnails';
const CONCURRENCY = 3;
const LEASE_MS = 3000;

const redis = new Redis(process.env.REDIS_URL, {
  commandTimeout: 1000,
  connectTimeout: 1000,
  socketTimeout: 2000,
  enableOfflineQueue: false,
  autoResendUnfulfilledCommands: false,
  retryStrategy: (attempt) => backoff(attempt),
});
redis.on('error', (err) => console.error(`redis: ${err.message}`));
redis.defineCommand('claim', {
  numberOfKeys: 1,
  lua: `
    local time = redis.call('TIME')
    local now = time[1] * 1000 + math.floor(time[2] / 1000)
    local jobs = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', now, 'LIMIT', 0, ARGV[1])
    for _, job in ipairs(jobs) do
      redis.call('ZADD', KEYS[1], now + ARGV[2], job)
    end
    return jobs`,
});

const running = new Set();
let stopping = false;

function backoff(attempt) {
  const limit = Math.min(50 * 2 ** attempt, 800);
  return Math.round(limit / 2 + (Math.random() * limit) / 2);
}

async function render(job) {
  console.log(`[${job}] rendering`);
  await sleep(300);
  console.log(`[${job}] rendered`);
}

async function acknowledge(job) {
  for (let attempt = 0; ; attempt++) {
    try {
      return await redis.zrem(KEY, job);
    } catch (err) {
      if (attempt === 5) throw err;
      await sleep(backoff(attempt));
    }
  }
}

function launch(job) {
  const promise = render(job)
    .then(() => acknowledge(job))
    .catch((err) => console.error(`${job} may come back: ${err.message}`))
    .finally(() => running.delete(promise));
  running.add(promise);
}

async function main() {
  let misses = 0;
  while (!stopping) {
    if (running.size >= CONCURRENCY) {
      await Promise.race(running);
      continue;
    }
    const jobs = await redis.claim(KEY, CONCURRENCY - running.size, LEASE_MS).catch((err) => {
      console.error(`cannot claim: ${err.message}`);
      return [];
    });
    jobs.forEach(launch);
    if (jobs.length > 0) misses = 0;
    else await sleep(backoff(misses++));
  }
  await Promise.all(running);
  process.exit(0);
}

process.once('SIGTERM', () => {
  stopping = true;
  setTimeout(() => process.exit(1), 2000);
});

main();
