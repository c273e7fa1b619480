// If a release overtakes the stat of an update, onCompromised is called after the release has succeeded.
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import lockfile from 'proper-lockfile'

// One call of the first update is held up until the release has succeeded. Returns what onCompromised got then.
async function run(call) {
  const file = join(fs.mkdtempSync(join(tmpdir(), 'released')), 'file')
  const disk = { ...fs }
  let got = 'nothing'
  let finish
  const release = await lockfile.lock(file, { realpath: false, stale: 5000, fs: disk, onCompromised: error => (got = error.code) })
  disk[call] = (...args) => (finish = () => fs[call](...args))
  while (!finish) await sleep(10)
  await release()
  finish()
  await sleep(1000)
  return got
}

const [control, seen] = [await run('utimes'), await run('stat')]
if (control === 'nothing' && seen === 'ECOMPROMISED') {
  console.log("control: when the release overtook an update's utimes, onCompromised was not called")
  console.log("reproduced: when the release overtook an update's stat, it succeeded, and then onCompromised was called")
} else console.log(`not reproduced: onCompromised got ${seen}; control: ${control}`)
