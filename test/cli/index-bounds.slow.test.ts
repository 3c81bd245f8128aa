// No compiler checks the bounds on a command line, so one whose type no row has is refused.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { z } from 'zod'
import { type App, collection, createApp, entity } from '../../src/app/index.js'
import { connect } from '../../src/client/index.js'
import { toLeveledLogger } from '../../src/common/base/logger.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { ServerFixture } from '../server/support.js'
import { CliHarness } from './harness.js'

const Values = collection('values', { schema: z.object({ value: z.any() }), key: ['value'] })
const Item = entity(
  'item',
  {
    shards: 1,
    initialState: () => ({ group: '', value: null as string | null }),
    events: { set: (state, fields: object) => void Object.assign(state, fields) },
    indexes: { byValue: { on: ['group', 'value'] } },
    collections: [Values],
  },
  {
    createdBy: 'any',
    commands: {
      set: (ctx, group: string, value: unknown) => ctx.emit('set', { group, value }),
      put: (ctx, value: unknown) => ctx.rows(Values).put({ value }),
    },
  },
)

const GROUPS = {
  dates: [new Date('2027-01-05'), new Date('2027-01-07')],
  names: ['ann', 'bob'],
  mixed: [new Date('2027-01-05'), 'never'],
}

const fixture = new ServerFixture()
let app: App
let cli: CliHarness
beforeAll(async () => {
  const nodes = await fixture.cluster(1)
  const logger = toLeveledLogger(silentLogger)
  app = await createApp(await fixture.connect(nodes), {
    name: 'shop',
    modules: [Item],
    timeout: '1m',
    watchdogTimeout: 0,
    logger,
  })
  cli = new CliHarness((options) => connect({ ...options, endpoints: [nodes[0]!.client] }))
  await app.index('item', 'byValue').ready()
  for (const [group, values] of Object.entries(GROUPS)) {
    for (const [at, value] of values.entries()) {
      await app.entity(Item, `${group}.${at}`).set(group, value)
      await app.entity(Item, group).put(value)
    }
  }
})
afterAll(async () => {
  await app.close()
  await fixture.clear()
})

describe.each(['item/byValue', 'item/values'])('a bound on %s', (index) => {
  const read = (command: string, group: string, option: string, value: unknown) =>
    cli.run(['index', command, index, '--prefix', JSON.stringify([group]), option, JSON.stringify([group, value])])

  it.each([
    ['dates', 'yesterday'],
    ['dates', true],
    ['names', 5],
    ['names', { $date: '2027-01-06T00:00:00Z' }],
  ])('is refused if the rows are %s, and it is %j', async (group, value) => {
    for (const command of ['scan', 'count']) {
      for (const option of ['--start', '--end']) {
        const { exit, err } = await read(command, group, option, value)
        expect(err).toContain(`the field value in ${option}`)
        expect(exit).not.toBe(0)
      }
    }
  })

  it.each([
    ['dates', { $date: '2027-01-06T00:00:00Z' }, 1],
    ['dates', Date.parse('2027-01-06'), 1],
    ['names', 'b', 1],
    ['mixed', 'never', 2],
    ['mixed', { $date: '2027-01-06T00:00:00Z' }, 0],
    ['absent', 'yesterday', 0],
  ])('is accepted if the rows are %s, and it is %j', async (group, value, count) => {
    expect(await read('count', group, '--start', value)).toMatchObject({ exit: 0, out: `${count}\n` })
  })
})
