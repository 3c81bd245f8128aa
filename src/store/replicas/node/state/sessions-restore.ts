import type { RangeId, Version } from '../../../../common/base/ids.js'
import { maxVersion } from '../../../../common/base/version.js'
import type { SessionTable } from '../../../kv/sessions.js'
import type { RangeStateMachine } from '../../../kv/state-machine.js'
import type { ChangeLogRecord } from '../../../kv/types.js'
import type { ChangeLogSpan, StateStore } from '../../../storage/types.js'
import { reportMissingRecord } from '../../base/state/change-log-links.js'
import { sessionChangeLog } from '../../base/state/slices.js'

// A range's session table holds the outcomes of recent requests, to deduplicate retries. It lives only in memory, and
// is rebuilt from the change log, which stores the outcomes of each applied entry.
//
// Outcomes from before a split are in the parent's change log. If B was split off A at version 100, B replays two
// slices: A's log up to 100, and then its own. A needs that first slice too, so it is read once for both.

/** Each read holds a LevelDB iterator and its buffers. */
const CONCURRENT_READS_MAX = 64

type ChangeLogSource = Pick<StateStore, 'forEachChangeLogRecord' | 'readChangeLog'>

/** How far the session table of one state machine is rebuilt. */
class Replay {
  readonly machine: RangeStateMachine
  /** Whether a read of one of its slices has failed. The later slices are still replayed. */
  isCorrupt = false
  /** The version of the first record that was found to have vanished, if any. */
  firstMissing: Version | null = null
  /** The slices that remain to be replayed, oldest first. */
  readonly slices: ChangeLogSpan[]
  /** The version up to which records have been replayed. */
  upTo: Version

  constructor(machine: RangeStateMachine) {
    this.machine = machine
    this.slices = [...sessionChangeLog(machine.bookkeeping)]
    this.upTo = this.slices[0]?.from ?? machine.bookkeeping.clock
  }

  get nextSlice(): ChangeLogSpan {
    return this.slices[0]!
  }

  add(record: ChangeLogRecord): void {
    this.checkLink(record.previous.version)
    this.upTo = record.timestamp
    this.machine.restore(record)
  }

  /** Each record links to the one before it. A link to a record that was not replayed means that it has vanished. */
  checkLink(link: Version): void {
    if (link > this.upTo) this.firstMissing ??= link
  }
}

/**
 * Rebuilds the session tables of many state machines, and passes `done` those whose change logs were corrupt or lacked
 * a record.
 */
export function restoreAllSessions(
  state: ChangeLogSource,
  machines: readonly RangeStateMachine[],
  done: (incomplete: ReadonlySet<RangeStateMachine>) => void,
): void {
  const replays = machines.map((machine) => new Replay(machine))
  const reads = new ChangeLogReads(state, replays, () => {
    // No record links to the last one, but the range's metadata does.
    for (const replay of replays) replay.checkLink(replay.machine.bookkeeping.lastLogged)
    const corrupt = replays.filter(({ isCorrupt }) => isCorrupt)
    const withGaps = replays.filter(({ isCorrupt, firstMissing }) => !isCorrupt && firstMissing !== null)
    const incomplete = new Set([...corrupt, ...withGaps].map(({ machine }) => machine))
    reportGaps(state, withGaps, () => done(incomplete))
  })
  reads.start()
}

/**
 * Decides in which order the change logs are read. Each replay must get its slices oldest first. To be read only once,
 * a shared change log waits until it is next in line for every replay that needs it. This cannot deadlock, because no
 * range is its own ancestor.
 */
class ChangeLogReads {
  readonly #state: ChangeLogSource
  readonly #replays: readonly Replay[]
  readonly #done: () => void
  /** For each range's change log, how many replays need it, and those for which it is next in line. */
  readonly #logs = new Map<RangeId, { neededBy: number; readonly waiting: Replay[] }>()
  /** The reads that may start. Each is a group of replays whose next slices are in the same change log. */
  readonly #ready: (readonly Replay[])[] = []
  #readsInFlight = 0
  #finishedReplays = 0

  constructor(state: ChangeLogSource, replays: readonly Replay[], done: () => void) {
    this.#state = state
    this.#replays = replays
    this.#done = done
    for (const { range } of replays.flatMap(({ slices }) => slices))
      this.#logs.getOrInsert(range, { neededBy: 0, waiting: [] }).neededBy++
  }

  start(): void {
    for (const replay of this.#replays) this.#queueNextSlice(replay)
    this.#startReads()
  }

  #queueNextSlice(replay: Replay): void {
    if (replay.slices.length === 0) {
      this.#finishedReplays++
      return
    }
    const { neededBy, waiting } = this.#logs.get(replay.nextSlice.range)!
    waiting.push(replay)
    if (waiting.length < neededBy) return
    // A shared read assumes that the tables have the same history so far, which a failed read has left in doubt.
    if (waiting.some(({ isCorrupt }) => isCorrupt)) this.#queueSeparately(waiting)
    else this.#ready.push(waiting)
  }

