import type { JournalStep, JournalTurn } from '../../../model/workflow/api/types.js'
import type { Listener } from '../../../model/workflow/jobs/function-protocol.js'
import { listenerKeyOf } from '../../../model/workflow/reducers/inbox.js'
import type { HandlerSpec } from './handlers.js'

/**
 * Keeps a run's listeners in line with the handlers of its function (decision 0188).
 *
 * A handler is code: the function sets it with `ctx.onSignal` or `ctx.onUpdate`. A listener is stored: it is the run's
 * wait for one signal on behalf of a handler. So a handler for `add` gets the listener `add`, which ends with the first
 * signal, then the listener `add#2`, and so on. Each live turn ends by opening and closing listeners, until there is one
 * for each handler.
 *
 * Listening has no effect outside the run, so a replay does not compare listeners. A deploy can therefore add a handler
 * without making open runs diverge.
 */
export class Listeners {
  /** The names of all listeners of the round, including those that have ended. */
  readonly #names = new Set<string>()
  /** Maps the name of each open listener to its `Listener.key`. */
  #open = new Map<string, string>()

  /** Whether the round has, or has had, a listener with this name. */
  has(name: string): boolean {
    return this.#names.has(name)
  }

  /** Takes over the open listeners from the run. A replay cannot derive them, because the journal lacks their keys. */
  setOpen(listeners: readonly Listener[]): void {
    this.#open = new Map(listeners.map(({ name, key }) => [name, key]))
  }

  open(name: string, handler: HandlerSpec): void {
    this.#names.add(name)
    this.#open.set(name, listenerKeyOf(handler))
  }

  close(name: string): void {
    this.#open.delete(name)
  }

  /**
   * Notes the listeners of a turn that is being replayed, and returns how many it has. If a handler took queued signals
   * as soon as it was set, each of those signals has used up a listener too.
   */
  noteRecorded({ steps, signals = [] }: JournalTurn): number {
    const opened = steps.filter(isListener)
    for (const { name } of opened) this.#names.add(name)
    for (const { step: name } of signals) this.#names.add(name)
    return opened.length + signals.length
  }

  /** Returns the names of the open listeners that have no handler, and the handlers that have no listener. */
  differenceTo(handlers: readonly HandlerSpec[]): { stale: string[]; missing: HandlerSpec[] } {
    const wanted = new Set(handlers.map(listenerKeyOf))
    const open = new Set(this.#open.values())
    return {
      stale: [...this.#open].filter(([, key]) => !wanted.has(key)).map(([name]) => name),
      missing: handlers.filter((handler) => !open.has(listenerKeyOf(handler))),
    }
  }

  /** Returns a recorded turn without its listeners. A replay must repeat the rest. */
  omitFrom(turn: JournalTurn): JournalTurn {
    if (this.#names.size === 0) return turn
    const { steps, cancels = [], closes = [] } = turn
    return {
      ...turn,
      steps: steps.filter((step) => !isListener(step)),
      cancels: cancels.filter((name) => !this.has(name)),
      closes: closes.filter((name) => !this.has(name)),
    }
  }
}

function isListener({ type }: JournalStep): boolean {
  return type === 'handler'
}
