import { Lost, run } from './lockproof.cjs'

import { DynamoDBClient } from '@aws-sdk/client-dynamodb'
import { E_LOCK_NOT_OWNED, LockFactory } from '@verrou/core'
import { dynamodbStore } from '@verrou/core/drivers/dynamodb'

let locks

run({
  name: 'Verrou 0.5.2',
  lease: 'fixed',

  connect(env) {
    const connection = new DynamoDBClient({
      endpoint: `http://${env.address}`,
      region: 'us-east-1',
      credentials: { accessKeyId: env.user ?? 'test', secretAccessKey: env.password ?? 'test' },
      requestHandler: { requestTimeout: env.requestTimeout, throwOnRequestTimeout: true },
    })
    // Verrou creates its own table.
    locks = new LockFactory(dynamodbStore({ connection, table: { name: `${env.namespace}-verrou` } }).factory())
  },

  async tryAcquire(call) {
    const lock = locks.createLock(call.name, call.env.ttl)
    return (await lock.acquireImmediately()) && lock
  },

  remaining: lock => lock.getRemainingTime(),

  async release(lock) {
    try {
      await lock.release()
    } catch (error) {
      throw error instanceof E_LOCK_NOT_OWNED ? new Lost() : error
    }
  },
})
