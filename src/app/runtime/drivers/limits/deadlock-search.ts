/**
 * Searches for a deadlock among limits (decision 0090). The search follows the wait-for graph through the stored state:
 * from a limit to the holders of its permits, and from each holder to the limits that it waits for.
 */
import { shardNumber } from '../../../model/entity/rows.js'
import { type Demand, LIMITER, parsePermitName } from '../../../model/limit/protocol.js'
import type { LimiterState } from '../../../model/limit/state.js'
import { skipOtherFormat } from '../../../model/workflow/rows/run-format.js'
import { mustGiveBack } from '../../../model/workflow/state/give-way.js'
import type { Holder } from '../../../model/workflow/state/permit-index.js'
import { isNeeded, neededPermitsOf, tagOf, waitersOf } from '../../../model/workflow/state/permit-state.js'
import { allSteps, type RunState } from '../../../model/workflow/state/run.js'
import { childrenOf } from '../../../model/workflow/state/status.js'
import { childId } from '../../../model/workflow/steps/children.js'
import { readLimiter } from '../../storage/inspect/limits.js'
import { type LivenessDeps, readRunIfPresent } from '../../storage/values/liveness.js'

/** A search that would need more reads finds nothing. */
const READS_MAX = 200

/** A run, as `workflow/id`, that waits for a limit, or has a step that does. */
export interface Wait {
  readonly run: string
  readonly limit: string
}

/** Returns the waits of a deadlock that includes the given one, or null. The reads are not one snapshot. */
export async function findDeadlock(deps: LivenessDeps, { run, limit }: Wait): Promise<Wait[] | null> {
  const waits = await new Search(deps).limit(limit, [])
  return waits?.some((each) => each.run === run && each.limit === limit) ? waits : null
}

/**
 * Each method returns the waits that block its limit, holder or run forever, or null if that can still make progress.
 * `path` lists the limits through which the search has come.
 */
class Search {
  readonly #deps: LivenessDeps
  #reads = 0

  constructor(deps: LivenessDeps) {
    this.#deps = deps
  }

  /** A limit is blocked if it is full, and all its holders are blocked. */
  async limit(id: string, path: readonly string[]): Promise<Wait[] | null> {
    // The search has come back to this limit, so there is a cycle. An empty list means blocked, with no further waits.
    if (path.includes(id)) return []
    if (!this.#mayRead()) return null
    const { db, app } = this.#deps
    const limiter = await readLimiter(db, {
      shard: { app, type: LIMITER.type, number: shardNumber(id, LIMITER.shards) },
      id,
    })
    const { settings, holders } = limiter.state as LimiterState
    if (settings.concurrency === undefined || holders.size < settings.concurrency) return null
    const waits: Wait[] = []
    for (const [holder, { claim }] of holders) {
      const found = await this.#holder(holder, claim?.demand, [...path, id])
      if (found === null) return null
      waits.push(...found)
    }
    return waits
  }

  async #holder(permitName: string, demand: Demand | undefined, path: readonly string[]): Promise<Wait[] | null> {
    const { workflow, id, tag } = parsePermitName(permitName)
    const run = await this.#read(workflow, id)
    const permit = run?.permits?.find((each) => tagOf(run, each) === tag)
    // The limiter and the run disagree, so the grant or the release of this permit is on its way.
    if (permit?.grant === undefined || !isNeeded(run!, permit)) return null
    // The holder is about to give way.
    if (mustGiveBack(run!, permit, demand)) return null
    const name = `${workflow}/${id}`
    // A permit without a step (`node`) is held by the whole run.
    if (permit.node === undefined) return this.#run(name, run!, path)
    const limit = queuedLimitOf(run!, permit.node)
    return limit === undefined ? null : this.#wait({ run: name, limit }, path)
  }

  /** A run cannot end while any of its steps or children is blocked. */
  async #run(name: string, run: RunState, path: readonly string[]): Promise<Wait[] | null> {
    const limits = new Set(waitersOf(run).flatMap((waiter) => queuedLimitOf(run, waiter) ?? []))
    for (const limit of limits) {
      const found = await this.#wait({ run: name, limit }, path)
      if (found !== null) return found
    }
    for (const step of allSteps(run)) {
      for (const open of childrenOf(step)?.open ?? []) {
        const id = childId(run, step.number, open)
        const child = await this.#read(step.spec.target, id)
        const found = child && (await this.#run(`${step.spec.target}/${id}`, child, path))
        if (found) return found
      }
    }
    return null
  }

  async #wait(wait: Wait, path: readonly string[]): Promise<Wait[] | null> {
    const found = await this.limit(wait.limit, path)
    return found && [wait, ...found]
  }

  async #read(workflow: string, id: string): Promise<RunState | undefined> {
    if (!this.#mayRead()) return undefined
    return readRunIfPresent(this.#deps, workflow, id).catch(skipOtherFormat)
  }

  #mayRead(): boolean {
    this.#reads++
    return this.#reads <= READS_MAX
  }
}

/**
 * Returns the limit in whose queue a step or the run is. A request that is still on its way does not count, because its
 * arrival may make somebody give way. A run never learns the position of a request that its starter has made, with a `tag`.
 */
function queuedLimitOf(run: RunState, step: Holder): string | undefined {
  const open = neededPermitsOf(run, step).find(({ grant }) => grant === undefined)
  return open?.position !== undefined || open?.tag !== undefined ? open.limit : undefined
}
