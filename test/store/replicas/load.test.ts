import { describe, expect, it } from 'vitest'
import type { Key, RangeId } from '../../../src/common/base/ids.js'
import { KEYSPACES, storedKey } from '../../../src/common/base/keyspace.js'
import { limits } from '../../../src/common/base/limits.js'
import { encodeTuple } from '../../../src/common/base/tuple.js'
import type { Request } from '../../../src/common/protocol/requests.js'
import { BusyMeter } from '../../../src/store/replicas/background/allocator/busy-meter.js'
import { Splitter } from '../../../src/store/replicas/background/splitter.js'
import { StoreHarness } from './harness.js'
import { Client, DATA, get, k, put, putWrite, write } from './requests.js'

const scattered = (n: number) => String(100 + ((n * 37) % 100))
const tuple = (...options: Parameters<typeof encodeTuple>[0]) => storedKey(KEYSPACES.tuple, encodeTuple(options))

async function open(ranges = 1) {
  const harness = await StoreHarness.open({
    splitAt: Array.from({ length: ranges - 1 }, (_, at) => String(1_000 + at)),
  })
  const replica = await harness.waitForLeadership(DATA)
  const warnings: unknown[] = []
  const disk = { bytes: 0, estimates: 0 }
  const splitter = new Splitter({
    limits,
    replicas: new Map([...harness.store.replicas].map((each) => [each.range, each])),
    state: {
      estimateSplit({ aboveBytes }, done) {
        disk.estimates++
        done({ bytes: disk.bytes, split: disk.bytes > aboveBytes ? { key: k('a'), smallerBytes: 0 } : null })
      },
    },
    ids: {
      take({ use }) {
        use(99 as RangeId)
        return true
      },
    },
    diskSpace: { isLocalDiskFull: false },
    clock: harness.clock,
    logger: { log: (_level, _message, fields) => warnings.push(fields) },
    markActive() {},
  })
  /** Sends 20 requests a second while requesting a load-based split. Returns the range's end key. */
  async function runLoad(seconds: number, requestAt: (n: number) => Request): Promise<Key | null> {
    for (let n = 0; n < 20 * seconds; n++) {
      if (n % 20 === 0) splitter.splitByLoad(replica)
      harness.submit(new Client(), requestAt(n))
      await harness.runFor(50)
    }
    return replica.descriptor.span.end
  }
  return { harness, replica, splitter, warnings, disk, runLoad }
}

it("a range's load is accurate soon after an election, and halves in ten idle seconds", async () => {
  const { harness, replica, runLoad } = await open()
  await runLoad(2, (n) => (n % 2 === 0 ? get(['a']) : put('a', 'x'.repeat(8_000))))
  expect(replica.load.perSecond / 40).toBeCloseTo(1, 1)
  await harness.runFor(60_000)
  const before = replica.load.perSecond
  await harness.runFor(10_000)
  expect(replica.load.perSecond / before).toBeCloseTo(0.5, 1)
})

it.each([100, 20_000])("a node's utilization does not depend on the sampling interval (%i ms)", (everyMs) => {
  let nowMs = 0
  const busy = new BusyMeter({ monotonicMs: () => nowMs, busyMs: () => 0.7 * nowMs })
  const shares: number[] = []
  for (; nowMs <= 20_000; nowMs += everyMs) shares.push(busy.share)
  expect(shares.at(-1)).toBeCloseTo(0.7)
})

describe('a split by load', () => {
  it('halves the requests and resets the load', async () => {
    const { replica, runLoad } = await open()
    const end = await runLoad(14, (n) => get([scattered(n)]))
    expect(end! > k('144') && end! < k('156')).toBe(true)
    expect(replica.load.perSecond).toBe(0)
  })

  it('does not copy a whole key into the boundary', async () => {
    const { runLoad } = await open()
    expect(await runLoad(14, (n) => get([`${scattered(n)}@example.org`]))).toMatch(/1[45]\d?$/)
  })

  it('splits between key groups', async () => {
    const { runLoad } = await open()
    expect(await runLoad(14, (n) => ({ ...get([]), keys: [tuple(['g', n % 2], scattered(n))] }))).toBe(tuple(['g', 1]))
  })

  it.each<[string, number, (n: number) => Request]>([
    ['one hot key', 80, (n) => get([n % 5 === 0 ? scattered(n) : '151'])],
    ['one hot group', 100, (n) => ({ ...get([]), keys: [tuple(['g'], scattered(n))] })],
    ['ascending keys', 0, (n) => get([String(1_000 + n)])],
    [
      'batches over all keys',
      1,
      (n) => (n % 100 ? get([scattered(n)]) : write([putWrite('0', ''), putWrite('9', '')])),
    ],
  ])('is not made for %s, which is reported once', async (_, hottestPercent, requestAt) => {
    const { replica, warnings, runLoad } = await open()
    const { end } = replica.descriptor.span
    expect(await runLoad(30, requestAt)).toBe(end)
    expect(warnings).toEqual([{ range: DATA, hottestPercent }])
  })
})

describe('the size of a range', () => {
  it('is measured again though nothing is written, a few ranges at a time', async () => {
    const { harness, replica, splitter, disk } = await open(99)
    await harness.runFor(2_000)
    expect(splitter.bytesOf(replica)).toBeNull()
    splitter.poll()
    Object.assign(disk, { bytes: 7, estimates: 0 })
    splitter.poll()
    expect(disk.estimates).toBe(50)
    splitter.poll()
    expect([...harness.store.replicas].map((each) => splitter.bytesOf(each))).toEqual(Array(100).fill(7))
  })

  it('is logged each time it doubles if the range cannot be split', async () => {
    const { splitter, warnings, disk } = await open()
    for (const times of [1, 2, 3, 4, 5]) {
      disk.bytes = times * limits.splitBytes
      splitter.poll()
    }
    expect(warnings).toEqual([2, 4].map((times) => ({ range: DATA, bytes: times * limits.splitBytes })))
  })
})
