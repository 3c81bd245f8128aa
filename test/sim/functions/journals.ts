import type { RowKey } from '../../../src/app/model/entity/rows.js'
import { decode } from '../../../src/app/model/entity/values/values.js'
import type { JournalEntry, StoredOutcome, StoredTurn } from '../../../src/app/model/workflow/rows/journal.js'
import { decodeKey } from '../../../src/client/data/keys.js'
import type { Key } from '../../../src/common/base/ids.js'
import { KEYSPACES, storedKey } from '../../../src/common/base/keyspace.js'
import type { World } from '../entities/world.js'

export interface IndexedTurn extends StoredTurn {
  /** Its position in the journal of its round. */
  readonly index: number
  /** How many turns the run had taken before, in all rounds and including withdrawn ones. */
  readonly ordinal: number
  /** A restart has made the function receive this outcome again. */
  readonly isRedelivery: boolean
}

interface Round {
  readonly entries: JournalEntry[]
  /** The results that have rows of their own, by step number. */
  readonly values: Map<number, unknown>
}

/**
 * All journal rows that the store has ever applied, including those of erased rounds. It does not use the host's code
 * for reading journals.
 */
export class Journals {
  readonly #world: World
  readonly #rounds = new Map<string, Round>()
  readonly #keys: Key[] = []
  #keysSeen = 0

  constructor(world: World) {
    this.#world = world
  }

  /** Returns the entries of a round that are committed now. */
  entriesOf(runId: string, round: number): readonly JournalEntry[] {
    const keys = this.#world.cluster.records.keysWithPrefix(storedKey(KEYSPACES.tuple, ''))
    for (const key of keys.slice(this.#keysSeen)) this.#addRow(key)
    this.#keysSeen = keys.length
    return this.#round(runId, round).entries
  }

  /** Returns the turns that were valid before each restart, and last those that are valid now. */
  historiesOf(runId: string, round: number): IndexedTurn[][] {
    const stored = this.#round(runId, round)
    const histories: IndexedTurn[][] = []
    const earlier = Array.from({ length: round }, (_, each) => this.entriesOf(runId, each)).flat()
    let ordinal = earlier.filter((entry) => !('withdraws' in entry)).length
    let turns: IndexedTurn[] = []
    for (const [index, entry] of this.entriesOf(runId, round).entries()) {
      if ('withdraws' in entry) {
        if (entry.andLater) histories.push(turns)
        turns = turns.filter((turn) => (entry.andLater ? turn.index < entry.withdraws : turn.index !== entry.withdraws))
        continue
      }
      const isRedelivery = entry.outcome?.entry !== undefined
      turns.push({
        ...entry,
        index,
        ordinal,
        isRedelivery,
        ...(entry.outcome && { outcome: withValue(stored, entry.outcome) }),
      })
      ordinal++
    }
    return [...histories, turns]
  }

  *rewrittenRows(): Generator<string> {
    for (const key of this.#keys) {
      const puts = this.#world.cluster.records.recordsOf(key).filter(({ value }) => value !== null)
      if (puts.length > 1) yield `the journal row ${JSON.stringify(decodeKey(key))} was written ${puts.length} times`
    }
  }

  #addRow(key: Key): void {
    const [, index, runId, , round, kind, number] = decodeKey(key) as unknown as [
      unknown,
      RowKey,
      string,
      number,
      number,
      string,
      number,
    ]
    if (index?.[0] !== 'journal') return
    this.#keys.push(key)
    const row = decode<unknown[]>(this.#world.cluster.records.recordsOf(key)[0]!.value!)
    const { entries, values } = this.#round(runId, round)
    if (kind === 'values') values.set(number, row[0])
    if (kind !== 'entries') return
    for (const [offset, entry] of row.entries()) {
      if (number + offset in entries) this.#world.report([`entry ${number + offset} of ${runId} was committed twice`])
      entries[number + offset] = entry as JournalEntry
    }
  }

  #round(runId: string, round: number): Round {
    const name = `${runId} ${round}`
    if (!this.#rounds.has(name)) this.#rounds.set(name, { entries: [], values: new Map() })
    return this.#rounds.get(name)!
  }
}

/** An outcome that a restart delivers again refers to its earlier delivery. */
function withValue(round: Round, outcome: StoredOutcome): StoredOutcome {
  if (outcome.entry !== undefined) return withValue(round, (round.entries[outcome.entry] as StoredTurn).outcome!)
  return outcome.isSpilled ? { ...outcome, value: round.values.get(outcome.node) } : outcome
}
