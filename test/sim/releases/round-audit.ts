/** Checks how the releases change the endless runs: by their options, and by a field that they add. */
import { isDeepStrictEqual as isEqual } from 'node:util'
import { type FunctionRun, isFinished, isFunctionRun } from '../../../src/app/model/workflow/state/run.js'
import { readRun } from '../../../src/app/runtime/storage/inspect/runs.js'
import type { Holdfast } from '../../../src/client/types.js'
import { APP } from '../entities/model.js'
import type { World } from '../entities/world.js'
import type { RoundOptions } from './releases.js'

/** The id of the endless run that has one round for each month. */
export const MONTHLY_RUN = 'endless-monthly'
/** This is less than a month, so that nearly every round is seen. */
const POLL_MS = 1_200

/** A round as it was stored when the audit read it. */
interface SeenRound {
  readonly round: number
  readonly options: RoundOptions
  readonly deadline: number | undefined
  readonly updatedAt: number
}

export class RoundAudit {
  readonly #world: World
  /** For each month, the options of the code that may have taken its first turn. Hosts of two releases can both try. */
  readonly #offered = new Map<number, RoundOptions[]>()
  readonly #begunMonths = new Set<number>()
  #memberSince: number | undefined

  constructor(world: World) {
    this.#world = world
  }

  onExecution(runId: string, month: number, options: RoundOptions): void {
    if (runId !== MONTHLY_RUN || this.#begunMonths.has(month)) return
    this.#offered.set(month, [...(this.#offered.get(month) ?? []), options])
  }

  /** Once a round has been given the added field, all later ones have it too, whichever release runs them. */
  onFirstStep(runId: string, { month, memberSince }: { month: number; memberSince?: number | undefined }): void {
    if (runId !== MONTHLY_RUN || this.#begunMonths.has(month)) return
    this.#begunMonths.add(month)
    this.#memberSince ??= memberSince
    if (memberSince !== this.#memberSince)
      this.#report(month, `has memberSince ${memberSince} instead of ${this.#memberSince}`)
  }

  /** Follows the run until it has ended. No description has a run's options, so this reads its state. */
  async follow(db: Holdfast): Promise<void> {
    const key = { shard: { app: APP, type: 'subscription', number: 0 }, id: MONTHLY_RUN }
    let previous: SeenRound | undefined
    for (;;) {
      await this.#world.sleep(POLL_MS)
      const run = await readRun(db, key).catch(ignoreMissingRun)
      if (!isFunctionRun(run) || run.function.entries === 0) continue
      if (isFinished(run.status)) return
      const seen = seenRoundOf(run)
      // The first round has the options of the definition that has started the run.
      if (seen.round > 0) this.#expectOffered(seen)
      if (previous !== undefined && seen.round <= previous.round + 1) this.#expectDeadline(previous, seen)
      previous = seen
    }
  }

  /** A round has the options of the code that took its first turn, and keeps them. */
  #expectOffered({ round, options }: SeenRound): void {
    const offered = this.#offered.get(round) ?? []
    if (offered.some((each) => isEqual(each, options))) return
    this.#report(round, `has the options ${JSON.stringify(options)}, but its code had ${JSON.stringify(offered)}`)
  }

  /** An unchanged `runTimeout` keeps its deadline, and a changed one counts from the new round. */
  #expectDeadline(previous: SeenRound, { round, options, deadline }: SeenRound): void {
    const { runTimeout } = options
    if (!isEqual(options, previous.options)) this.#world.count('rounds with new options')
    if (runTimeout === previous.options.runTimeout) {
      if (deadline !== previous.deadline)
        this.#report(round, `has moved its deadline from ${previous.deadline} to ${deadline}`)
    } else if (runTimeout === undefined) {
      if (deadline !== undefined) this.#report(round, 'has kept the deadline of a removed runTimeout')
    } else if (deadline === undefined || deadline - runTimeout <= previous.updatedAt) {
      this.#report(round, `has the deadline ${deadline}, so its new runTimeout does not count from that round`)
    }
  }

  #report(round: number, problem: string): void {
    this.#world.report([`round ${round} of ${MONTHLY_RUN} ${problem}`])
  }
}

function ignoreMissingRun(error: { code?: string }): undefined {
  if (error.code !== 'NOT_FOUND') throw error
}

function seenRoundOf(run: FunctionRun): SeenRound {
  const { onFailure, timeoutMs, cleanupTimeoutMs, deadline, updatedAt } = run
  const options = {
    ...(onFailure && { onFailure }),
    ...(timeoutMs !== undefined && { runTimeout: timeoutMs }),
    ...(cleanupTimeoutMs !== undefined && { cleanupTimeout: cleanupTimeoutMs }),
  }
  return { round: run.function.round, options, deadline, updatedAt }
}
