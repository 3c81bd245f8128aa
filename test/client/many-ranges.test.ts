import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { ClientCore } from '../../src/client/core.js'
import type { ScannedPage } from '../../src/client/scans/span-scanner.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { Key, Version } from '../../src/common/base/ids.js'
import { KEYSPACES, storedKey } from '../../src/common/base/keyspace.js'
import { times } from '../support/property.js'
import { FakeCluster, flushMicrotasks, outcomeOf, type RangeShape, raw, route } from './fake-cluster.js'
import { ModelCluster } from './model-cluster.js'

const letters = 'abcdefghij'.split('')
const RAW_END = storedKey(KEYSPACES.raw + 1, '')

/** Routes for ranges that are split at `splitKeys`, with leaders assigned round-robin. */
function routesSplitAt(splitKeys: readonly string[]): ReturnType<typeof route>[] {
  const bounds = [...new Set(splitKeys)].sort().map((cut) => raw(cut))
  return [...bounds, null].map((end, index) => {
    const shape: RangeShape = {
      range: index + 2,
      start: bounds[index - 1] ?? ('' as Key),
      end,
      generation: 1 + bounds.length,
    }
    return route(shape, (index % 3) + 1)
  })
}

function fill(cluster: ModelCluster, names: Iterable<string>): void {
  for (const name of names) {
    const key = raw(name)
    cluster.rows.set(key, { key, version: 5 as Version, codec: 'utf8', value: Buffer.from(name) })
  }
}

const whole = () => [route({ range: 2, generation: 1 }, 1)]

async function scanAll(
  cluster: ModelCluster,
  { limit, ...requested }: { start: Key; end: Key | null; reverse: boolean; limit: number },
  afterPage: (page: ScannedPage) => void = () => {},
): Promise<{ keys: Key[]; pages: ScannedPage[] }> {
  const scanner = cluster.core.scanner({ ...requested, keysOnly: false })
  const pages: ScannedPage[] = []
  for (;;) {
    const page = await cluster.run(scanner.next(limit))
    if (page === null) return { keys: pages.flatMap(({ rows }) => rows.map(({ key }) => key)), pages }
    pages.push(page)
    afterPage(page)
  }
}

describe('get over several ranges', () => {
  const requested = async (call: Parameters<ClientCore['get']>[1]) => {
    const cluster = new FakeCluster({ routes: routesSplitAt(['b', 'c']) })
    const get = outcomeOf(cluster.core.get(['a', 'b', 'c'].map(raw), call))
    cluster.runDeferred()
    return { cluster, get, arrivals: cluster.nodes.map((node) => node.takeOne('get')) }
  }

  it('is cancelled at every node that has not answered when its signal aborts', async () => {
    const abort = new AbortController()
    const { cluster, get, arrivals } = await requested({ signal: abort.signal })
    arrivals[0]!.reply({ id: arrivals[0]!.request.id, version: 5 as Version, kind: 'rows', rows: [null] })
    abort.abort()
    cluster.runDeferred()
    await flushMicrotasks()
    expect(get.error).toMatchObject({ code: 'CANCELLED' })
    expect(cluster.nodes.map(({ cancelled }) => cancelled)).toEqual([
      [],
      [arrivals[1]!.request.id],
      [arrivals[2]!.request.id],
    ])
  })

  it('if one part fails or is late, the others are cancelled', async () => {
    const failed = await requested({})
    failed.arrivals[1]!.reject('INVALID_ARGUMENT')
    const late = await requested({ timeout: 100 })
    late.cluster.clock.advance(200)
    for (const [{ cluster, get }, reported] of [[failed, [1, 0, 1]] as const, [late, [1, 1, 1]] as const]) {
      cluster.runDeferred()
      await flushMicrotasks()
      expect(get.error).toBeDefined()
      expect(cluster.nodes.map(({ cancelled }) => cancelled.length)).toEqual(reported)
    }
  })

  it('fails and cancels the remaining requests when its memory budget is exceeded', async () => {
    let left = 30
    const hold = (bytes: number): void => {
      left -= bytes
      if (left < 0) throw new HoldfastError('TOO_LARGE', 'no room')
    }
    const { cluster, get, arrivals } = await requested({ hold })
    const [first, second, third] = arrivals.map(({ request }) => request.id)
    const value = new Uint8Array(100)
    const row = { key: raw('b'), version: 5 as Version, codec: 'bytes', value } as const
    arrivals[0]!.reply({ id: first!, version: 5 as Version, kind: 'rows', rows: [null] })
    arrivals[1]!.reply({ id: second!, version: 5 as Version, kind: 'rows', rows: [row] })
    cluster.runDeferred()
    await flushMicrotasks()
    expect(get.error).toMatchObject({ code: 'TOO_LARGE', message: 'no room' })
    expect(cluster.nodes.map(({ cancelled }) => cancelled)).toEqual([[], [], [third]])
  })

  it('values are in the requested order, however keys and ranges are arranged', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.constantFrom(...letters), { maxLength: 4 }),
        fc.array(fc.constantFrom(...letters), { minLength: 1, maxLength: 12 }),
        fc.subarray(letters),
        fc.boolean(),
        async (splitKeys, requested, present, isStale) => {
          const actualRoutes = routesSplitAt(splitKeys)
          const cluster = new ModelCluster(actualRoutes, isStale ? whole() : actualRoutes)
          fill(cluster, present)
          const rows = await cluster.run(cluster.core.get(requested.map(raw)))
          expect(rows.map((row) => row?.key ?? null)).toEqual(
            requested.map((key) => (present.includes(key) ? raw(key) : null)),
          )
        },
      ),
      times(300, 4),
    )
  })

  it('sends one request per range', async () => {
    const cluster = new ModelCluster(routesSplitAt(['c', 'f']))
    await cluster.run(cluster.core.get(letters.map(raw)))
    expect(cluster.executed.map((request) => (request.kind === 'get' ? request.keys.length : 0))).toEqual([2, 3, 5])
  })

  it('uses several requests if it has too many keys, or a reply is partial', async () => {
    const cluster = new ModelCluster()
    cluster.rowsPerGetMax = 400
    const names = Array.from({ length: 1_500 }, (_, index) => `k${index}`)
    fill(cluster, names)
    const rows = await cluster.run(cluster.core.get(names.map(raw)))
    expect(rows.map((row) => row?.key)).toEqual(names.map(raw))
  })

  it('sends no request without keys', async () => {
    const cluster = new ModelCluster()
    expect(await cluster.core.get([])).toEqual([])
  })
})

