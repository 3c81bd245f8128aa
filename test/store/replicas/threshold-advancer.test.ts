import { describe, expect, it } from 'vitest'
import type { Version } from '../../../src/common/base/ids.js'
import { type LimitValues, limits } from '../../../src/common/base/limits.js'
import { VERSION_TICKS_PER_MS } from '../../../src/common/base/version.js'
import type { ChangeLogRecord, Command } from '../../../src/store/kv/types.js'
import { ThresholdAdvancer } from '../../../src/store/replicas/background/gc/threshold-advancer.js'
import type { Proposal } from '../../../src/store/replicas/replica/proposals.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import { Retention } from '../../../src/store/replicas/replica/retention.js'
import { StoreHarness } from './harness.js'
import { Client, DATA, get, origin, put, v } from './requests.js'

const MINUTE_MS = 60_000
const at = (minutes: number) => (minutes * MINUTE_MS * VERSION_TICKS_PER_MS) as Version

describe('the GC threshold', () => {
  /** One range whose commands are applied immediately. Minutes are those of log time. */
  class Fixture {
    minute = 0
    isLocalDiskFull = false
    readonly reportedReads: Version[] = []
    readonly thresholds: number[] = []
    readonly retention = new Retention(limits, () => this.minute * MINUTE_MS, v(0))
    readonly replica = {
      range: DATA,
      isLeader: true,
      hasState: true,
      retention: this.retention,
      machine: { bookkeeping: { gcThreshold: v(0), open: [] }, sessions: { size: 0, threshold: at(1e6) } },
      proposals: { offer: (proposal: Proposal) => this.#apply(proposal) },
    }
    readonly #advancer = new ThresholdAdvancer({
      limits,
      replicas: new Map([[DATA, this.replica as unknown as Replica]]),
      markActive: () => {},
      diskSpace: this,
      reportReadToLeader: (_, version) => void this.reportedReads.push(version),
    })

    #apply(proposal: Proposal): boolean {
      const command: Command = proposal.make(at(this.minute))
      if (command.kind !== 'gcThreshold') throw new Error(`an unexpected ${command.kind}`)
      this.replica.machine.bookkeeping = { gcThreshold: command.threshold, open: [] }
      this.thresholds.push(Math.round((100 * command.threshold) / at(1)) / 100)
      proposal.settle({ kind: 'done', version: command.version })
      return true
    }

    write(): void {
      this.retention.recordWrite(at(this.minute))
    }

    /**
     * Polls the thresholds every 15 seconds until `minute`. If `reads` is set, a reader keeps reading at that minute's
     * version.
     */
    until(minute: number, reads?: number): void {
      for (; this.minute <= minute; this.minute += 0.25) {
        if (reads !== undefined) this.retention.readers.record(at(reads))
        this.#advancer.poll()
      }
    }
  }

  it('trails the writes by the retention period, in coarse steps', () => {
    const fixture = new Fixture()
    fixture.minute = 100
    fixture.write()
    fixture.until(109.75)
    expect(fixture.thresholds).toEqual([])
    for (let minute = 110; minute < 113; minute += 0.25) {
      fixture.write()
      fixture.until(minute)
    }
    expect(fixture.thresholds).toEqual([100])
    fixture.until(200)
    expect(fixture.thresholds).toEqual([100, 110, 111, 112, 112.75])
  })

  it('stops after the last write, and advances only while the replica leads', () => {
    const fixture = new Fixture()
    fixture.minute = 100
    fixture.write()
    fixture.until(200)
    expect(fixture.thresholds).toEqual([100])
    fixture.write()
    fixture.replica.isLeader = false
    fixture.until(300)
    expect(fixture.thresholds).toEqual([100])
    fixture.replica.isLeader = true
    fixture.until(fixture.minute)
    expect(fixture.thresholds).toEqual([100, 200.25])
  })

  it('stays below a version that is read repeatedly', () => {
    const fixture = new Fixture()
    fixture.minute = 100
    for (let minute = 100; minute < 300; minute += 10) {
      fixture.write()
      fixture.until(minute, 105)
    }
    expect(fixture.thresholds.at(-1)).toBe(105)
    fixture.write()
    fixture.until(302)
    expect(fixture.thresholds.at(-1)).toBeGreaterThan(290)
  })

  it('waits for a reader for at most a day, and not at all if the disk is full', () => {
    const day = limits.historyPinMsMax / MINUTE_MS
    const fixture = new Fixture()
    fixture.minute = 100
    for (let minute = 100; minute < 100 + 1.2 * day; minute += 10) {
      fixture.write()
      fixture.until(minute, 105)
      if (minute < 100 + day) expect(fixture.thresholds.at(-1) ?? 0).toBeLessThanOrEqual(105)
    }
    expect(fixture.thresholds.at(-1)).toBeGreaterThan(105)
    expect(fixture.thresholds.at(-1)).toBeLessThan(100 + 0.2 * day)
    fixture.isLocalDiskFull = true
    fixture.until(fixture.minute, 105)
    expect(fixture.thresholds.at(-1)).toBeGreaterThan(fixture.minute - 25)
  })

  it('is held back for readers on a follower that has just started', () => {
    const fixture = new Fixture()
    fixture.minute = 108
    fixture.replica.isLeader = false
    fixture.until(109, 100)
    expect(new Set(fixture.reportedReads)).toEqual(new Set([at(100)]))
  })

  it('is not held back by a former leader that only did not know its readers', () => {
    const fixture = new Fixture()
    fixture.retention.readers.markUnknown()
    fixture.replica.isLeader = false
    fixture.until(2)
    expect(fixture.reportedReads).toEqual([])
  })

  it('does not rise until a new leader knows of readers on other replicas', () => {
    const fixture = new Fixture()
    fixture.minute = 100
    fixture.write()
    fixture.until(108)
    fixture.minute = 120
    fixture.retention.readers.markUnknown()
    fixture.until(120)
    expect(fixture.thresholds).toEqual([])
    fixture.until(122)
    expect(fixture.thresholds).toHaveLength(1)

    fixture.replica.isLeader = false
    fixture.write()
    fixture.until(125, 121)
    expect(fixture.reportedReads).toEqual([])
    fixture.until(130, 121)
    expect(new Set(fixture.reportedReads)).toEqual(new Set([at(121)]))
  })
})

