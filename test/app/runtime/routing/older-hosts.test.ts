import { describe, expect, it } from 'vitest'
import { type App, entity, fn, type Patch } from '../../../../src/app/index.js'
import { type HostRow, keys } from '../../../../src/app/model/entity/rows.js'
import { encode } from '../../../../src/app/model/entity/values.js'
import type { HostRequest } from '../../../../src/app/runtime/base/messages.js'
import { adaptToOlderHost } from '../../../../src/app/runtime/routing/older-hosts.js'
import { errorOf, type Fixture, scenario } from '../entities/fixtures.js'

const address = { type: 'room', id: 'a' }
const poll = { op: 'poll', ...address, view: 'v', args: encode([]), after: 1, baseFeed: 'f', isFirst: false } as const

const startWith = (input: unknown): HostRequest => ({
  op: 'calls',
  ...address,
  calls: [{ id: 'c', issuedAt: 1, name: 'start', caller: null, args: encode([input]) }],
})

describe('a host of release 0.2.0', () => {
  it.each<[string, HostRequest, HostRequest]>([
    ['the poll of a view', { ...poll, lastFeed: 'f', acceptsSplices: true }, poll],
    ['a wait for a result', { op: 'result', ...address, offset: 0 }, { op: 'result', ...address }],
    ['a start', startWith('small'), startWith('small')],
  ])('gets %s with the fields that it knows', (_, request, known) => {
    expect(adaptToOlderHost(request)).toStrictEqual({ request: known })
  })

  it.each<[string, HostRequest, string]>([
    ['a stored input', startWith({ $largeValue: { key: [], bytes: 1 } }), 'UNAVAILABLE'],
    ['a live view', { op: 'live', ...address, watches: [] }, 'UNAVAILABLE'],
    ['output', { op: 'output', ...address, startedAt: null, after: [0, 0], isFirst: true }, 'UNAVAILABLE'],
    ['a rebuild', { op: 'rebuild', ...address, from: null, dryRun: false }, 'FAILED_PRECONDITION'],
    [
      'discarding messages',
      { op: 'discardMessages', ...address, receiverType: 'b', receiverId: null, revision: 1 },
      'FAILED_PRECONDITION',
    ],
  ])('is not asked for %s', (_, request, code) => {
    expect(adaptToOlderHost(request)).toMatchObject({
      reply: { code, message: expect.stringContaining('upgrade all hosts') },
    })
  })
})

/** Returns a caller that takes the host for one of release 0.2.0. Its requests are then those of a caller of that release. */
async function olderCaller({ cluster, hosts }: Fixture): Promise<App> {
  const key = keys.hosts('test', hosts[0]!.host!)
  const { hashesKeys: _, ...row } = (await cluster.db.get<HostRow>(key))!
  await cluster.db.put(key, row)
  return cluster.app({ name: 'test' })
}

const repeat = fn('repeat', { shards: 1 }, (_, length: number) => 'x'.repeat(length))

const Note = entity(
  'note',
  {
    shards: 1,
    initialState: () => ({ text: 'x'.repeat(1_000) }),
    events: { typed: (state) => void Object.assign(state, { text: `${state.text}y` }) },
  },
  { commands: { type: (ctx) => ctx.emit('typed') }, views: { text: (state) => state.text } },
)

describe('a caller of release 0.2.0', () => {
  it('gets a result that is stored apart, and not its reference', () =>
    scenario({ modules: [repeat] }, async (fixture) => {
      await fixture.app.invoke(repeat, 300_000, { id: 'a' })
      const app = await olderCaller(fixture)
      expect((await app.getRun(repeat, 'a').result()).length).toBe(300_000)
    }))

  it('is told to upgrade if the result is larger than any of that release', () =>
    scenario({ modules: [repeat] }, async (fixture) => {
      await fixture.app.invoke(repeat, 2_000_000, { id: 'a' })
      const app = await olderCaller(fixture)
      expect(await errorOf(app.getRun(repeat, 'a').result())).toMatch(/^TOO_LARGE: .*upgrade the caller/)
    }))

  it('gets whole values instead of splices, which it would apply as replacements', () =>
    scenario({ modules: [Note] }, async (fixture) => {
      const note = (await olderCaller(fixture)).entity(Note, 'a')
      const patches: Patch[] = []
      for await (const { patch } of note.watch({ view: ['text'], mode: 'patches' })) {
        patches.push(patch)
        if (patches.length === 3) break
        await note.type()
      }
      expect(patches.flat().map(({ op }) => op)).toEqual(['replace', 'replace', 'replace'])
    }))
})

it('sends an input of 200 KB in the call while a host of release 0.2.0 may own the run', () =>
  scenario({ modules: [fn('measure', { shards: 1 }, (_, text: string) => text.length)] }, async (fixture) => {
    const app = await olderCaller(fixture)
    const run = await app.start('measure', 'x'.repeat(200_000))
    expect((await run.graph()).input).toHaveLength(200_000)
  }))
