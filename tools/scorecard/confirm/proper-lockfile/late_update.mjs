// A's update arrives after B has taken over the lock. B is told that it is compromised, and A is not.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import lockfile from 'proper-lockfile'

const options = { realpath: false, stale: 5000 }
const retries = { forever: true, factor: 1, minTimeout: 200 }

// One call of A's first update is held up until B has the lock. Returns who was told.
async function run(call) {
  const file = join(fs.mkdtempSync(join(tmpdir(), 'update')), 'file')
  const told = []
  const disk = { ...fs }
  await lockfile.lock(file, { ...options, fs: disk, onCompromised: () => told.push('A') })
  const held = new Promise(resolve => (disk[call] = (...args) => resolve(args)))
  const b = fork(process.argv[1], [file])
  await once(b, 'message')
  b.on('message', () => told.push('B'))
  const args = await held
  disk[call] = fs[call]
  fs[call](...args)
  await sleep(3 * options.stale)
  b.kill()
  return told.join(' and ') || 'nobody'
}

if (process.send) {
  process.channel.ref()
  await lockfile.lock(process.argv[2], { ...options, retries, onCompromised: () => process.send('compromised') })
  process.send('acquired')
} else {
  const [control, seen] = await Promise.all([run('stat'), run('utimes')])
  if (control === 'A' && seen === 'B') {
    console.log("control: when A's stat arrived after B's takeover, A was told and B kept the lock")
    console.log("reproduced: when A's utimes arrived after B's takeover, B lost the lock, and A was not told within 15s")
  } else console.log(`not reproduced: ${seen} told; control: ${control} told`)
}
