import { encode } from '../../entity/values.js'
import type { State } from '../../workflow/run.js'
import { outcomeOf } from '../../workflow/sight.js'
import { failure, type Respond } from '../messages.js'
import type { Group } from '../owner/group.js'
import type { Resident } from '../owner/resident.js'

/** After this time a caller has to ask again, so one that has gone costs nothing. */
const WAIT_MS = 20_000
const NOT_YET = failure({ code: 'UNAVAILABLE', message: 'the run has not ended yet' })

/** The callers that wait for the results of a group's runs. They keep no run in memory. */
export class Results {
  readonly #group: Group
  readonly #waiting = new Map<string, { readonly sinceMs: number; readonly callers: Respond[] }>()

  constructor(group: Group) {
    this.#group = group
  }

  serve(resident: Resident, respond: Respond): void {
    const { id } = resident.key
    if (this.#maybeAnswer(resident, [respond]) || this.#waiting.get(id)?.callers.push(respond)) return
    this.#waiting.set(id, { sinceMs: this.#group.host.ports.clock.monotonicMs(), callers: [respond] })
  }

  onChange(resident: Resident): void {
    const waiting = this.#waiting.get(resident.key.id)
    if (waiting !== undefined && this.#maybeAnswer(resident, waiting.callers)) this.#waiting.delete(resident.key.id)
  }

  /** Returns whether somebody still waits. */
  sweep(nowMs: number): boolean {
    for (const [id, { sinceMs, callers }] of this.#waiting) {
      if (nowMs - sinceMs < WAIT_MS) return true
      this.#waiting.delete(id)
      for (const respond of callers) respond(NOT_YET)
    }
    return false
  }

  #maybeAnswer({ key, machine }: Resident, callers: readonly Respond[]): boolean {
    const outcome = machine!.listing?.is === 'running' ? null : outcomeOf(key.id, machine!.state as State)
    if (outcome === null) return false
    const reply = { is: 'outcomes', outcomes: [encode(outcome)] } as const
    this.#group.settled(() => {
      for (const respond of callers) respond(reply)
    })
    return true
  }
}
