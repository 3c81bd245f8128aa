// `npm run bench -- million-rows` times the same operations on a million rows.
import { beforeAll, expect, it } from 'vitest'
import { z } from 'zod'
import { collection, entity } from '../../../../src/app/index.js'
import { decodeKey } from '../../../../src/client/data/keys.js'
import { HoldfastClient } from '../../../../src/client/holdfast.js'
import type { Holdfast } from '../../../../src/client/types.js'
import type { Key } from '../../../../src/common/base/ids.js'
import { scenario, upTo } from '../entities/fixtures.js'

const COMMITS = 200
const ROWS_PER_COMMIT = 10

const Items = collection('items', { schema: z.object({ key: z.int() }), key: ['key'] })
const Box = entity(
  'box',
  { shards: 1, initialState: () => ({}), events: {}, collections: [Items] },
  {
    commands: {
      fill(ctx, from: number) {
        for (const at of upTo(ROWS_PER_COMMIT)) ctx.rows(Items).put({ key: from + at })
      },
      has: (ctx, key: number) => ctx.rows(Items).get([key]) !== undefined,
      remove: (ctx) => ctx.delete(),
    },
    reads: { has: (_, key) => [Items.at([key])] },
  },
)

/** The numbers of an entity's keys that a host has read and written. */
interface Traffic {
  readonly read: number
  readonly written: number
}
type Costs = Record<'load' | 'call' | 'deletion', Traffic>

function recordKeys(db: Holdfast): Record<keyof Traffic, Key[]> {
  const keys = { read: [] as Key[], written: [] as Key[] }
  const core = HoldfastClient.coreOf(db)!
  const [get, scanPage, write] = [core.get.bind(core), core.scanPage.bind(core), core.write.bind(core)]
  core.get = (wanted, call) => {
    keys.read.push(...wanted)
    return get(wanted, call)
  }
  core.scanPage = async (...args) => {
    const page = await scanPage(...args)
    keys.read.push(...page.rows.map(({ key }) => key))
    return page
  }
  core.write = (batch, call) => {
    keys.written.push(...batch.writes.map(({ key }) => key))
    return write(batch, call)
  }
  return keys
}

const costs = new Map<string, Costs>()

beforeAll(() =>
  scenario({ modules: [Box] }, async ({ app, cluster, hosts: [host] }) => {
    const [small, large] = [app.entity(Box, 'small'), app.entity(Box, 'large')]
    // Both get logs of the same length, but the small one overwrites its rows.
    await Promise.all(upTo(COMMITS).flatMap((at) => [small.fill(0), large.fill((at - 1) * ROWS_PER_COMMIT)]))
    expect(await app.index(Box, Items).count({ prefix: ['small'] })).toBe(ROWS_PER_COMMIT)
    expect(await app.index(Box, Items).count({ prefix: ['large'] })).toBe(COMMITS * ROWS_PER_COMMIT)
    await host!.restart()
    await app.entity(Box, 'first').has(1)
    const keys = recordKeys(host!.db)

    for (const id of ['small', 'large']) {
      const countOf = (all: Key[]) => all.splice(0).filter((key) => JSON.stringify(decodeKey(key)).includes(id)).length
      const measure = async (call: Promise<unknown>, reply: unknown): Promise<Traffic> => {
        expect(await call).toBe(reply)
        await cluster.clock.sleep('1s')
        return { read: countOf(keys.read), written: countOf(keys.written) }
      }
      const box = app.entity(Box, id)
      const load = await measure(box.has(1), true)
      const call = await measure(box.has(2), true)
      costs.set(id, { load, call, deletion: await measure(box.remove(), undefined) })
    }
  }),
)

it('loading, calling and deleting an entity touch as many keys with 2,000 rows as with ten', () => {
  expect(costs.get('large')).toEqual(costs.get('small'))
})

it('a call reads only the row that it has listed', () => {
  expect(costs.get('large')!.call.read).toBe(1)
})

it('a load does not replay the commits that have written the rows', () => {
  const { load, call } = costs.get('large')!
  expect(load.read).toBeGreaterThan(call.read)
  expect(load.read).toBeLessThan(COMMITS / 2)
})
