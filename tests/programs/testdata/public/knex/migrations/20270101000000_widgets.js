const { setTimeout: sleep } = require('node:timers/promises')

exports.up = async knex => {
  console.log('migration begins')
  await knex.raw('CREATE TABLE IF NOT EXISTS widgets (id integer PRIMARY KEY)')
  await sleep(500)
  console.log('migration ends')
}

exports.down = knex => knex.schema.dropTable('widgets')
