// The reply to the only candidate's transaction is lost, and another key is written before it is repeated.
// The candidate then waits for the deletion of its own key, and so does everyone after it.
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import net from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import etcd3 from 'etcd3'

const server = process.env.SERVER ?? 'localhost:2379'
const [host, port] = server.split(':')
const direct = new etcd3.Etcd3({ hosts: server })

// Returns the address of a proxy. If armed, it loses the reply to the first request that contains name.
async function proxy(name, armed) {
  const listener = net.createServer(client => {
    const upstream = net.connect(port, host).on('error', () => {})
    upstream.pipe(client).on('error', () => {})
    client.on('data', async data => {
      upstream.write(data)
      if (!armed || !data.includes(name)) return
      armed = false
      upstream.unpipe(client)
      while (!(await direct.election(name).leader())) await sleep(20)
      await direct.put('unrelated').value('1')
      client.destroy()
    })
  })
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${listener.address().port}`
}

const outcome = campaign => Promise.race([campaign.wait().then(() => 'elected', error => error.message), sleep(12000, 'waiting')])

async function run(loseReply) {
  const name = randomUUID()
  const a = outcome(new etcd3.Etcd3({ hosts: await proxy(name, loseReply) }).election(name, 3).campaign('a'))
  while (!(await direct.election(name).leader())) await sleep(20)
  const b = outcome(direct.election(name, 3).campaign('b'))
  return `A ${await a}, B ${await b}`
}

const [control, seen] = await Promise.all([run(false), run(true)])
if (control === 'A elected, B waiting' && seen === 'A waiting, B waiting') {
  console.log('control: when the reply arrived, A was elected')
  console.log('reproduced: after a lost reply, neither A nor B was elected or got an error in 4 TTLs')
} else console.log(`not reproduced: ${seen}; control: ${control}`)
process.exit()
