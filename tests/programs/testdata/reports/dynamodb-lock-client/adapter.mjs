import { run } from './lockproof.cjs'

import { promisify } from 'node:util'
import DynamoDB from 'aws-sdk/clients/dynamodb.js'
import locks from 'dynamodb-lock-client'

let client

run({
  name: 'dynamodb-lock-client 0.7.3',
  lease: 'renewed',
  lossCallback: true,

  async connect(env) {
    const service = new DynamoDB({
      endpoint: `http://${env.address}`,
      region: 'us-east-1',
      accessKeyId: env.user ?? 'test',
      secretAccessKey: env.password ?? 'test',
      httpOptions: { timeout: env.requestTimeout },
    })
    const table = `${env.namespace}-locks`
    try {
      await service.createTable({
        TableName: table,
        KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
        AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
        BillingMode: 'PAY_PER_REQUEST',
      }).promise()
    } catch (error) {
      if (error.code !== 'ResourceInUseException') throw error
    }
    client = new locks.FailOpen({
      dynamodb: new DynamoDB.DocumentClient({ service }),
      lockTable: table,
      partitionKey: 'id',
      owner: env.owner,
      leaseDurationMs: env.ttl,
      heartbeatPeriodMs: env.renewEvery,
      retryCount: 0,
    })
  },

  // One try waits for a whole lease if the lock is held.
  async tryAcquire(call) {
    try {
      const lock = await promisify(client.acquireLock).call(client, call.name)
      return lock.on('error', call.lost)
    } catch (error) {
      if (error.code === 'FailedToAcquireLock') return null
      throw error
    }
  },

  token: lock => lock.fencingToken,

  release: lock => promisify(lock.release).call(lock),
})
