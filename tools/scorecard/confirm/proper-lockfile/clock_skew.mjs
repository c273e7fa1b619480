// A process whose clock is ahead by more than the option stale takes a lock that has just been acquired.
import { spawnSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import lockfile from 'proper-lockfile'

// B is another process, whose clock is ahead. Its exit status is 0 if it gets the lock.
async function contend(file, ahead) {
  const now = Date.now
  Date.now = () => now() + Number(ahead)
  await lockfile.lock(file, { realpath: false }).catch(error => (process.exitCode = error.code === 'ELOCKED' ? 2 : 1))
}

async function run(ahead) {
  const file = join(mkdtempSync(join(tmpdir(), 'skew')), 'file')
  const release = await lockfile.lock(file, { realpath: false })
  const { status } = spawnSync(process.execPath, [process.argv[1], file, `${ahead}`])
  await release()
  return ['acquired', 'failed', 'refused'][status]
}

if (process.argv[2]) {
  await contend(...process.argv.slice(2))
} else {
  const [control, seen] = [await run(0), await run(15000)]
  if (control === 'refused' && seen === 'acquired') {
    console.log('control: with the same clock, B was refused')
    console.log('reproduced: with its clock 15s ahead, B acquired the lock that A had just acquired')
  } else console.log(`not reproduced: B ${seen}; control: B ${control}`)
}
