/**
 * Warns of a task that has both `concurrencyPerHost` and a limit that other work shares. A job gets its permits first, and
 * then waits for a slot. Only work that waits for a limit gives way, so a backlog of that task holds up the other work
 * (decision 0090).
 */
import type { LimitSpec } from './protocol.js'

/** A task, a workflow or an inline step. */
interface LimitUser {
  /** Its name, which may be followed by `@` and a version. */
  readonly id: string
  readonly limits: readonly LimitSpec[] | undefined
}

interface LimitedTask extends LimitUser {
  readonly concurrencyPerHost: number | undefined
}

/** Warns at most once for each task. The limits of inline steps are known only when they run, so users are noted one by one. */
export class SlotWarnings {
  /** The tasks that may wait for a slot while they hold permits, and have caused no warning yet. */
  readonly #watched: Set<LimitedTask>
  readonly #warn: (message: string) => void

  constructor(tasks: readonly LimitedTask[], warn: (message: string) => void) {
    this.#watched = new Set(tasks.filter(mayWaitForSlot))
    this.#warn = warn
    for (const task of tasks) this.noteUser(task)
  }

  noteUser(user: LimitUser): void {
    const { limits } = user
    if (limits === undefined) return
    for (const task of this.#watched) {
      const shared = limits.find((spec) => task.limits?.some((own) => own.name === spec.name))
      if (shared === undefined || nameWithoutVersion(user) === nameWithoutVersion(task)) continue
      this.#watched.delete(task)
      this.#warn(describeSharedLimit(task, { limit: shared.name, user: nameWithoutVersion(user) }))
    }
  }
}

function mayWaitForSlot({ limits, concurrencyPerHost }: LimitedTask): boolean {
  if (limits === undefined || concurrencyPerHost === undefined) return false
  const fitsOnOneHost = ({ key, settings: { concurrency } }: LimitSpec) =>
    key === undefined && concurrency !== undefined && concurrency <= concurrencyPerHost
  return !limits.some(fitsOnOneHost)
}

function describeSharedLimit(task: LimitedTask, { limit, user }: { limit: string; user: string }): string {
  const name = nameWithoutVersion(task)
  const problem = `${name} keeps its permit of the limit ${limit} while it waits because of its concurrencyPerHost, so its backlog can hold up ${user}`
  const ownLimit = `limit('${name}-slots', { concurrency: ${task.concurrencyPerHost} })`
  return `${problem}; add ${ownLimit} to the limits of ${name}. That counts across all hosts, so to use several, raise it and remove concurrencyPerHost. Jobs that are queued already keep their limits`
}

function nameWithoutVersion({ id }: LimitUser): string {
  return id.replace(/@\d+$/, '')
}
