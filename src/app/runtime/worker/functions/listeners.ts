import type { JournalTurn } from '../../../model/workflow/api/types.js'
import type { Listener } from '../../../model/workflow/jobs/function-protocol.js'
import { listenerKeyOf } from '../../../model/workflow/reducers/inbox.js'
import type { HandlerSpec } from './handlers.js'

/**
 * Keeps a run's listeners in line with the handlers of its function (decision 0183).
 *
 * Listening has no effect, so a replay does not compare listeners. It only reads their names from the journal. Each live
 * turn then ends by opening and closing listeners, until the run has one for each handler of the present code.
 */
export class Listeners {
  /** The names of all listeners of the round, including those that have ended. */
  readonly #names = new Set<string>()
  /** The key of each listener that is open in the run, by name. */
  #open = new Map<string, string>()

  has(step: string): boolean {
    return this.#names.has(step)
  }

  /** Only the run knows which listeners are open, because the journal does not say what each of them takes. */
  setOpen(listeners: readonly Listener[]): void {
    this.#open = new Map(listeners.map(({ name, key }) => [name, key]))
  }

  open(name: string, spec: HandlerSpec): void {
    this.#names.add(name)
    this.#open.set(name, listenerKeyOf(spec))
  }

  close(name: string): void {
    this.#open.delete(name)
  }

  /** Notes the listeners of a recorded turn, and returns their number. A signal taken from the inbox counts as one too. */
  noteRecorded({ steps, signals = [] }: JournalTurn): number {
    const opened = steps.filter(({ type }) => type === 'handler')
    for (const { name } of opened) this.#names.add(name)
    for (const { step } of signals) this.#names.add(step)
    return opened.length + signals.length
  }

  /** Returns the open listeners that have no handler, and the handlers that have no listener. */
  differenceTo(handlers: readonly HandlerSpec[]): { stale: string[]; missing: HandlerSpec[] } {
    const wanted = new Set(handlers.map(listenerKeyOf))
    const open = new Set(this.#open.values())
    return {
      stale: [...this.#open].filter(([, key]) => !wanted.has(key)).map(([name]) => name),
      missing: handlers.filter((spec) => !open.has(listenerKeyOf(spec))),
    }
  }

  /** Returns the part of a recorded turn that a replay must repeat. */
  historyOf(turn: JournalTurn): JournalTurn {
    if (this.#names.size === 0) return turn
    const { steps, cancels = [], closes = [] } = turn
    return {
      ...turn,
      steps: steps.filter(({ type }) => type !== 'handler'),
      cancels: cancels.filter((name) => !this.has(name)),
      closes: closes.filter((name) => !this.has(name)),
    }
  }
}