describe('a scan over several ranges', () => {
  it('returns every key once and in order, forward and reversed, with outdated routes and small pages', async () => {
    await fc.assert(
      fc.property(
        fc.record({
          splitKeys: fc.array(fc.constantFrom(...letters), { maxLength: 5 }),
          present: fc.subarray(letters),
          start: fc.constantFrom('', ...letters),
          end: fc.constantFrom(null, ...letters),
          reverse: fc.boolean(),
          isStale: fc.boolean(),
          rowsPerPage: fc.integer({ min: 1, max: 4 }),
        }),
        async ({ splitKeys, end, isStale, present, reverse, rowsPerPage, start }) => {
          fc.pre(end === null || start < end)
          const actualRoutes = routesSplitAt(splitKeys)
          const cluster = new ModelCluster(actualRoutes, isStale ? whole() : actualRoutes)
          cluster.rowsPerPageMax = rowsPerPage
          fill(cluster, present)
          const requested = { start: raw(start), end: end === null ? RAW_END : raw(end), reverse, limit: 3 }
          const { keys } = await scanAll(cluster, requested)
          const expected = present.filter((name) => name >= start && (end === null || name < end)).map(raw)
          expect(keys).toEqual(reverse ? expected.reverse() : expected)
        },
      ),
      times(300, 5),
    )
  })

  it('an open end is reached from either side', async () => {
    for (const reverse of [false, true]) {
      const cluster = new ModelCluster(routesSplitAt(['c', 'f']))
      fill(cluster, letters)
      const { keys } = await scanAll(cluster, { start: raw(''), end: null, reverse, limit: 4 })
      expect(keys).toEqual(reverse ? letters.map(raw).reverse() : letters.map(raw))
    }
  })

  it('one range is read at the version of its first page, the next one at its own', async () => {
    const cluster = new ModelCluster(routesSplitAt(['f']))
    fill(cluster, letters)
    const { pages } = await scanAll(cluster, { start: raw('a'), end: null, reverse: false, limit: 3 })
    const requested = cluster.executed.map((request) => (request.kind === 'scan' ? request.at : undefined))
    expect(requested).toEqual([null, 1_000_000, null, 1_000_000])
    expect(pages.map(({ isContinuation }) => isContinuation)).toEqual([false, true, false, true])
  })

  it.each([false, true])('a split meanwhile causes no missing or duplicate keys (reversed: %s)', async (reverse) => {
    const cluster = new ModelCluster(whole())
    fill(cluster, letters)
    let pages = 0
    const { keys } = await scanAll(cluster, { start: raw('a'), end: null, reverse, limit: 2 }, () => {
      pages++
      if (pages === 1) cluster.split(raw('d'), 2)
      if (pages === 2) cluster.split(raw('g'), 3)
    })
    expect(keys).toEqual(reverse ? letters.map(raw).reverse() : letters.map(raw))
    // Pages from what was one range when the scan arrived there have the same version.
    const requested = cluster.executed.map((request) => (request.kind === 'scan' ? request.at : undefined))
    expect(requested[0]).toBeNull()
    expect(new Set(requested.slice(1))).toEqual(new Set([1_000_000]))
  })

  it('keeps its version pinned in all unread parts of a split range until it ends', async () => {
    const cluster = new ModelCluster(whole())
    fill(cluster, letters)
    const scanner = cluster.core.scanner({ start: raw('b'), end: raw('y'), reverse: false, keysOnly: false })
    await cluster.run(scanner.next(2))
    cluster.split(raw('k'), 2)
    const touched = async (ms: number) => {
      cluster.executed.length = 0
      cluster.clock.advance(ms)
      await cluster.run(new Promise<void>((resolve) => void cluster.clock.setTimer(100, resolve)))
      return cluster.executed.map((request) => (request.kind === 'scan' ? [request.start, request.at] : null))
    }
    expect(await touched(5_000)).toEqual([])
    expect(await touched(5_100)).toEqual([
      [raw('d'), 1_000_000],
      [raw('k'), 1_000_000],
    ])
    scanner.end()
    expect(await touched(60_000)).toEqual([])
  })

  it.each([
    [{ start: raw('b'), end: raw('a') }, /reversed.*"b".*"a"/],
    [{ start: raw('b'), end: raw('b') }, /reversed or empty/],
    [{ limit: 0 }, /limit is 0/],
    [{ limit: 1_001 }, /limit is 1001.*1000/],
    [{ bytesMax: 0 }, /bytesMax is 0/],
  ])('%j is rejected with a clear error', async (odd, message) => {
    const { core } = new ModelCluster()
    const page = { start: raw('a'), end: raw('b'), reverse: false, limit: 1, keysOnly: false, ...odd }
    await expect(core.scanPage(page)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringMatching(message),
    })
  })
})