  #queueSeparately(group: readonly Replay[]): void {
    for (const replay of group) this.#ready.push([replay])
  }

  #startReads(): void {
    if (this.#finishedReplays === this.#replays.length) return this.#done()
    while (this.#readsInFlight < CONCURRENT_READS_MAX && this.#ready.length > 0) {
      const group = this.#ready.pop()!
      this.#readsInFlight++
      const onRead = (isIntact: boolean) => this.#onRead(group, isIntact)
      if (group.length > 1) readTogether(this.#state, group, onRead)
      else readAlone(this.#state, group[0]!, onRead)
    }
  }

  #onRead(group: readonly Replay[], isIntact: boolean): void {
    this.#readsInFlight--
    if (!isIntact && group.length > 1) {
      // The damage may lie outside the slices of some of them, so each tries again with only its own.
      this.#queueSeparately(group)
    } else {
      for (const replay of group) {
        if (!isIntact) replay.isCorrupt = true
        replay.slices.shift()
        this.#queueNextSlice(replay)
      }
    }
    this.#startReads()
  }
}

function readAlone(state: ChangeLogSource, replay: Replay, done: (isIntact: boolean) => void): void {
  state.forEachChangeLogRecord(replay.nextSlice, (record) => replay.add(record), done)
}

/**
 * Replays one change log for several ranges that descend from its range. They share their history up to this point, so
 * the session table with the lowest expiry threshold contains all the others. The records are replayed into a clone of
 * that table, and each range gets a copy at the version where it was split off. If the change log is corrupt or has a
 * broken link, no table is changed.
 */
function readTogether(state: ChangeLogSource, group: readonly Replay[], done: (isIntact: boolean) => void): void {
  const fullest = group.reduce((a, b) => (b.machine.sessions.threshold < a.machine.sessions.threshold ? b : a))
  const ends = group.map(({ nextSlice }) => nextSlice.to)
  const shared = new SharedTable(fullest, ends)
  const slice = { ...fullest.nextSlice, to: ends.reduce((a, b) => maxVersion(a, b)) }
  const onRead = (isIntact: boolean): void => {
    if (!isIntact || shared.hasBrokenLink) return done(false)
    for (const replay of group) {
      const { table, upTo } = shared.asOf(replay.nextSlice.to)
      replay.machine.restoreFrom(table)
      replay.upTo = maxVersion(replay.upTo, upTo)
    }
    done(true)
  }
  state.forEachChangeLogRecord(slice, (record) => shared.add(record), onRead)
}

/** A session table, and the version up to which records have been replayed into it. */
interface ReplayedTable {
  readonly table: SessionTable
  readonly upTo: Version
}

/** The session table of a shared read. It keeps a copy of itself at each version where a slice ends. */
class SharedTable {
  hasBrokenLink = false
  readonly #table: SessionTable
  #upTo: Version
  /** The ends that no record has passed yet, with the earliest last. */
  readonly #endsAhead: Version[]
  readonly #copies = new Map<Version, ReplayedTable>()

  constructor(startFrom: Replay, ends: readonly Version[]) {
    this.#table = startFrom.machine.sessions.clone()
    this.#upTo = startFrom.upTo
    this.#endsAhead = [...new Set(ends)].sort((a, b) => b - a)
  }

  add({ timestamp, outcomes, previous }: ChangeLogRecord): void {
    // No record passes the latest end, so the list never runs empty.
    while (this.#endsAhead.at(-1)! < timestamp) {
      const end = this.#endsAhead.pop()!
      this.#copies.set(end, { table: this.#table.clone(), upTo: this.#upTo })
    }
    if (previous.version > this.#upTo) this.hasBrokenLink = true
    this.#upTo = timestamp
    for (const { origin, outcome } of outcomes) this.#table.record(origin, outcome)
  }

  /** The table at one of the ends. An end that no record has passed needs no copy. */
  asOf(end: Version): ReplayedTable {
    return this.#copies.get(end) ?? { table: this.#table, upTo: this.#upTo }
  }
}

/** Reports each replay's vanished record to the state store, which treats it like a corrupt one. Empties `replays`. */
function reportGaps(state: ChangeLogSource, replays: Replay[], done: () => void): void {
  const replay = replays.pop()
  if (replay === undefined) return done()
  const slices = sessionChangeLog(replay.machine.bookkeeping)
  const missing = { slices, timestamp: replay.firstMissing!, isRetained: () => true }
  reportMissingRecord(state, missing, () => reportGaps(state, replays, done))
}
