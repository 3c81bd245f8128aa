// What handlers can do with rows, and what they are told otherwise. runtime/collections has the hosts.
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { type Collection, collection, type EntityContext, entity, exposeList } from '../../../../src/app/index.js'
import {
  COLLECTIONS_MAX,
  HANDLER_ROWS_MAX,
  LISTED_BYTES_MAX,
  ROW_BYTES_MAX,
  ROW_KEY_BYTES_MAX,
  WRITTEN_BYTES_MAX,
} from '../../../../src/app/model/entity/collections/limits.js'
import { testEntity } from '../../../../src/testing/index.js'
import { Lines, Paid, Wallet } from '../../runtime/collections/wallets.js'

const schema = z.object({ id: z.unknown(), text: z.string().optional() })
const Items = collection('items', { schema, key: ['id'] })
const Defaulted = collection('defaulted', { schema: schema.extend({ n: z.int().default(1) }), key: ['id'] })
const WithSeq = collection('withSeq', { schema: z.object({ seq: z.int() }), key: ['seq'] })
const Stranger = collection('stranger', { schema, key: ['id'] })
const model = { initialState: () => ({}), events: {}, collections: [Items, Lines, Defaulted, WithSeq] }

type Context = EntityContext<object, object>

function probeOf(run: (ctx: Context, ...args: never[]) => unknown, reads?: (ctx: never, ...args: never[]) => unknown) {
  const probe = testEntity(entity('probe', model, { commands: { run }, reads: (reads ? { run: reads } : {}) as never }))
  // On a whole second, a key that is the time could be a rounded one.
  probe.advance(1)
  return { run: probe.call.run as (...args: unknown[]) => unknown, rows: (of: Collection) => probe.rows(of) }
}

const idsUpTo = (count: number) => Array.from({ length: count }, (_, id) => id)
const putAll = (ctx: Context, ids: number[], text = '') => {
  for (const id of ids) ctx.rows(Items).put({ id, text })
}
const LARGE = 'x'.repeat(ROW_BYTES_MAX - 100)

describe('rows', () => {
  it('commit with their handler or not at all, and numbers have no gaps', () => {
    const wallet = testEntity(Wallet)
    const [a, b, bad] = [1, 2, -1].map((cents) => ({ id: `p${cents}`, cents }))
    expect(wallet.call.pay([a!, a!])).toEqual([1])
    expect(() => wallet.call.pay([b!, bad!])).toThrow('NEGATIVE')
    expect(wallet.call.pay([a!, b!])).toEqual([2])
    expect(wallet.rows(Lines).map(({ seq, cents }) => [seq, cents])).toEqual([
      [1, 1],
      [2, 2],
    ])
  })

  it('go with their entity, and a new one numbers from 1', () => {
    const wallet = testEntity(Wallet)
    wallet.call.pay([{ id: 'a', cents: 1 }])
    wallet.call.close()
    expect(wallet.rows(Lines)).toEqual([])
    expect(wallet.call.pay([{ id: 'a', cents: 1 }])).toEqual([1])
  })

  it('are gone exactly at their deadline, even if that lies between two sweeps', () => {
    const wallet = testEntity(Wallet)
    wallet.call.pay([{ id: 'a', cents: 1 }])
    wallet.advance(10)
    wallet.call.pay([{ id: 'b', cents: 1 }])
    wallet.advance(59_999)
    expect(wallet.rows(Paid).map(({ id }) => id)).toEqual(['b'])
    expect(wallet.call.pay([{ id: 'b', cents: 1 }])).toEqual([])
    wallet.advance(1)
    expect(wallet.rows(Paid)).toEqual([])
    expect(wallet.call.pay([{ id: 'b', cents: 1 }])).toEqual([3])
  })

  it('start their ttl again with each put', () => {
    const wallet = testEntity(Wallet)
    wallet.call.touch('a')
    const first = wallet.rows(Paid)[0]!.$expiresAt!
    wallet.advance('40s')
    wallet.call.touch('a')
    wallet.advance('40s')
    expect(wallet.rows(Paid)).toEqual([{ id: 'a', $expiresAt: first + 40_000 }])
  })

  it('keep the fields that their schema does not know', () => {
    const probe = probeOf((ctx) => ctx.rows(Items).put({ id: 1, later: true } as never))
    probe.run()
    expect(probe.rows(Items)).toEqual([{ id: 1, later: true }])
  })

  it('may have a key with a time that the caller has sent', () => {
    const probe = probeOf((ctx, id?: string) => (id === undefined ? ctx.nowMs : ctx.rows(Items).put({ id })))
    probe.run(`event-${probe.run()}`)
    expect(probe.rows(Items)).toHaveLength(1)
  })

  it.each<[string, (ms: number) => unknown]>([
    ['a number', (ms) => ms],
    ['a date', (ms) => new Date(ms)],
    ['ISO text', (ms) => new Date(ms).toISOString()],
  ])('may have the present hour as their key, as %s, even in its first millisecond', (_, keyOf) => {
    const count = (ctx: Context) => ctx.rows(Items).put({ id: keyOf(ctx.nowMs - (ctx.nowMs % 3_600_000)) })
    const meter = testEntity(entity('meter', model, { commands: { count } }), 'a', { startAt: Date.UTC(2027, 1) })
    meter.call.count()
    expect(meter.rows(Items)).toHaveLength(1)
  })
})

