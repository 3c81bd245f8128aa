import { describe, expect, it } from 'vitest'
import type { Version } from '../../../src/common/base/ids.js'
import { type LimitValues, limits } from '../../../src/common/base/limits.js'
import { VERSION_TICKS_PER_MS } from '../../../src/common/base/version.js'
import type { Command, JournalRecord } from '../../../src/store/kv/types.js'
import type { Replica } from '../../../src/store/replicas/replica.js'
import { ThresholdAdvancer } from '../../../src/store/replicas/maintenance/threshold-advancer.js'
import { Retention } from '../../../src/store/replicas/maintenance/retention.js'
import type { Proposal } from '../../../src/store/replicas/writes/proposals.js'
import { Bench } from './bench.js'
import { Client, DATA, get, origin, put, v } from './requests.js'

const MINUTE_MS = 60_000
const at = (minutes: number) => (minutes * MINUTE_MS * VERSION_TICKS_PER_MS) as Version

describe('the collection floor', () => {
  /** One range whose commands are applied immediately. Minutes are those of log time. */
  class Scene {
    minute = 0
    isLocalDiskFull = false
    readonly told: Version[] = []
    readonly floors: number[] = []
    readonly retention = new Retention(limits, () => this.minute * MINUTE_MS, v(0))
    readonly replica = {
      range: DATA,
      leads: true,
      hasState: true,
      retention: this.retention,
      machine: { bookkeeping: { collectionFloor: v(0) }, sessions: { size: 0, floor: at(1e6) } },
      proposals: { offer: (proposal: Proposal) => this.#apply(proposal) },
    }
    readonly #duty = new ThresholdAdvancer({
      limits,
      replicas: new Map([[DATA, this.replica as unknown as Replica]]),
      markActive: () => {},
      diskSpace: this,
      reportReadToLeader: (_, version) => void this.told.push(version),
    })

    #apply(proposal: Proposal): boolean {
      const command: Command = proposal.make(at(this.minute))
      if (command.kind !== 'collectionFloor') throw new Error(`an unexpected ${command.kind}`)
      this.replica.machine.bookkeeping = { collectionFloor: command.floor }
      this.floors.push(Math.round((100 * command.floor) / at(1)) / 100)
      proposal.settle({ kind: 'done', version: command.version })
      return true
    }

    write(): void {
      this.retention.recordWrite(at(this.minute))
    }

    /**
     * Checks the floors every half minute until this minute. `reads`: somebody constantly reads at the version of this
     * minute.
     */
    until(minute: number, reads?: number): void {
      for (; this.minute <= minute; this.minute += 0.25) {
        if (reads !== undefined) this.retention.readers.record(at(reads))
        this.#duty.poll()
      }
    }
  }

  it('follows the time by the period for which history is kept, in steps that are worth a command', () => {
    const scene = new Scene()
    scene.minute = 100
    scene.write()
    scene.until(109.75)
    expect(scene.floors).toEqual([])
    for (let minute = 110; minute < 113; minute += 0.25) {
      scene.write()
      scene.until(minute)
    }
    expect(scene.floors).toEqual([100])
    scene.until(200)
    expect(scene.floors).toEqual([100, 110, 111, 112, 112.75])
  })

  it('stays after it has passed the last write, and on nodes that do not lead; what they saw counts when they do', () => {
    const scene = new Scene()
    scene.minute = 100
    scene.write()
    scene.until(200)
    expect(scene.floors).toEqual([100])
    scene.write()
    scene.replica.leads = false
    scene.until(300)
    expect(scene.floors).toEqual([100])
    scene.replica.leads = true
    scene.until(scene.minute)
    expect(scene.floors).toEqual([100, 200.25])
  })

  it('stays below a version that is read repeatedly', () => {
    const scene = new Scene()
    scene.minute = 100
    for (let minute = 100; minute < 300; minute += 10) {
      scene.write()
      scene.until(minute, 105)
    }
    expect(scene.floors.at(-1)).toBe(105)
    scene.write()
    scene.until(302)
    expect(scene.floors.at(-1)).toBeGreaterThan(290)
  })

  it('waits for a reader for at most a day, and not at all if the disk is full', () => {
    const day = limits.historyPinMsMax / MINUTE_MS
    const scene = new Scene()
    scene.minute = 100
    for (let minute = 100; minute < 100 + 1.2 * day; minute += 10) {
      scene.write()
      scene.until(minute, 105)
      if (minute < 100 + day) expect(scene.floors.at(-1) ?? 0).toBeLessThanOrEqual(105)
    }
    expect(scene.floors.at(-1)).toBeGreaterThan(105)
    expect(scene.floors.at(-1)).toBeLessThan(100 + 0.2 * day)
    scene.isLocalDiskFull = true
    scene.until(scene.minute, 105)
    expect(scene.floors.at(-1)).toBeGreaterThan(scene.minute - 25)
  })

  it('waits for readers of a replica that has just started and does not know what is old yet', () => {
    const scene = new Scene()
    scene.minute = 108
    scene.replica.leads = false
    scene.until(109, 100)
    expect(new Set(scene.told)).toEqual(new Set([at(100)]))
  })

  it('does not rise until a new leader knows of readers on other replicas', () => {
    const scene = new Scene()
    scene.minute = 100
    scene.write()
    scene.until(108)
    scene.minute = 120
    scene.retention.readers.markUnknown()
    scene.until(120)
    expect(scene.floors).toEqual([])
    scene.until(122)
    expect(scene.floors).toHaveLength(1)

    scene.replica.leads = false
    scene.write()
    scene.until(125, 121)
    expect(scene.told).toEqual([])
    scene.until(130, 121)
    expect(new Set(scene.told)).toEqual(new Set([at(121)]))
  })
})

