import { afterAll, beforeAll, expect, it } from 'vitest'
import { entity, exposeList, type RunningApp } from '../../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { upTo } from '../../runtime/entities/fixtures.js'
import { openApp } from '../fixtures.js'
import { LIST_TRANSPORTS, Visitor } from './visitor.js'

const Note = entity(
  'note',
  {
    shards: 1,
    initialState: () => ({ size: '', text: '' }),
    indexes: { bySize: { on: ['size'], include: ['text'] } },
    events: { written: (state, fields: { size: string; text: string }) => void Object.assign(state, fields) },
  },
  { createdBy: 'any', commands: { write: (ctx, size: string, text: string) => ctx.emit('written', { size, text }) } },
)

let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, {
    http: '127.0.0.1:0',
    modules: [Note],
    authenticate: ({ headers }) => headers.get('from'),
    clientLimits: { perCaller: { callsPerSecond: 5 } },
    expose: ['small', 'large'].map((name) =>
      exposeList(Note, 'bySize', { name, prefix: [name], limit: 10, authorize: 'everybody' }),
    ),
  })
  await app.entity(Note, 'small').write('small', 'x')
  await Promise.all(upTo(10).map((n) => app.entity(Note, String(n)).write('large', 'x'.repeat(12_000))))
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

it.each(Object.entries(LIST_TRANSPORTS))('%s pays for the size of its page', async (_, read) => {
  async function codesOf(name: string): Promise<Set<unknown>> {
    const visitor = new Visitor(app.url!, { headers: { from: crypto.randomUUID() } })
    const codes = new Set()
    for (let page = 0; page < 5; page++) codes.add((await read(visitor, { type: 'note', id: '', name })).code)
    return codes
  }
  expect(await codesOf('small')).toEqual(new Set(['OK']))
  expect(await codesOf('large')).toEqual(new Set(['OK', 'OVERLOADED']))
})
