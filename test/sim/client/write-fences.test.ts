import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type CallOptions, type Holdfast, outsideTransaction, type Transaction } from '../../../src/client/index.js'
import { table } from '../../../src/client/tables/index.js'
import { contains } from '../../../src/common/base/span.js'
import { requestKeys } from '../../../src/common/protocol/operations.js'
import type { RangeRequest, ReplySink, Request } from '../../../src/common/protocol/requests.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { expensive } from '../../support/cases.js'
import { failure } from './three-ranges.js'

/** `key` and `partner` lie in different ranges. */
interface Case {
  readonly db: Holdfast
  readonly key: string
  readonly partner: string
}

const cluster = new SimCluster({ seed: 1, splitAt: [rawKey('m')] })
const rows = table<{ id: string; n: number }>()('rows', { key: ['id'], indexes: { byN: { on: ['n'] } } })
const sleep = (ms: number) => new Promise<void>((resolve) => cluster.scheduler.schedule(ms, resolve, true))
let other: Holdfast
let caseCount = 0

/** Requests that match `isStalled` stay here, as in a stalled connection, until `deliver` is called. */
let stalled: { readonly request: RangeRequest; readonly sink: ReplySink }[] = []
let isStalled: (request: Request) => boolean = () => false
const submitters = new Map<number, (requests: readonly Request[], sink: ReplySink) => void>()
const isPush = ({ kind }: Request) => kind === 'push'
const isWrite = (request: Request) => request.kind === 'write' && !request.transaction?.prepare

function leaderOf(request: RangeRequest) {
  const replicas = cluster.nodes.flatMap(({ id, store }) => [...store!.replicas].map((replica) => ({ id, replica })))
  return replicas.find(
    ({ replica }) => replica.isLeader && contains(replica.descriptor.span, requestKeys(request)[0]!),
  )!
}

/** Delivers to the current leader and generation, so that only a fence can stop the request. */
async function deliver(matches: (request: Request) => boolean): Promise<void> {
  const due = stalled.filter(({ request }) => matches(request))
  stalled = stalled.filter(({ request }) => !matches(request))
  for (const { request, sink } of due) {
    const { id, replica } = leaderOf(request)
    submitters.get(id)!([{ ...request, range: replica.range, generation: replica.descriptor.generation }], sink)
  }
  await sleep(50)
}

beforeAll(async () => {
  await cluster.start()
  other = cluster.client()
  await cluster.run(() => rows.migrate(other))
  for (const { id, store } of cluster.nodes) {
    const submit = store!.submit.bind(store)
    submitters.set(id, submit)
    store!.submit = (requests, sink) => {
      for (const request of requests.filter(isStalled)) stalled.push({ request: request as RangeRequest, sink })
      submit(
        requests.filter((request) => !isStalled(request)),
        sink,
      )
    }
  }
})
afterAll(() => expect(cluster.violations).toEqual([]))

function withCase(body: (each: Case) => Promise<void>): Promise<void> {
  return cluster.run(async () => {
    caseCount++
    const each = { db: cluster.client(), key: `a${caseCount}/`, partner: `z${caseCount}/` }
    await each.db.getMany([each.key, each.partner])
    try {
      await body(each)
    } finally {
      isStalled = () => false
      stalled = []
      await each.db.close()
    }
  })
}

/** Makes a write end with OUTCOME_UNKNOWN while its request is stalled. From then on, pushes are stalled. */
async function abandon(
  { db }: Case,
  write: (call: CallOptions) => Promise<unknown>,
  { isOldest = false } = {},
): Promise<void> {
  isStalled = isWrite
  // While an older write is open, later requests do not tell the range that the client has given up on this one.
  if (!isOldest) db.put('older', 0).catch(() => {})
  await sleep(10)
  stalled = []
  const cancel = new AbortController()
  const outcome = write({ signal: cancel.signal }).catch((error: unknown) => error)
  while (stalled.length === 0) await sleep(5)
  isStalled = isPush
  cancel.abort()
  expect(await outcome).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
}

