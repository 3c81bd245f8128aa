// Hosts the program of one place, and exits with its parent. Arguments: endpoints, the row's index, and the release.
import { setTimeout as sleep } from 'node:timers/promises'
import { createApp } from '../../../../src/app/index.js'
import { connect } from '../../../../src/client/index.js'
import { createCode, type Release } from '../misbehaviours.js'
import { TABLE } from '../table.js'

const [endpoints, row, release] = process.argv.slice(2) as [string, string, Release]
const { define, isAsync, isolatedModule } = TABLE[Number(row)]!
const { modules, http } = define!(createCode({ isAsync, release, sleep, log: console.error }))

process.on('disconnect', () => process.exit())
const app = await createApp(await connect({ endpoints, timeout: '1m' }), {
  name: `row-${row}`,
  modules,
  isolatedModule,
  ...(http && { ...http, http: '127.0.0.1:0' }),
  taskLivenessTimeout: '3s',
})
process.send!({ url: app.url })
