import { Fifo } from '../../base/fifo.js'
import type { JobSpec } from '../../base/messages.js'
import type { Decline, TaskAttempt, WorkerLink } from './task-attempt.js'

/** A task, and the function that builds its job if the task has been prepared. */
export type Entry = readonly [TaskAttempt, (() => JobSpec | null)?]

interface Group {
  readonly by: Decline['by']
  readonly waiting: Fifo<Entry>
  /** These go first, because each keeps the state of its run in memory. */
  readonly prepared: Fifo<Entry>
}

/**
 * The tasks of one queue that some workers have declined, while they wait for a slot at another (decision 0188). They are
 * grouped by who has declined them, so that no operation has to scan the tasks.
 */
export class DeclinedTasks {
  size = 0
  readonly #groups = new Map<string, Group>()

  add({ by }: Decline, entry: Entry): void {
    const key = by.toSorted().join()
    const group = this.#groups.getOrInsertComputed(key, () => ({ by, waiting: new Fifo(), prepared: new Fifo() }))
    const [, jobOf] = entry
    const entries = jobOf === undefined ? group.waiting : group.prepared
    entries.push(entry)
    this.size++
  }

  countFor(worker: WorkerLink, { mayPrepare }: { mayPrepare: boolean }): number {
    if (this.size === 0) return 0
    const groups = [...this.#groups.values()].filter((group) => mayTake(worker, group))
    return groups.reduce((sum, { waiting, prepared }) => sum + prepared.size + (mayPrepare ? waiting.size : 0), 0)
  }

  shiftFor(worker: WorkerLink, { mayPrepare }: { mayPrepare: boolean }): Entry | undefined {
    return this.#shift((group) => mayTake(worker, group) && (mayPrepare || group.prepared.size > 0))
  }

  /** Removes and returns a task that none of these workers may take. */
  shiftUnwanted(workers: readonly WorkerLink[]): TaskAttempt | undefined {
    return this.#shift((group) => !workers.some((worker) => mayTake(worker, group)))?.[0]
  }

  #shift(isWanted: (group: Group) => boolean): Entry | undefined {
    for (const [key, group] of this.#groups) {
      if (!isWanted(group)) continue
      if (group.prepared.size + group.waiting.size === 1) this.#groups.delete(key)
      this.size--
      return group.prepared.shift() ?? group.waiting.shift()
    }
    return undefined
  }
}

/** Whether a declined task can still be offered to this worker. */
export function mayTake(worker: WorkerLink, { by }: Pick<Decline, 'by'>): boolean {
  return !worker.isDraining() && !by.includes(worker.code())
}