/** Runs `callback` in the third attempt of a transaction, which reserves what it reads. */
function whileReserving<T>(db: Holdfast, callback: (tx: Transaction) => T | Promise<T>): Promise<T | undefined> {
  return db.transaction(async (tx) => {
    if (tx.attempt >= 3) return callback(tx)
    await tx.get('contended')
    await outsideTransaction(() => other.increment('contended'))
    tx.put('contended', 0)
    return undefined
  })
}

async function valueIn(entries: AsyncIterable<{ value: unknown }>): Promise<unknown> {
  for await (const { value } of entries) return value
  return undefined
}

const putAll = (tx: Transaction, keys: string[]) => {
  for (const key of keys) tx.put(key, 2)
}
const puts = (keys: string[]) => keys.map((put) => ({ put, value: 2 }))

/** Each changes `key`, which holds 1. The first key of a batch or commit decides its home range. */
const EARLIER: Record<string, (each: Case, call: CallOptions) => Promise<unknown>> = {
  put: ({ db, key }, call) => db.put(key, 2, call),
  delete: ({ db, key }, call) => db.delete(key, call),
  increment: ({ db, key }, call) => db.increment(key, 1, call),
  deleteRange: ({ db, key }, call) => db.deleteRange({ prefix: key, ...call }),
  'batch in one range': ({ db, key }, call) => db.batch(puts([`b${key}`, key]), call),
  'batch at home in the range': ({ db, key, partner }, call) => db.batch(puts([key, partner]), call),
  'batch at home in another range': ({ db, key, partner }, call) => db.batch(puts([partner, key]), call),
  'commit in one range': ({ db, key }, call) => db.transaction((tx) => putAll(tx, [`b${key}`, key]), call),
  'commit at home in the range': ({ db, key, partner }, call) =>
    db.transaction((tx) => putAll(tx, [key, partner]), call),
  'commit at home in another range': ({ db, key, partner }, call) =>
    db.transaction((tx) => putAll(tx, [partner, key]), call),
}

/** Each returns the value that `key` has according to this call. */
const LATER: Record<string, (each: Case) => Promise<unknown>> = {
  get: ({ db, key }) => db.get(key),
  'follower get': ({ db, key }) => db.get(key, { consistency: 'follower' }),
  getMany: async ({ db, key }) => (await db.getMany(['y', key]))[1],
  scan: ({ db, key }) => valueIn(db.scan({ prefix: key })),
  snapshot: ({ db, key }) => db.snapshot({ prefix: key }, (view) => view.get(key)),
  'get in a transaction': ({ db, key }) => db.transaction((tx) => tx.get(key)),
  'scan in a transaction': ({ db, key }) => db.transaction((tx) => valueIn(tx.scan({ prefix: key }))),
  'reserving get': ({ db, key }) => whileReserving(db, (tx) => tx.get(key)),
  commit: ({ db, key }) => db.transaction((tx) => tx.put(key, 9)).then(() => 9),
  'reserving commit': ({ db, key }) => whileReserving(db, (tx) => tx.put(key, 9)).then(() => 9),
  'commit across ranges': ({ db, key }) => db.transaction((tx) => putAll(tx, ['y', key])).then(() => 2),
  put: ({ db, key }) => db.put(key, 9).then(() => 9),
  increment: ({ db, key }) => db.increment(key, 10),
  'batch across ranges': ({ db, key }) => db.batch([...puts(['y']), { put: key, value: 9 }]).then(() => 9),
  deleteRange: ({ db, key }) => db.deleteRange({ prefix: key }).then(() => undefined),
}

/** Gives the later call time to finish too early, and then lets the stalled write and its fence arrive. */
async function race<T>(later: Promise<T>, first: 'write' | 'fence'): Promise<T> {
  await sleep(100)
  isStalled = () => false
  await deliver(first === 'write' ? isWrite : isPush)
  await deliver(isPush)
  const seen = await later
  await deliver(isWrite)
  return seen
}

