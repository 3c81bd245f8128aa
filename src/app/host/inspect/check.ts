import { APP_KEY_TAG } from '../../../common/base/app-keys.js'
import { expectOptions, invalidArgument } from '../../../common/base/arguments.js'
import type { Entry, Holdfast } from '../../../client/types.js'
import { type Definition, definitionsIn, expectName } from '../../entity/definition.js'
import { messageOf } from '../../entity/outcome.js'
import { type Commit, type GroupKey, groupNumber, type Head, type Index, nameOf, type OwedMessage, type Parked, type RowKey, type SetAside, type Snapshot, shardOfRow } from '../../entity/rows.js'
import type { Message } from '../../entity/types.js'
import { anyWorkflow } from '../../workflow/workflow.js'
import { readRoster } from '../routing/directory.js'
import { LogCheck } from './check-log.js'
import { MarksCheck } from './check-marks.js'

export interface CheckOptions {
  /** Definitions, as for `open`. With them each snapshot is compared with the fold of the events before it. */
  readonly runs?: readonly object[] | undefined
  /** Called for each entity, to check invariants of your own. Entities of one range are seen at the same moment. */
  readonly each?: ((entity: CheckedEntity) => void) | undefined
}

export interface CheckedEntity {
  readonly kind: string
  readonly id: string
  /** Its last commit. */
  readonly n: number
  /** Undefined without its definition. */
  readonly state: unknown
  /** The messages that it owes. The receiver may have run one already: then its `id` is among that one's `calls`. */
  readonly messages: readonly (Message & { readonly id: string })[]
  /** The ids of the calls in its history, with the numbers of their commits. */
  readonly calls: ReadonlyMap<string, number>
  /** The ids among `calls` that were refused or failed, and so changed nothing. */
  readonly refused: ReadonlySet<string>
}

export interface CheckResult {
  entities: number
  commits: number
  /** Rows that contradict each other; the first thousand. */
  readonly problems: string[]
  /** What waits for a person: parked entities, stuck runs and messages, and what was set aside; the first thousand. */
  readonly warnings: string[]
}

const LINES_MAX = 1_000
const STUCK_MS = 20_000

/**
 * Checks the rows of an app, also while it runs: logs without gaps, no call twice, no timer early or twice, snapshots
 * that match their logs, a wake row for all that is owed, indexes and counts that match the runs. Reads the whole history.
 * @throws HoldfastError INVALID_ARGUMENT, if there is no such app.
 */
export async function check(db: Holdfast, app: string, options: CheckOptions = {}): Promise<CheckResult> {
  expectName('app', app)
  expectOptions(options, { runs: 'an array or nothing', each: 'a function or nothing' })
  const definitions = definitionsIn(options.runs ?? [])
  const { kinds, hosts } = await readRoster(db, app)
  const nowMs = Math.max(0, ...[...hosts.values()].map(({ writtenMs }) => writtenMs))
  if (kinds.size === 0) throw invalidArgument('app', app, 'the name of an app that a host has opened')
  const result: CheckResult = { entities: 0, commits: 0, problems: [], warnings: [] }
  let group = null as GroupCheck | null
  // A group lies in one range, so a scan sees it at one moment. Numbers sort after all names of kinds.
  for await (const row of db.scan({ start: [[APP_KEY_TAG, app, '']], end: [[APP_KEY_TAG, app, -Number.MAX_VALUE]], reverse: true })) {
    const key = shardOfRow(row.key as RowKey)
    const [, kind, number] = key
    const stored = kinds.get(kind)
    if (stored === undefined) continue
    if (group?.key[1] !== kind || group.key[2] !== number) {
      group?.finish()
      const definition = stored.type === 'workflow' ? anyWorkflow(kind) : definitions.get(kind)
      group = new GroupCheck(key, { groups: stored.groups, definition, each: options.each, result, nowMs })
    }
    group.take(row)
  }
  group?.finish()
  return result
}

interface Context extends Pick<CheckOptions, 'each'> {
  readonly groups: number
  /** When a host last reported. */
  readonly nowMs: number
  readonly definition: Definition | undefined
  readonly result: CheckResult
}

/** Takes the rows of a group in descending order: indexes, then each log from its oldest row, then the head. */
class GroupCheck {
  readonly key: GroupKey
  readonly #context: Context
  readonly #listed = new Set<string>()
  readonly #wakes = new Map<string, number>()
  readonly #marks = new MarksCheck()
  #head: Head | undefined
  #log: LogCheck | null = null
  #newestVersion = 0
  #headVersion = 0

