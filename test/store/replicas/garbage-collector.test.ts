import { describe, expect, it } from 'vitest'
import type { RangeId } from '../../../src/common/base/ids.js'
import { limits as usual } from '../../../src/common/base/limits.js'
import { LAST_VERSION } from '../../../src/common/base/version.js'
import type { RangeMetadata } from '../../../src/store/kv/types.js'
import { GcScheduler } from '../../../src/store/replicas/background/gc/garbage-collector.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import { k, v } from './requests.js'

const range = 2 as RangeId
/** Every sweep reads all keys. */
const limits = { ...usual, gcPassKeysMax: 0 }

describe('garbage collection', () => {
  type State = ConstructorParameters<typeof GcScheduler>[0]['state']
  const idle: State = {
    gc: (_, done) => done({ read: 0, deleted: 0, next: null, deferredKeys: [] }),
    gcChangeLog: (_, done) => done(0, false),
    readChangeLog: (_, done) => done(null, false),
    discoverChangeLogs: (done) => done(),
    changeLogs: new Set(),
  }

  it('stops deleting a change log if a new replica may need the rest', () => {
    const durable = { gcThreshold: v(90), expiryThreshold: v(90), clock: v(99) }
    const parent = { range, stateEpoch: 0, durable, lineage: null, hasState: true, storages: [] }
    const replicas = new Map([[range, parent as unknown as Replica]])
    const passes: { readonly of: string; readonly more: () => void }[] = []
    const gcChangeLog: State['gcChangeLog'] = (work, done) => {
      passes.push({ of: `${work.range} up to ${work.upTo}`, more: () => done(500, true) })
    }
    const lifecycle = {
      get all() {
        return [...replicas.values()]
      },
      addedCount: 0,
      awaitsSplitReplay: () => false,
    }
    new GcScheduler({
      limits,
      state: { ...idle, gcChangeLog },
      replicas,
      lifecycle,
      snapshots: () => [],
      sync: () => {},
      monotonicMs: () => 0,
    }).poll()
    passes[0]!.more()
    const needs = { ...durable, gcThreshold: v(40), expiryThreshold: v(40) }
    const child = { ...parent, range: 3, durable: needs, lineage: { range, to: v(80), before: null } }
    replicas.set(3 as RangeId, child as unknown as Replica)
    lifecycle.addedCount++
    passes[1]!.more()
    expect(passes.map(({ of }) => of)).toEqual(['2 up to 89', '2 up to 89'])
  })

  interface Fake {
    readonly range: number
    readonly durable: { gcThreshold: number; expiryThreshold: number; clock: number } | null
    readonly splitFrom?: { readonly range: number; readonly to: number }
    readonly storages?: readonly number[]
  }

  /** Creates a collector over fake replicas. `left` lists ranges that have only a change log on this node. */
  function createCollector(fakes: readonly Fake[], left: readonly number[] = []) {
    const span = { start: k('a'), end: k('z') }
    const snapshots: RangeMetadata[] = []
    const replicas = fakes.map((fake) => ({
      ...fake,
      stateEpoch: 0,
      hasState: true,
      storages: (fake.storages ?? [fake.range]).map((storage) => ({ span, storage })),
      lineage: fake.splitFrom === undefined ? null : { ...fake.splitFrom, before: null },
    }))
    const clock = { nowMs: 0 }
    const passes: string[] = []
    const changeLogs: string[] = []
    const present = new Set<RangeId>()
    const hasMore = { value: false }
    /** Storage ids for which the next pass leaves some records. */
    const tombstones = new Set<number>()
    const syncs: (() => void)[] = []
    const state: State = {
      gc: ({ storage, span: part, gcThreshold, checkpointVersion }, done) => {
        passes.push(`${storage} from ${part.start.slice(4)} below ${gcThreshold} as of ${checkpointVersion}`)
        const deferredKeys = tombstones.delete(storage) ? [k('b')] : []
        done({ read: 2, deleted: 1, next: part.start === span.start ? k('m') : null, deferredKeys })
      },
      gcChangeLog: ({ range: of, upTo }, done) => {
        changeLogs.push(`${of} up to ${upTo === LAST_VERSION ? 'the end' : upTo}`)
        if (!hasMore.value) present.delete(of)
        done(0, hasMore.value)
      },
      readChangeLog: (_, done) => done(null, false),
      discoverChangeLogs: (done) => {
        for (const each of left) present.add(each as RangeId)
        done()
      },
      changeLogs: present,
    }
    const map = new Map(replicas.map((each) => [each.range as RangeId, each as unknown as Replica]))
    const lifecycle = { all: [...map.values()], addedCount: 0, awaitsSplitReplay: (of: RangeId) => of === 13 }
    const sync = (done: () => void) => syncs.push(done)
    const monotonicMs = () => clock.nowMs
    const collector = new GcScheduler({
      limits,
      state,
      replicas: map,
      lifecycle,
      snapshots: () => snapshots,
      sync,
      monotonicMs,
    })
    return { collector, snapshots, passes, changeLogs, replicas, hasMore, tombstones, syncs, clock }
  }

  it('uses the threshold of the last checkpoint, in passes of limited size to the end of the span, once per threshold', () => {
    const { collector, passes } = createCollector([
      { range: 2, durable: { gcThreshold: 7, expiryThreshold: 0, clock: 9 } },
      { range: 3, durable: null },
    ])
    collector.poll()
    collector.poll()
    expect(passes).toEqual(['2 from a below 7 as of 9', '2 from m below 7 as of 9'])
  })

  it("cools down in proportion to the range's size, and catches up when the threshold stops rising", () => {
    const durable = { gcThreshold: 1, expiryThreshold: 0, clock: 99 }
    const { collector, passes, clock } = createCollector([{ range: 2, durable }])
    for (; clock.nowMs < 2_000; clock.nowMs += 10) {
      if (clock.nowMs < 1_200) durable.gcThreshold++
      collector.poll()
    }
    // Two passes each time, with 120 ms in between.
    expect(passes).toHaveLength(2 * 11)
    expect(passes.at(-1)).toContain(`below ${durable.gcThreshold} `)
  })

  it('reaches the change logs even if the thresholds keep rising', () => {
    const replica = {
      range,
      hasState: true,
      stateEpoch: 1,
      lineage: null,
      storages: [{ span: { start: k('a'), end: k('z') }, storage: 2 }],
    }
    let threshold = 10
    const moving = Object.defineProperty(replica, 'durable', {
      get: () => ({ gcThreshold: v(++threshold), expiryThreshold: v(threshold), clock: v(99) }),
    }) as unknown as Replica
    const steps: string[] = []
    let nowMs = 0
    const collector = new GcScheduler({
      limits,
      state: {
        ...idle,
        gc: (_, done) => {
          if (steps.push('values') < 99) done({ read: 2, deleted: 1, next: null, deferredKeys: [] })
        },
        gcChangeLog: (_, done) => {
          steps.push('change log')
          done(1, false)
        },
      },
      replicas: new Map([[range, moving]]),
      lifecycle: { all: [moving], addedCount: 0, awaitsSplitReplay: () => false },
      snapshots: () => [],
      sync: () => {},
      monotonicMs: () => (nowMs += 1_000),
    })
    collector.poll()
    collector.poll()
    expect(steps).toEqual(['values', 'change log', 'values', 'change log'])
  })

  it('revisits deferred tombstones after a sync, even if the range is idle', () => {
    const { collector, passes, tombstones, syncs, clock } = createCollector([
      { range: 2, durable: { gcThreshold: 7, expiryThreshold: 0, clock: 9 } },
    ])
    tombstones.add(2)
    collector.poll()
    collector.poll()
    expect([passes.length, syncs.length]).toEqual([2, 1])
    syncs[0]!()
    clock.nowMs += 1_000
    collector.poll()
    collector.poll()
    expect([passes.length, syncs.length]).toEqual([4, 1])
  })

  it('sweeps a newly installed snapshot even if the threshold is unchanged', () => {
    const { collector, passes, replicas } = createCollector([
      { range: 2, durable: { gcThreshold: 7, expiryThreshold: 0, clock: 9 } },
    ])
    collector.poll()
    Object.assign(replicas[0]!, { stateEpoch: 1, storages: [{ ...replicas[0]!.storages[0]!, storage: 5 }] })
    collector.poll()
    collector.poll()
    expect(passes.map((pass) => pass[0])).toEqual(['2', '2', '5', '5'])
  })

  it('keeps the change log that the sessions of a range or its children need', () => {
    const { collector, changeLogs } = createCollector([
      { range: 2, durable: { gcThreshold: 50, expiryThreshold: 40, clock: 60 } },
      { range: 3, durable: { gcThreshold: 50, expiryThreshold: 30, clock: 60 }, splitFrom: { range: 2, to: 35 } },
    ])
    collector.poll()
    expect(changeLogs).toEqual(['3 up to 29', '2 up to 29'])
    const young = createCollector([
      { range: 2, durable: { gcThreshold: 50, expiryThreshold: 40, clock: 60 } },
      { range: 3, durable: null, splitFrom: { range: 2, to: 35 } },
    ])
    young.collector.poll()
    expect(young.changeLogs).toEqual([])
  })

  it('keeps the change log that an incoming snapshot needs, even if its range has left this node', () => {
    const incoming = {
      descriptor: { range: 3 },
      gcThreshold: 50,
      expiryThreshold: 30,
      lineage: { range: 2, to: 35, before: null },
    }
    const { collector, changeLogs, snapshots } = createCollector([], [2])
    snapshots.push(incoming as unknown as RangeMetadata)
    collector.poll()
    expect(changeLogs).toEqual(['3 up to 29', '2 up to 29'])
  })

  it("does not let an idle child pin its parent's change log beyond the split", () => {
    const { collector, changeLogs } = createCollector([
      { range: 2, durable: { gcThreshold: 50, expiryThreshold: 40, clock: 60 } },
      { range: 3, durable: { gcThreshold: 30, expiryThreshold: 30, clock: 31 }, splitFrom: { range: 2, to: 20 } },
    ])
    collector.poll()
    expect(changeLogs).toEqual(['3 up to 29', '2 up to 39'])
  })

  it('deletes the whole change log of a removed range, but not that of a range awaiting split replay', () => {
    const own = { gcThreshold: 30, expiryThreshold: 30, clock: 31 }
    const { collector, changeLogs, hasMore } = createCollector(
      [
        { range: 3, durable: own, splitFrom: { range: 5, to: 35 } },
        { range: 4, durable: own, splitFrom: { range: 9, to: 25 } },
      ],
      [3, 4, 5, 7, 9, 13],
    )
    hasMore.value = true
    collector.poll()
    expect(changeLogs.splice(0)).toEqual([
      '3 up to 29',
      '5 up to 29',
      '4 up to 29',
      '7 up to the end',
      '9 up to the end',
    ])
    hasMore.value = false
    collector.poll()
    collector.poll()
    expect(changeLogs).toEqual(['3 up to 29', '5 up to 29', '4 up to 29', '7 up to the end', '9 up to the end'])
  })
})