describe('the session expiry threshold', () => {
  const small: Partial<LimitValues> = { sessionRetentionMs: 10_000, historyRetentionMs: 10_000, readPinMs: 1_000 }

  async function changeLogOf(harness: StoreHarness): Promise<readonly ChangeLogRecord[]> {
    let found: readonly ChangeLogRecord[] | null = null
    const { clock } = harness.replica(DATA)
    harness.state.readChangeLog({ range: DATA, from: v(0), to: clock, bytesMax: 1e9 }, (records) => {
      found = records
    })
    await harness.runWhile(() => found === null)
    return found!
  }

  it('advances while a session stays active, deleting the change log and rejecting expired retries', async () => {
    const harness = await StoreHarness.open({ limits: small })
    const client = new Client()
    await harness.waitForLeadership(DATA)
    const early = put('a', 'early', { origin: origin('other', 1) })
    await harness.submitAndWait(client, early)
    let firstSent = client.version(early)
    for (let sequence = 1; sequence <= 100; sequence++) {
      const busy = put('a', `${sequence}`, { origin: origin('busy', sequence, { lowestPending: sequence, firstSent }) })
      await harness.submitAndWait(client, busy)
      firstSent = client.version(busy)
      await harness.runFor(500)
    }
    const changeLog = await changeLogOf(harness)
    // Ten seconds, a tenth more, and the five seconds between two checks.
    expect(changeLog.length).toBeLessThan(2 * 18)
    expect(changeLog.length).toBeGreaterThan(2 * 10)
    const again = { ...early, id: early.id + 1_000_000 }
    await harness.submitAndWait(client, again)
    expect(client.outcome(again)).toBe('SESSION_EXPIRED')
    const read = get(['a'])
    await harness.submitAndWait(client, read)
    expect(client.values(read)).toEqual(['100'])
  })

  it('advances if a range has too many outcomes, and retries of the dropped ones are rejected', async () => {
    const harness = await StoreHarness.open({ limits: { sessionOutcomesMax: 8 } })
    const client = new Client()
    const { machine } = await harness.waitForLeadership(DATA)
    const requests = Array.from({ length: 9 }, (_, at) => put('a', `${at}`, { origin: origin(`writer-${at}`, 1) }))
    for (const request of requests.slice(0, 8)) await harness.submitAndWait(client, request)
    await harness.runFor(1_000)
    expect(machine.sessions.size).toBe(8)
    await harness.submitAndWait(client, requests[8]!)
    await harness.runWhile(() => machine.sessions.size > 8, 1_000)
    expect(machine.sessions.size).toBe(6)
    expect(machine.sessions.threshold).toBe(client.version(requests[3]!))
    await harness.runFor(1_000)
    expect(machine.sessions.size).toBe(6)

    const [old, kept] = [requests[0]!, requests[5]!].map((request) => ({ ...request, id: request.id + 1_000_000 }))
    await harness.submitAndWait(client, old!, kept!)
    expect(client.outcome(old!)).toBe('SESSION_EXPIRED')
    expect(client.reply(kept!)).toEqual({ ...client.reply(requests[5]!), id: kept!.id })
  })
})
