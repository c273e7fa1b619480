// A's release removes the lock that B has taken over, so C acquires it while B holds it.
import { fork, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import lockfile from 'proper-lockfile'

const options = { realpath: false, stale: 5000 }
const retries = { forever: true, factor: 1, minTimeout: 200 }
const [, script, role, path] = process.argv

// A acquires and releases at once. Its slow step, if any, lasts until B has the lock.
async function run(slow) {
  const file = join(fs.mkdtempSync(join(tmpdir(), 'release')), 'file')
  let b
  let told = false
  const takeOver = async () => {
    await once((b = fork(script, ['B', file])), 'message')
    b.on('message', () => (told = true))
  }
  const disk = { ...fs }
  await (await lockfile.lock(file, { ...options, fs: disk }))() // only the first lock writes a time, to test its precision
  if (slow === 'rmdir') disk.rmdir = (...args) => takeOver().then(() => fs.rmdir(...args))
  if (slow === 'mkdir') disk.mkdir = (name, done) => fs.mkdir(name, error => takeOver().then(() => done(error)))
  const release = await lockfile.lock(file, { ...options, fs: disk })
  await release()
  if (!slow) await takeOver()
  const c = ['acquired', 'failed', 'refused'][spawnSync(process.execPath, [script, 'C', file]).status]
  await sleep(50)
  const before = told
  await sleep(options.stale)
  b.kill()
  return `C ${c}, B ${before ? 'told early' : told ? 'told later' : 'kept it'}`
}

if (role === 'B') {
  process.channel.ref()
  await lockfile.lock(path, { ...options, retries, onCompromised: () => process.send('compromised') })
  process.send('acquired')
} else if (role === 'C') {
  await lockfile.lock(path, options).catch(error => (process.exitCode = error.code === 'ELOCKED' ? 2 : 1))
} else {
  const [control, ...seen] = [await run(), await run('rmdir'), await run('mkdir')]
  if (control === 'C refused, B kept it' && seen.every(s => s === 'C acquired, B told later')) {
    console.log('control: when A released in time, B kept the lock and C was refused')
    console.log("reproduced: with a late rmdir, and with a late reply to mkdir, A's release let C acquire the lock that B held; B was told afterwards")
  } else console.log(`not reproduced: ${seen.join('; ')}; control: ${control}`)
}