describe('a late answer of a node that had stopped answering', () => {
  const splitRoutes = [
    route({ range: 2, end: raw('m'), generation: 2 }, 2),
    route({ range: 3, start: raw('m'), generation: 2 }, 3),
  ]

  /** Node 1 has not answered a request for the whole range, which was split meanwhile. */
  function sentBeforeSplit(ask: (cluster: FakeCluster) => Promise<unknown>) {
    const cluster = new FakeCluster({ routes: whole() })
    const requested = outcomeOf(ask(cluster))
    cluster.runDeferred()
    const [unanswered] = cluster.node(1).arrived.splice(0)
    cluster.clock.advance(600)
    cluster.nodes.flatMap((node) => node.arrived.splice(0))[0]!.reject('RANGE_MOVED', { routes: splitRoutes })
    cluster.runDeferred()
    return { cluster, requested, unanswered: unanswered! }
  }

  const row = (name: string) =>
    ({ key: raw(name), version: 5 as Version, codec: 'utf8', value: Buffer.from(name) }) as const

  it('is not used as a page of the new range', async () => {
    const page = { start: raw('a'), end: null, reverse: false, limit: 10, keysOnly: false }
    const { requested, cluster, unanswered } = sentBeforeSplit((it) => it.core.scanPage(page))
    const version = 9 as Version
    unanswered.reply({ id: unanswered.request.id, version, kind: 'page', rows: [row('a'), row('z')], next: null })
    const now = cluster.node(2).takeOne('scan')
    now.reply({ id: now.request.id, version, kind: 'page', rows: [row('a')], next: null })
    await flushMicrotasks()
    expect(requested.value).toMatchObject({ rows: [row('a')], resume: raw('m') })
  })

  it('is not used for the remaining keys', async () => {
    const cluster = new FakeCluster({ routes: whole() })
    const requested = outcomeOf(cluster.core.get([raw('z'), raw('a')]))
    cluster.runDeferred()
    const [unanswered] = cluster.node(1).arrived.splice(0)
    cluster.clock.advance(600)
    const other = cluster.nodes.find((node) => node.arrived.length > 0)!
    const version = 9 as Version
    const first = other.takeOne('get')
    first.reply({ id: first.request.id, version, kind: 'rows', rows: [row('z')] })
    cluster.runDeferred()
    unanswered!.reply({ id: unanswered!.request.id, version, kind: 'rows', rows: [row('a'), row('z')] })
    const rest = other.takeOne('get')
    expect(rest.request.keys).toEqual([raw('a')])
    rest.reply({ id: rest.request.id, version, kind: 'rows', rows: [row('a')] })
    await flushMicrotasks()
    expect(requested.value).toEqual([row('z'), row('a')])
  })

  it('is not used for a part of the keys', async () => {
    const { requested, cluster, unanswered } = sentBeforeSplit((it) => it.core.get([raw('z'), raw('a')]))
    const version = 9 as Version
    unanswered.reply({ id: unanswered.request.id, version, kind: 'rows', rows: [row('z'), row('a')] })
    for (const [node, name] of [
      [2, 'a'],
      [3, 'z'],
    ] as const) {
      const now = cluster.node(node).takeOne('get')
      expect(now.request.keys).toEqual([raw(name)])
      now.reply({ id: now.request.id, version, kind: 'rows', rows: [row(name)] })
    }
    await flushMicrotasks()
    expect(requested.value).toEqual([row('z'), row('a')])
  })
})

describe('routes', () => {
  it('are listed completely, in key order', async () => {
    const cluster = new ModelCluster(routesSplitAt(['c', 'f']))
    const { nodes, routes } = await cluster.run(cluster.core.routes())
    expect(routes.map(({ descriptor }) => Number(descriptor.range))).toEqual([2, 3, 4])
    expect(nodes.map(({ node }) => Number(node))).toEqual([1, 2, 3])
  })
})
