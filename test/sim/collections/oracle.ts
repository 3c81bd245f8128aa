/** Replays the programs of each box on plain maps, in the order of its log. It never looks at a stored row or position. */
import { isDeepStrictEqual } from 'node:util'
import { ON_PURPOSE } from '../entities/model.js'
import type { World } from '../entities/world.js'
import type { Report } from './model.js'
import { type CollectionName, execute, IDS, type Program, type Programs, type Row } from './programs.js'
import type { LoggedCommit } from './store.js'

interface Contents extends Record<CollectionName, Map<number, Row>> {
  events: number
  lastSeq: number
}

/** A box after one of its commits. */
export interface BoxState {
  readonly revision: number
  readonly timeMs: number
  /** It still has the rows that have expired. */
  readonly contents: Contents
  /** The token of the program that the commit has run. */
  readonly token: number | null
  /** The revision that the commit has restored. */
  readonly restored: number | null
}

const empty = (): Contents => ({ lines: new Map(), items: new Map(), leases: new Map(), events: 0, lastSeq: 0 })

export function isOverdue({ $expiresAt = Number.POSITIVE_INFINITY }: Row, timeMs: number): boolean {
  return $expiresAt <= timeMs
}

export class Oracle {
  /** The states of each box, beginning with the one before its first commit. */
  readonly states: ReadonlyMap<string, BoxState[]> = new Map(
    IDS.map((id) => [id, [{ revision: 0, timeMs: 0, contents: empty(), token: null, restored: null }]]),
  )
  /** What each call or message has seen, by its token. Null if it has thrown. */
  readonly reports = new Map<number, Report | null>()
  readonly #world: World
  readonly #programs: Programs
  /** The timers and messages of the programs that have succeeded. */
  readonly #caused = new Set<number>()

  constructor(world: World, programs: Programs, commits: readonly LoggedCommit[]) {
    this.#world = world
    this.#programs = programs
    for (const commit of commits) this.#apply(commit)
  }

  /** Checks that no timer or message has outlived a handler that was rolled back. */
  *auditCauses(called: ReadonlySet<number>): Generator<string> {
    for (const { token } of [...this.states.values()].flat()) {
      if (token !== null && !called.has(token) && !this.#caused.has(token))
        yield `program ${token} has run, although the handler that caused it has not committed`
    }
  }

  #apply(commit: LoggedCommit): void {
    const { id, revision, timeMs, restored, deleted } = commit
    const states = this.states.get(id)!
    const token = this.#tokenOf(commit)
    let { contents } = states.at(-1)!
    if (restored !== undefined) {
      const before = contents
      contents = states.find((state) => state.revision === restored.revision)!.contents
      this.#world.count(before.lastSeq === 0 && contents.lastSeq > 0 ? 'restores with rows' : 'other restores')
    } else if (token !== null) contents = this.#run(commit, this.#programs.get(token), contents)
    // A handler that deletes a box which does not exist yet has no `deleted` in its commit.
    if (deleted || (token !== null && this.#programs.get(token).ending === 'delete')) {
      this.#world.count('deletions')
      contents = empty()
    }
    states.push({ revision, timeMs, contents, token, restored: restored?.revision ?? null })
  }

  #tokenOf(commit: LoggedCommit): number | null {
    const { call, fired, outcome } = commit
    if (call === undefined) return fired?.startsWith('later:') ? Number(fired.slice('later:'.length)) : null
    // A caller that has given up makes sure that its call never runs.
    if (call.name === ':cancel') return null
    const report = reportOf(commit)
    const [, thrown] = new RegExp(`program (\\d+) has ${ON_PURPOSE}`).exec(JSON.stringify(outcome)) ?? []
    if (report === null && thrown === undefined) {
      this.#report(commit, `failed with ${JSON.stringify(outcome)}`)
      return null
    }
    const token = report?.token ?? Number(thrown)
    if (this.reports.has(token)) this.#report(commit, `ran program ${token} again`)
    this.reports.set(token, report)
    return token
  }

  #run(commit: LoggedCommit, program: Program, before: Contents): Contents {
    if (program.ending === 'throw') return before
    const world = this.#world
    const { timeMs } = commit
    const { ttlMs, seen } = reportOf(commit)!
    const after = structuredClone(before)
    const caused: number[] = []
    const expected = execute(program, {
      events: before.events,
      get(of, key) {
        const row = after[of].get(key)
        if (row === undefined) return undefined
        world.count(isOverdue(row, timeMs) ? 'gets of expired rows' : 'gets of rows')
        return isOverdue(row, timeMs) ? undefined : row
      },
      put: (of, row) =>
        after[of].set(row.seq ?? row.key!, of === 'leases' ? { ...row, $expiresAt: timeMs + ttlMs } : row),
      delete: (of, key) => after[of].delete(key),
      append(row) {
        const seq = ++after.lastSeq
        after.lines.set(seq, { ...row, seq })
        return seq
      },
      emit: () => after.events++,
      setTimer: (token) => caused.push(token),
      send: (token) => caused.push(token),
    })
    world.count(commit.call === undefined ? 'timers' : 'commands')
    if (!isDeepStrictEqual(seen, expected))
      this.#report(
        commit,
        `ran ${JSON.stringify(program)}, and saw ${JSON.stringify(seen)}, not ${JSON.stringify(expected)}`,
      )
    if (program.ending === 'reject') return before
    for (const token of caused) this.#caused.add(token)
    return after
  }

  #report({ id, revision, timeMs }: LoggedCommit, problem: string): void {
    this.#world.report([`commit ${revision} of box/${id}, at ${timeMs}, ${problem}`])
  }
}

function reportOf({ outcome, events }: LoggedCommit): Report | null {
  if (outcome === undefined) return events!.at(-1)![1] as Report
  const { reply, details } = outcome as { reply?: Report; details?: Report }
  return reply ?? details ?? null
}