  constructor(key: GroupKey, context: Context) {
    this.key = key
    this.#context = context
  }

  take({ key, value, version }: Entry): void {
    const [, id, ...rest] = key as RowKey
    if (id !== this.#log?.key.id) this.#finishLog()
    try {
      if (id === undefined) [this.#head, this.#headVersion] = [value as Head, version]
      else if (typeof id !== 'string') this.#takeIndex((id as [Index])[0], rest, value)
      else if (rest.length === 0) this.#note('warnings', id, `parked: ${(value as Parked).reason}`)
      else this.#takeLog(id, rest, value, version)
    } catch (error) {
      this.#note('problems', String(id), `the row ${rest.join()} is malformed: ${messageOf(error)}`)
    }
  }

  finish(): void {
    this.#finishLog()
    for (const id of new Set([...this.#listed, ...this.#wakes.keys()])) this.#note('problems', id, 'it has no log')
    for (const problem of this.#marks.finish(this.#head)) this.#note('problems', '*', `group ${this.key[2]} ${problem}`)
    if (this.#newestVersion > this.#headVersion) {
      this.#note('problems', '*', `group ${this.key[2]} has rows that were written without its head`)
    }
  }

  #takeIndex(index: Index, rest: RowKey, value: unknown): void {
    const id = rest[index === 'wake' ? 1 : 0] as string
    if (index === 'all') this.#listed.add(id)
    else if (index === 'is' || index === 'busy') this.#marks.found([index, ...rest])
    else if (index === 'held') this.#note('warnings', '*', `commit ${rest[1]} of ${id} is set aside`)
    else if (index === 'wake') {
      if (this.#wakes.has(id)) this.#note('problems', id, 'it has two wake rows')
      this.#wakes.set(id, rest[0] as number)
    } else if (index === 'aside') {
      const { message, outcome } = value as SetAside
      this.#note('warnings', id, `${describe(message)} was set aside: ${Object.values(outcome).join(': ')}`)
    }
  }

  #takeLog(id: string, [minusN, state]: RowKey, value: unknown, version: number): void {
    const { definition, result } = this.#context
    this.#log ??= new LogCheck({ group: this.key, id }, definition, (text) => this.#note('problems', id, text))
    this.#newestVersion = Math.max(this.#newestVersion, version)
    if (state !== undefined) return this.#log.takeSnapshot(-(minusN as number), value as Snapshot)
    result.commits++
    this.#log.takeCommit(-(minusN as number), value as Commit)
  }

  #finishLog(): void {
    const log = this.#log
    if (log === null) return
    this.#log = null
    const { groups, each, result } = this.#context
    const { owed, n, calls, refused } = log
    const { id } = log.key
    const report = (problem: string) => this.#note('problems', id, problem)
    const { state, listing = null } = log.finish() ?? {}
    const wake = this.#wakes.get(id) ?? null
    const firstMs = owed?.wakeNeeded(1) ?? null
    this.#wakes.delete(id)
    if (groupNumber(id, groups) !== this.key[2]) report(`it does not belong in group ${this.key[2]}`)
    if (listing?.is === 'stuck') this.#note('warnings', id, 'the run is stuck')
    if (listing !== null) this.#marks.expect(id, listing)
    else if (!this.#listed.delete(id)) report('it is missing from the index')
    if (firstMs !== null && (wake === null || wake > firstMs)) report('no wake row comes before what it owes')
    else if (owed !== null && wake !== owed.wake) report(`its wake row is at ${wake}, but by its log at ${owed.wake}`)
    const [oldest] = owed?.messages.values() ?? []
    if (oldest !== undefined && this.#context.nowMs - oldest.since > STUCK_MS) {
      this.#note('warnings', id, `${describe(oldest)} is not delivered yet; the log of its host says why`)
    }
    result.entities++
    each?.({ kind: this.key[1], id, n, state, calls, refused, messages: [...(owed?.messages.values() ?? [])] })
  }

  #note(list: 'problems' | 'warnings', id: string, text: string): void {
    const lines = this.#context.result[list]
    if (lines.length < LINES_MAX) lines.push(`${nameOf({ group: this.key, id })}: ${text}`)
  }
}

function describe({ name, kind, to, n }: OwedMessage): string {
  return `the message ${name} to ${kind}/${to} of commit ${n}`
}
