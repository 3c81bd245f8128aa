import { NonRetryableError, type TaskContext } from '../../../../src/app/index.js'
import { ON_PURPOSE } from '../../entities/model.js'
import type { World } from '../../entities/world.js'
import type { Work } from './scenarios.js'

export const POLL_MS = 50

/** What a function asks of the outside world. `data` is what the function has seen, so that any difference shows. */
export interface Request extends Pick<Work, 'site' | 'obeysSignal' | 'fails'> {
  readonly data: string
}

/** Blocks the body of a step until it is opened. */
export interface Gate {
  isOpen: boolean
  /** How many attempts have come to the gate. */
  attempts: number
  /** The signal of the latest one, unless its step ignores that. */
  signal?: AbortSignal | undefined
}

/** The outside world of one run. It records the effects, and has the gates. */
export class Outside {
  readonly gates = new Map<string, Gate>()
  /** Is called whenever a worker calls the function. */
  onCall: (iteration: number) => void = () => {}
  readonly #world: World
  /** By idempotency key. A second attempt is therefore no second effect, but a second cleanup is. */
  readonly #effects = new Map<string, Request>()
  readonly #undone = new Map<string, string>()

  constructor(world: World) {
    this.#world = world
  }

  /** They are sorted, because unawaited steps run beside the others. The order of those others is in their `data`. */
  get effects(): string[] {
    return [...this.#effects.values()].map(({ site, data }) => `${site} after ${data}`).sort()
  }

  /** The sites of the compensated steps, in the order of their compensations. */
  get undone(): string[] {
    return [...this.#undone.values()]
  }

  addGate(site: string): Gate {
    const gate = { isOpen: false, attempts: 0 }
    this.gates.set(site, gate)
    return gate
  }

  async work(step: TaskContext, request: Request): Promise<void> {
    this.#effects.set(step.idempotencyKey, request)
    // A cancelled step that has merely read its signal no longer counts as a success.
    const signal = request.obeysSignal ? step.signal : undefined
    const gate = this.gates.get(request.site)
    if (gate !== undefined) await this.#pass(gate, signal)
    signal?.throwIfAborted()
    if (request.fails) throw new NonRetryableError(ON_PURPOSE)
  }

  undo({ idempotencyKey }: TaskContext, site: string): void {
    this.#undone.set(idempotencyKey, site)
  }

  async untilBegun(site: string): Promise<void> {
    while (![...this.#effects.values()].some((each) => each.site === site)) await this.#world.sleep(POLL_MS)
  }

  async #pass(gate: Gate, signal: AbortSignal | undefined): Promise<void> {
    gate.signal = signal
    gate.attempts++
    const attempt = gate.attempts
    while (!gate.isOpen) await this.#world.sleep(POLL_MS)
    if (gate.attempts !== attempt) throw new Error(`${ON_PURPOSE}, because another attempt has replaced this one`)
  }
}
