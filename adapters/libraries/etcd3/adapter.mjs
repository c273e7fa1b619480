// The Election of the npm package etcd3: the leader is the candidate with the oldest key.

import { run } from './lockproof.cjs'

import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import etcd3 from 'etcd3'

let client
const elections = new Map() // one for each name, as in the documentation's example
const resigned = new WeakSet() // of campaigns

// A candidate cannot try once, so a try resigns when it sees another leader.
async function otherLeader(election, me, call, ended) {
  while (!ended.aborted) {
    await sleep(call.env.pollEvery)
    if (!ended.aborted && ![undefined, me].includes(await election.leader())) return
  }
}

async function campaign(call, once) {
  const me = randomUUID()
  if (!elections.has(call.key)) elections.set(call.key, client.election(call.key, Math.ceil(call.env.ttl / 1000)))
  const election = elections.get(call.key)
  const campaign = election.campaign(me)
  let leads = false
  let failed = false
  campaign.on('error', () => {
    if (!leads) failed = true
    else if (!resigned.has(campaign)) call.lost() // later errors are those of the resignation
  })
  const ended = new AbortController()
  const ends = [campaign.wait().then(() => (leads = true)), new Promise(resolve => call.signal.addEventListener('abort', resolve))]
  if (once) ends.push(otherLeader(election, me, call, ended.signal))
  try {
    await Promise.race(ends)
    return leads && campaign
  } finally {
    ended.abort()
    if (!leads && !failed) await campaign.resign()
  }
}

run({
  name: 'etcd3',
  lease: 'renewed',
  lossCallback: true,

  connect({ address }) {
    client = new etcd3.Etcd3({ hosts: address })
  },

  tryAcquire: call => campaign(call, true),
  acquire: call => campaign(call, false),
  release(campaign) {
    resigned.add(campaign)
    return campaign.resign()
  },
  disconnect: () => client.close(),
})