describe('the session floor', () => {
  const small: Partial<LimitValues> = { sessionRetentionMs: 10_000, historyRetentionMs: 10_000, readPinMs: 1_000 }

  async function journalOf(bench: Bench): Promise<readonly JournalRecord[]> {
    let found: readonly JournalRecord[] | null = null
    const { clock } = bench.replica(DATA)
    bench.state.readChangeLog({ range: DATA, from: v(0), to: clock, bytesMax: 1e9 }, (records) => {
      found = records
    })
    await bench.runWhile(() => found === null)
    return found!
  }

  it('the journal goes while a session never pauses, and requests that it may have contained are refused', async () => {
    const bench = await Bench.open({ limits: small })
    const client = new Client()
    await bench.leads(DATA)
    const early = put('a', 'early', { origin: origin('other', 1) })
    await bench.ask(client, early)
    let firstSent = client.version(early)
    for (let sequence = 1; sequence <= 100; sequence++) {
      const busy = put('a', `${sequence}`, { origin: origin('busy', sequence, { lowest: sequence, firstSent }) })
      await bench.ask(client, busy)
      firstSent = client.version(busy)
      await bench.runFor(500)
    }
    const journal = await journalOf(bench)
    // Ten seconds, a tenth more, and the five seconds between two checks.
    expect(journal.length).toBeLessThan(2 * 18)
    expect(journal.length).toBeGreaterThan(2 * 10)
    const again = { ...early, id: early.id + 1_000_000 }
    await bench.ask(client, again)
    expect(client.said(again)).toBe('SESSION_EXPIRED')
    const read = get(['a'])
    await bench.ask(client, read)
    expect(client.values(read)).toEqual(['100'])
  })

  it('rises by command if a range has too many outcomes, and requests that may be among the forgotten ones are refused', async () => {
    const bench = await Bench.open({ limits: { sessionOutcomesMax: 8 } })
    const client = new Client()
    const { machine } = await bench.leads(DATA)
    const requests = Array.from({ length: 9 }, (_, at) => put('a', `${at}`, { origin: origin(`writer-${at}`, 1) }))
    for (const request of requests.slice(0, 8)) await bench.ask(client, request)
    await bench.runFor(1_000)
    expect(machine.sessions.size).toBe(8)
    await bench.ask(client, requests[8]!)
    await bench.runWhile(() => machine.sessions.size > 8, 1_000)
    expect(machine.sessions.size).toBe(6)
    expect(machine.sessions.floor).toBe(client.version(requests[3]!))
    await bench.runFor(1_000)
    expect(machine.sessions.size).toBe(6)

    const [old, kept] = [requests[0]!, requests[5]!].map((request) => ({ ...request, id: request.id + 1_000_000 }))
    await bench.ask(client, old!, kept!)
    expect(client.said(old!)).toBe('SESSION_EXPIRED')
    expect(client.reply(kept!)).toEqual({ ...client.reply(requests[5]!), id: kept!.id })
  })
})
