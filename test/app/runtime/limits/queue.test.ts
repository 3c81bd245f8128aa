/** What is particular to a workflow's option `queue`. ordered.slow.test.ts has what it shares with an ordered limit. */
import { describe, expect, it } from 'vitest'
import { entity, fn, type Occurrence, queuedId, schedule, workflow } from '../../../../src/app/index.js'
import { isScopedId } from '../../../../src/app/model/entity/lifecycle/incarnation.js'
import { shardNumber } from '../../../../src/app/model/entity/rows.js'
import { testEntity } from '../../../../src/testing/index.js'
import { inOrder, OrderedApp, range } from './ordered-fixtures.js'

const work = async (_ctx: unknown, _key: string) => {}
const queue = (key: string) => key
const deliver = workflow('deliver', { queue }, work)

it('runs a burst of starts by an entity in order', () => {
  const t = new OrderedApp({}, { kind: 'the option queue' })
  return t.run(async () => {
    await t.burst(range(0, 40))
    await t.expectOrder(range(0, 40))
    expect(t.warnings).toEqual([])
  })
})

describe('queuedId', () => {
  it.each([1, 2, 4, 8, 16, 32, 64])('puts the runs of a key into one of %i shards', (shards) => {
    const ids = range(0, 50).map((n) => queuedId(deliver, 'ann', `message-${n}`))
    expect(new Set(ids.map((id) => shardNumber(id, shards))).size).toBe(1)
  })

  it('gives the same id only to the same name', () => {
    const names = range(0, 30).flatMap((a) => [`${a}`, ...range(0, 30).map((b) => `${a}-${b}`)])
    const ids = names.map((name) => queuedId(deliver, 'ann', name))
    expect(new Set(ids).size).toBe(names.length)
    expect(queuedId(deliver, 'ann', names[0]!)).toBe(ids[0])
  })

  it('gives each key its own id for a name', () => {
    const ids = range(0, 200).map((n) => queuedId(deliver, `user-${n}`, 'welcome'))
    expect(new Set(ids).size).toBe(200)
  })

  it('keeps the form of a scoped id, which HTTP clients cannot take', () => {
    expect(isScopedId(queuedId(deliver, 'ann', 'ann/mailbox:message-1~3.1'))).toBe(true)
  })
})

describe('what a queue cannot do is refused', () => {
  const Sender = entity(
    'sender',
    { initialState: () => ({}), events: {} },
    { commands: { add: (ctx) => void ctx.send(deliver, ctx.scopedId('message')).start('ann') } },
  )
  const daily = workflow('daily', { queue: ({ scheduledAt }: Occurrence) => `${scheduledAt}` }, async () => {})
  const chosen = (choose: () => unknown) => () =>
    queuedId(workflow('a', { queue: choose as typeof queue }, work), '', 'x')

  it.each<[string, () => unknown, string]>([
    ['a fixed key', () => workflow('a', { queue: 'all' as never }, work), 'as in queue: (input) => input.user'],
    ['12 shards', () => workflow('a', { queue, shards: 12 }, work), 'a power of two up to 64'],
    ['128 shards', () => workflow('a', { queue, shards: 128 }, work), 'a power of two up to 64'],
    ['an ordered limit too', () => workflow('a', { queue, limit: inOrder }, work), 'keep one of them'],
    ['a fn', () => fn('a', { queue } as never, work), 'use a workflow, as in'],
    ['an empty key', chosen(() => ''), 'the key that the option queue of a returns'],
    ['a missing key', chosen(() => undefined), 'the key that the option queue of a returns'],
    ['a number as the key', chosen(() => 7), 'the key that the option queue of a returns'],
    ['an asynchronous key', chosen(async () => 'ann'), 'the queue function returned a promise'],
    ['an id for another workflow', () => queuedId(workflow('a', work), 'ann', 'x'), 'one with the option queue'],
    ['a name without room for its suffix', () => queuedId(deliver, 'ann', 'x'.repeat(255)), 'the name with its suffix'],
    ["an entity's own id", () => testEntity(Sender).call.add(), 'which queuedId(workflow, input, name) makes of it'],
    ['a schedule with several queues', () => schedule('s', { cron: '0 0 * * *' }, daily), 'ignore scheduledAt'],
  ])('%s', (_, define, advice) => {
    expect(define).toThrow(advice)
  })
})
