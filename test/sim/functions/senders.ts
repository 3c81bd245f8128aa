import type { RejectedError, Run } from '../../../src/app/index.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from '../workflows/graphs.js'
import { MESSAGES, UPDATE } from './programs.js'

const MESSAGES_PER_SENDER_MAX = 7

/** A signal or an update, as its sender knows it. */
export interface Message {
  readonly name: string
  /** Unique in its run. */
  readonly value: number
  /** The values that were acknowledged before this one was sent. */
  readonly after: readonly number[]
  isAcknowledged: boolean
  /** The answer to an update, or the code of its rejection. */
  answer?: unknown
}

/** Two concurrent callers that send signals and updates to one run, in bursts and with pauses. */
export class Senders {
  readonly messages: Message[] = []
  readonly #world: World
  readonly #random: SeededRandom

  constructor(world: World, random: SeededRandom) {
    this.#world = world
    this.#random = random
  }

  async drive(run: Run): Promise<void> {
    await Promise.all([this.#sendSome(run), this.#sendSome(run)])
  }

  /** A sender does not wait for the answer to an update, which may have no handler yet. */
  async #sendSome(run: Run): Promise<void> {
    const random = this.#random
    const updates: Promise<void>[] = []
    for (let left = random.below(MESSAGES_PER_SENDER_MAX + 1); left > 0; left--) {
      await this.#world.sleep(random.between(0, random.pick([10, 10, 300, 1_000])))
      const after = this.messages.filter(({ isAcknowledged }) => isAcknowledged).map(({ value }) => value)
      const message = { name: random.pick(MESSAGES), value: this.messages.length + 1, after, isAcknowledged: false }
      this.messages.push(message)
      if (message.name === UPDATE) updates.push(this.#update(run, message).catch(ignoreExpectedError))
      else await this.#signal(run, message).catch(ignoreExpectedError)
    }
    await Promise.all(updates)
  }

  async #signal(run: Run, message: Message): Promise<void> {
    const send = () => run.signal(message.name, message.value, { idempotencyKey: String(message.value) })
    await send().catch((error: RejectedError) => (error.code === 'FINISHED' ? Promise.reject(error) : send()))
    message.isAcknowledged = true
    if (this.#random.chance(0.2)) await send()
  }

  async #update(run: Run, message: Message): Promise<void> {
    message.answer = await sendUpdate(run, message.value, 2_000)
    message.isAcknowledged = message.answer !== undefined
  }
}

/** Returns the handler's answer or error code, or undefined if the run has ended without either. */
export function sendUpdate(run: Run, value: number, timeout: number): Promise<unknown> {
  return run.update(UPDATE, value, { idempotencyKey: String(value), timeout }).catch((error: RejectedError) => {
    if (error.code === 'FINISHED') return undefined
    if (['FAILED', 'CANCELLED', 'DECLINED'].includes(error.code)) return error.code
    throw error
  })
}
