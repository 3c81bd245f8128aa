import type { Definition } from '../../entity/definition.js'
import { appLimits } from '../../entity/limits.js'
import { Machine } from '../../entity/machine.js'
import { messageOf } from '../../entity/outcome.js'
import { Owed } from '../../entity/owed.js'
import { diff } from '../../entity/patch.js'
import { type Commit, type EntityKey, originOf, type Snapshot } from '../../entity/rows.js'

/** Checks the log of one entity, oldest row first. It holds the commits since the last snapshot, and the ids of calls. */
export class LogCheck {
  readonly key: EntityKey
  /** The last commit. */
  n = 0
  /** Null before the first snapshot. */
  owed: Owed | null = null
  /** Ids of the calls so far, with their commits. */
  readonly calls = new Map<string, number>()
  /** Those of them that were refused or failed. */
  readonly refused = new Set<string>()
  readonly #definition: Definition | undefined
  readonly #report: (problem: string) => void
  #at = 0
  #snapshot: Snapshot | null = null
  #next: { readonly n: number; readonly snapshot: Snapshot } | null = null
  #commits: Commit[] = []

  constructor(key: EntityKey, definition: Definition | undefined, report: (problem: string) => void) {
    this.key = key
    this.#definition = definition
    this.#report = report
  }

  /** It comes before its commit. */
  takeSnapshot(n: number, snapshot: Snapshot): void {
    this.#expectNoSnapshot()
    this.#next = { n, snapshot }
  }

  takeCommit(n: number, commit: Commit): void {
    const { at, call, outcome = {}, fired, settled } = commit
    const report = (problem: string) => this.#report(`commit ${n} ${problem}`)
    if (this.n > 0 && n !== this.n + 1) report(`follows commit ${this.n}`)
    if (at < this.#at) report('has an earlier time than the one before it')
    if (call !== undefined && this.calls.has(call.id)) report(`repeats the call of commit ${this.calls.get(call.id)}`)
    if (call !== undefined) this.calls.set(call.id, n)
    if (call !== undefined && ('refused' in outcome || 'failed' in outcome)) this.refused.add(call.id)
    if (commit.isOrigin) this.#compare(originOf(commit))
    if (this.owed !== null) {
      const dueMs = fired === undefined ? at : this.owed.timers.get(fired)
      if (dueMs === undefined || at < dueMs) report(`fires the timer ${fired}, which was not due`)
      if (settled !== undefined && !this.owed.messages.has(settled)) report(`settles ${settled}, which was not owed`)
      this.owed.apply(commit)
      this.#commits.push(commit)
    }
    this.n = n
    this.#at = at
    if (this.#next?.n !== n) return
    this.#compare(this.#next.snapshot)
    this.#next = null
  }

  /** Returns the entity after its last commit, if there is a definition that can fold it. */
  finish(): Machine | undefined {
    this.#expectNoSnapshot()
    if (this.#snapshot === null && this.n > 0) this.#report('its log has no snapshot')
    return this.#fold()
  }

  #expectNoSnapshot(): void {
    if (this.#next !== null) this.#report(`snapshot ${this.#next.n} has no commit`)
  }

  #compare(snapshot: Snapshot): void {
    const owed = new Owed(snapshot)
    const listed = ({ timers, messages, wake }: Owed) => [Object.fromEntries(timers), [...messages.values()], wake]
    if (this.owed !== null && diff(listed(this.owed), listed(owed)).length > 0) {
      this.#report(`snapshot ${this.n} does not owe what the commits before it do`)
    }
    const state = snapshot.shape === this.#definition?.shape ? this.#fold()?.state : undefined
    const [difference] = state === undefined ? [] : diff(state, snapshot.state)
    if (difference !== undefined) {
      const causes = 'a command or view changes the state, or a reducer was changed or is not deterministic'
      this.#report(`snapshot ${this.n} differs from the fold of the log at ${difference.path}: ${causes}`)
    }
    this.owed = owed
    this.#snapshot = snapshot
    this.#commits = []
  }

  #fold(): Machine | undefined {
    if (this.#definition === undefined || this.#snapshot === null) return undefined
    const sizes = { snapshotBytes: 0, commitBytes: 0 }
    const tail = { snapshot: this.#snapshot, commits: this.#commits, n: this.n, at: this.#at, ...sizes }
    try {
      return new Machine(this.#definition, this.key, tail, appLimits)
    } catch (error) {
      this.#report(messageOf(error))
      return undefined
    }
  }
}