function expectOrder(
  [earlier, later]: [(typeof EARLIER)[string], (typeof LATER)[string]],
  first: 'write' | 'fence',
  disrupt = async (_: Case) => {},
): Promise<void> {
  return withCase(async (each) => {
    await other.put(each.key, 1)
    await abandon(each, (call) => earlier(each, call))
    await disrupt(each)
    const seen = await race(later(each), first)
    expect(await other.get(each.key)).toBe(seen)
  })
}

expensive(describe).each(Object.entries(EARLIER))('a %s of unknown outcome', (_, earlier) => {
  it.each(Object.entries(LATER))('does not land after a later %s', (_, later) => expectOrder([earlier, later], 'write'))

  it.each(['get', 'commit'])('is refused once a later %s has returned', (name) =>
    expectOrder([earlier, LATER[name]!], 'fence'),
  )

  it.each(['write', 'fence'] as const)('is settled across a change of leader if the %s arrives first', (first) =>
    expectOrder([earlier, LATER.get!], first, async () => {
      const { id, replica } = leaderOf(stalled[0]!.request)
      await other.cluster.transferLeader({ range: replica.range, to: (id % 3) + 1 })
    }),
  )
})

describe.each(['write', 'fence'] as const)('if the %s arrives first', (first) => {
  it("a client's oldest open write does not land after a later get", () =>
    withCase(async (each) => {
      const { db, key } = each
      await abandon(each, (call) => db.put(key, 2, call), { isOldest: true })
      expect(await race(db.get(key), first)).toBe(await other.get(key))
    }))

  it('a lock of unknown outcome is not taken after a later get', () =>
    withCase(async (each) => {
      const { db, key } = each
      await abandon(each, (call) => db.tryLock(key, call))
      expect([await race(db.get(key), first), await other.get(key)]).toEqual([undefined, undefined])
    }))

  it.each<[string, (each: Case) => Promise<unknown>]>([
    ['get', ({ db, key }) => rows.in(db).get([key])],
    ['update', ({ db, key }) => rows.in(db).update([key], (row) => ({ ...row, n: row.n + 10 }))],
  ])('a write to a table does not land after a later %s', (_, later) =>
    withCase(async (each) => {
      const { db, key } = each
      await rows.in(other).put({ id: key, n: 1 })
      await abandon(each, (call) => rows.in(db, call).put({ id: key, n: 2 }))
      const seen = await race(later(each), first)
      expect(await rows.in(other).get([key])).toEqual(seen)
    }),
  )
})

describe('while a write cannot be fenced', () => {
  const whileInDoubt = (body: (each: Case) => Promise<void>) => () =>
    withCase(async (each) => {
      await abandon(each, (call) => each.db.put(each.key, 2, call))
      await body(each)
    })

  it(
    'a commit on its key fails definitely at its deadline',
    whileInDoubt(async ({ db, key }) => {
      const commit = db.transaction((tx) => tx.put(key, 9), { timeout: 100 })
      await expect(commit).rejects.toMatchObject(failure('UNAVAILABLE', 'has an unknown outcome'))
    }),
  )

  it(
    'stale reads and reads of other keys do not wait',
    whileInDoubt(async ({ db, key }) => {
      const stale = db.get(key, { consistency: 'stale', maxStaleness: '10s', timeout: 200 })
      expect(await Promise.all([stale, db.get(`${key}x`, { timeout: 200 })])).toEqual([undefined, undefined])
    }),
  )
})

it('a reserving commit follows an open write that was called before its transaction', () =>
  withCase(async ({ db, key }) => {
    isStalled = isWrite
    const put = db.put(key, 2)
    await sleep(10)
    isStalled = () => false
    const commit = whileReserving(db, (tx) => tx.put(key, 9))
    await race(Promise.all([put, commit]), 'write')
    expect(await other.get(key)).toBe(9)
  }))

// These come last, because the ranges that they add make every later case slower.
expensive(describe).each(Object.entries(EARLIER))('a %s of unknown outcome', (_, earlier) => {
  expensive(it).each(['write', 'fence'] as const)('is settled across a split if the %s arrives first', (first) =>
    expectOrder([earlier, LATER.get!], first, async ({ key, partner }) => {
      await other.cluster.split(key)
      await other.cluster.split(partner)
    }),
  )
})