it('reads cannot change the arguments of its handler', () => {
  const probe = probeOf(
    (_, batch: unknown) => batch,
    (_, batch: { tags: string[] }[]) => {
      batch.pop()!.tags.pop()
      return []
    },
  )
  expect(probe.run([{ tags: ['a'] }])).toEqual([{ tags: ['a'] }])
})

it.each<[string, (ctx: Context) => unknown, RegExp, ((ctx: Context) => unknown)?]>([
  ['a get without reads', (ctx) => ctx.rows(Items).get([1]), /write reads: \{ run: .*Items\.at/],
  ['a get that is not listed', (ctx) => ctx.rows(Items).get([1]), /reads\.run does not list/, () => [Items.at([2])]],
  [
    'a failed get that is caught',
    (ctx) => expect(() => ctx.rows(Items).get([1])).toThrow(),
    /without having listed it/,
  ],
  ['reads that gets a row', () => {}, /use a second command/, (ctx) => ctx.rows(Items)],
  ['reads that is not flat', () => {}, /must return a flat array/, () => [[Items.at([1])]]],
  ['a scan', (ctx) => (ctx.rows(Items) as unknown as { scan(): void }).scan(), /use app\.index/],
  ['a collection that is not declared', (ctx) => ctx.rows(Stranger), /list it in collections/],
  [
    'a row that does not fit',
    (ctx) => ctx.rows(Items).put({ id: 1, text: 1 as never }),
    /a row of items is invalid: text/,
  ],
  ['a default', (ctx) => ctx.rows(Defaulted).put({ id: 1 } as never), /compute the value in the handler/],
  ['seq in the schema', (ctx) => ctx.rows(WithSeq).append({} as never), /leave seq out of the schema/],
  ['append without seq', (ctx) => ctx.rows(Items).append({ id: 1 } as never), /so use put/],
  ['a put of a new number', (ctx) => ctx.rows(Lines).put({ seq: 1, cents: 1 }), /add rows with append/],
  ['a key that is the time', (ctx) => ctx.rows(Items).put({ id: ctx.nowMs }), /end the key with 'seq'/],
  ['a key that is a date', (ctx) => ctx.rows(Items).put({ id: new Date(ctx.nowMs) }), /end the key with 'seq'/],
  ['a key with the time', (ctx) => ctx.rows(Items).put({ id: `at ${ctx.nowMs}` }), /end the key with 'seq'/],
  ['a key with the ISO time', (ctx) => ctx.rows(Items).put({ id: new Date(ctx.nowMs).toISOString() }), /with 'seq'/],
  ['a large row', (ctx) => putAll(ctx, [1], 'x'.repeat(ROW_BYTES_MAX)), /a row would take .*divide it/],
  ['a large key', (ctx) => ctx.rows(Items).delete(['x'.repeat(ROW_KEY_BYTES_MAX)]), /use a hash/],
  ['too many writes', (ctx) => putAll(ctx, idsUpTo(HANDLER_ROWS_MAX + 1)), /more than 2000 rows; continue in a timer/],
  ['too large writes', (ctx) => putAll(ctx, idsUpTo(WRITTEN_BYTES_MAX / ROW_BYTES_MAX + 1), LARGE), /bytes of rows/],
  ['too many reads', () => {}, /lists more than 2000/, () => idsUpTo(HANDLER_ROWS_MAX + 1).map((id) => Items.at([id]))],
])('%s fails the handler, and says what to write', (_, run, says, reads) => {
  const probe = probeOf(run, reads)
  expect(() => probe.run()).toThrow(says)
  expect(probe.rows(Items)).toEqual([])
})

it('a handler whose listed rows are too large fails', () => {
  const probe = probeOf(
    (ctx, { put = [] }: { put?: number[] }) => putAll(ctx, put, LARGE),
    (_, { list = [] }: { list?: number[] }) => list.map((id) => Items.at([id])),
  )
  const ids = idsUpTo(LISTED_BYTES_MAX / ROW_BYTES_MAX + 1)
  for (const id of ids) probe.run({ put: [id] })
  probe.run({ list: ids.slice(1) })
  expect(() => probe.run({ list: ids })).toThrow(`lists more than ${LISTED_BYTES_MAX} bytes`)
})

it('a handler that is neither a command nor a timer can write rows, but not get them', () => {
  const presence = {
    onConnect: (ctx: Context, caller: string) =>
      void (caller === 'ann' ? ctx.rows(Items).put({ id: caller }) : ctx.rows(Items).get([caller])),
  }
  const room = testEntity(entity('room', model, { commands: { open() {} }, presence }))
  room.call.open()
  room.connect('ann')
  expect(room.rows(Items)).toEqual([{ id: 'ann' }])
  expect(() => room.connect('bob')).toThrow(/set a timer without a delay/)
})

const define = (changes: object, behavior: object = {}) =>
  entity('a', { ...model, ...changes }, { createdBy: 'any', commands: {}, ...behavior })
const list = (options: object) => exposeList(Wallet, Lines, { name: 'a', authorize: 'everybody', ...options } as never)
const tooMany = idsUpTo(COLLECTIONS_MAX + 1).map((n) => collection(`c${n}`, { schema, key: ['id'] }))

it.each<[string, () => unknown, RegExp]>([
  ['a name twice', () => define({ collections: [Items, Items] }), /no other collection or index/],
  [
    "an index's name",
    () => define({ initialState: () => ({ n: 0 }), indexes: { items: { on: ['n'] } } }),
    /no other collection or index/,
  ],
  ['too many collections', () => define({ collections: tooMany }), /at most 16/],
  ['a name for a collection', () => define({ collections: ['items'] }), /a result of collection\(\)/],
  ['reads for a view', () => define({}, { views: { all: () => 1 }, reads: { all: () => [] } }), /expose a list/],
  ['indexes on rows', () => collection('a', { schema, key: ['id'], indexes: {} } as never), /a second collection/],
  ['seq before the end', () => collection('a', { schema, key: ['seq', 'id'] } as never), /seq only at the end/],
  ['a list without include', () => list({ prefix: ['a'] }), /fields that clients may see besides seq/],
  ['a list that includes everything', () => list({ prefix: ['a'], include: ['$all'] }), /fields that clients may see/],
  ['a list across entities', () => list({ prefix: [], include: [] }), /begin with the entity's id/],
])('a definition with %s is refused', (_, act, says) => {
  expect(act).toThrow(says)
})
