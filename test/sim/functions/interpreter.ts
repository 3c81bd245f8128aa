/** Executes a random program as ordinary async code. Both the workflow function and its oracle call it. */
import { CancelledError, StepFailedError } from '../../../src/app/index.js'
import { type Compound, type Program, SIGNALS, type Statement, type Wait, type Work } from './programs.js'

/** The input of a round. */
export interface Input {
  /** Selects the program, and is the prefix of its sites. */
  readonly name: string
  readonly round: number
  /** What the earlier rounds have computed. */
  readonly carry: number
  /** The step that has started this run, if it is a child. */
  readonly parent?: Request
}

/** What the function asks of a step. */
export interface Request extends Pick<Work, 'declines' | 'padding' | 'isLimited' | 'isImpatient' | 'argument'> {
  /** The two halves of a rendezvous are inline steps without an effect. */
  readonly type: Work['type'] | 'wait for gate' | 'open gate'
  readonly runId: string
  readonly round: number
  /** Identifies the piece of work, in all versions of the program. */
  readonly site: string
  /** A hash of all that the function has seen so far, in order. */
  readonly hash: number
}

/** The result of a step or of a run. */
export interface Receipt {
  readonly site: string
  /** Differs between the attempts of a step. */
  number: number
  readonly padding?: string
}

/** Code that runs in a scope of its own. */
export type Block = (steps: Steps) => Promise<number>
export type MessageHandler = (value: number) => Promise<number>

/** Where a statement runs: in which scope, and in which iterations of loops and calls of handlers. */
interface Place {
  readonly steps: Steps
  readonly path: string
}

/** What a program needs of its `ctx`. */
export interface Steps {
  readonly runId: string
  nowMs(): number
  /** Only inline steps use `name`. */
  work(name: string, request: Request): Promise<Receipt>
  /** Is called with every result of `work`, in replays too. */
  onReceipt?(request: Request, receipt: Receipt): void
  sleep(name: string, ms: number): Promise<void>
  waitForSignal(name: string, timeoutMs: number): Promise<number | undefined>
  condition(predicate: () => boolean, timeoutMs?: number): Promise<boolean>
  /** Sets the handler of a signal or an update, and returns a function that removes it. */
  onMessage(name: string, handler: MessageHandler): () => void
  allHandlersFinished(): boolean
  race(branches: readonly Block[]): Promise<number>
  nonCancellable(block: Block): Promise<number>
  patched(name: string, subject: string): boolean
  continueAsNew(input: Input): Receipt
  report(problem: string): void
}

/**
 * If a program is *sensitive*, its branches share a hash of everything that has happened so far. Its conditions and
 * requests depend on that hash, so any difference between two executions spreads. Programs that a deploy changes are not
 * sensitive, or no run would survive a change.
 */
export class Interpreter {
  readonly #steps: Steps
  readonly #input: Input
  readonly #isSensitive: boolean
  /** The messages that have a wait or a handler. Each can have only one. */
  readonly #listening = new Set<string>()
  /** A native race must not leave a wait for a signal open. Such programs are still worth running, so they race by hand. */
  #hasSignalWaits = false
  #tokens = 0
  #hash: number

  constructor(steps: Steps, input: Input, { isSensitive }: { isSensitive: boolean }) {
    this.#steps = steps
    this.#input = input
    this.#isSensitive = isSensitive
    this.#hash = input.carry
  }

  async run({ body, handlers, rounds, catches, hasRendezvous }: Program): Promise<Receipt> {
    this.#hasSignalWaits = [body, ...handlers.map(([, handler]) => handler)].some(hasSignalWait)
    const { name, round } = this.#input
    const steps = this.#steps
    const root = { steps, path: '' }
    if (hasRendezvous) await this.#rendezvous()
    // A handler gets its queued signals at once, and must not wait for a signal whose handler is set next.
    for (const [message] of handlers) this.#listening.add(message)
    for (const [message, handler] of handlers) this.#listen(message, handler, root)
    const evaluated = this.#evaluate(body, root)
    const sum = await (catches ? evaluated.catch(() => -1) : evaluated)
    if (round + 1 === rounds) return { site: name, number: (sum + this.#hash) | 0 }
    await steps.condition(() => steps.allHandlersFinished())
    return steps.continueAsNew({ ...this.#input, round: round + 1, carry: this.#hash })
  }

  /** This never ends unless the job that runs the first step is told about the timer. */
  async #rendezvous(): Promise<void> {
    const half = (type: Request['type']) => this.#steps.work(type, this.#requestOf({ type, declines: 'never' }, type))
    await Promise.all([half('wait for gate'), this.#steps.sleep('gate', 700).then(() => half('open gate'))])
  }

  #evaluate(statement: Statement, place: Place): Promise<number> {
    if ('parts' in statement) return this.#compound(statement, place)
    return 'ms' in statement ? this.#wait(statement, place) : this.#work(statement, place)
  }

  async #compound({ type, parts, items, message }: Compound, place: Place): Promise<number> {
    const start = (part: Statement) => this.#evaluate(part, place)
    let sum = 0
    switch (type) {
      case 'sequence':
        for (const part of parts) sum += await start(part)
        return sum
      case 'early':
        for (const promise of parts.map(start).map(withoutUnhandledRejection)) sum += await promise
        return sum
      case 'loop':
        for (const item of items) sum += await this.#evaluate(parts[0]!, { ...place, path: `${place.path}.${item}` })
        return sum
      case 'if':
        sum = await start(parts[0]!)
        return start(parts[1 + ((sum + this.#hash) & 1)]!)
      case 'try':
        return this.#try(parts, place)
      case 'all':
        return sumOf(await Promise.all(parts.map(start)))
      case 'allSettled':
        return sumOf((await Promise.allSettled(parts.map(start))).map((each) => ('value' in each ? each.value : 0)))
      case 'race':
        return this.#hasSignalWaits ? raceByHand(parts.map(start)) : Promise.race(parts.map(start))
      case 'any':
        return this.#hasSignalWaits ? anyByHand(parts.map(start)) : Promise.any(parts.map(start))
      case 'ctx.race':
        return place.steps.race(parts.map((part) => this.#blockOf(part, place)))
      case 'cleanup':
        return this.#withCleanup(parts, place)
      case 'handle':
        return this.#withHandler(message, parts, place)
    }
  }

  #blockOf(statement: Statement, { path }: Place): Block {
    return (steps) => this.#evaluate(statement, { steps, path })
  }

  async #withCleanup([body, cleanup]: readonly Statement[], place: Place): Promise<number> {
    try {
      return await this.#evaluate(body!, place)
    } finally {
      await place.steps.nonCancellable(this.#blockOf(cleanup!, place))
    }
  }

  async #withHandler(message: string, [body, handler]: readonly Statement[], place: Place): Promise<number> {
    if (this.#listening.has(message)) return this.#evaluate(body!, place)
    const remove = this.#listen(message, handler!, place)
    try {
      return await this.#evaluate(body!, place)
    } finally {
      remove()
      this.#listening.delete(message)
    }
  }

  #listen(message: string, handler: Statement, { steps, path }: Place): () => void {
    this.#listening.add(message)
    return steps.onMessage(message, async (value) => {
      this.#note(`${message} ${value}`)
      this.#tokens++
      const sum = await this.#evaluate(handler, { steps, path: `${path}.m${value}` })
      return (value + sum + this.#hash) | 0
    })
  }

  async #try([body, handler, finalizer]: readonly Statement[], place: Place): Promise<number> {
    try {
      return await this.#evaluate(body!, place)
    } catch {
      this.#note('caught')
      return await this.#evaluate(handler!, place)
    } finally {
      await this.#evaluate(finalizer!, place)
    }
  }

  async #work({ id, hops, patch, suffix = '', ...work }: Work, place: Place): Promise<number> {
    if (patch !== undefined && this.#steps.patched(`patch ${id}`, place.path)) await this.#work(patch, place)
    const request = this.#requestOf(work, `${id}${place.path}`)
    const name = this.#nameOf(work.type, id, place.path) + suffix
    const receipt = await this.#watched(place.steps.work(name, request))
    if (receipt.site !== request.site) this.#steps.report(`${request.site} got the result of ${receipt.site}`)
    this.#steps.onReceipt?.(request, receipt)
    for (let hop = 0; hop < hops; hop++) await Promise.resolve()
    this.#note(`${id} ${receipt.number} ${receipt.padding?.length}`)
    if (id % 3 === 0) this.#tokens++
    // This changes the result, which must not reach the journal.
    return receipt.number++
  }

  async #wait(wait: Wait, place: Place): Promise<number> {
    const value = await this.#watched(this.#startWait(wait, place))
    this.#note(`${wait.id} ${value}`)
    return value ?? 0
  }

  #startWait({ type, id, ms }: Wait, { steps, path }: Place): Promise<number | undefined> {
    if (type === 'condition') return this.#takeToken(steps, ms)
    const name = SIGNALS[id % SIGNALS.length]!
    if (type === 'sleep' || this.#listening.has(name))
      return steps.sleep(this.#nameOf('sleep', id, path), ms).then(() => 0)
    this.#listening.add(name)
    return steps.waitForSignal(name, ms).finally(() => this.#listening.delete(name))
  }

  async #takeToken(steps: Steps, timeoutMs: number): Promise<number | undefined> {
    if (!(await steps.condition(() => this.#tokens > 0, timeoutMs))) return undefined
    if (this.#tokens === 0) steps.report('a condition was woken, but does not hold')
    this.#tokens--
    return this.#tokens
  }

  #watched<T>(step: Promise<T>): Promise<T> {
    return step.catch((error) => {
      if (!(error instanceof StepFailedError || error instanceof CancelledError))
        this.#steps.report(`a step was rejected with ${error}`)
      throw error
    })
  }

  /** Sensitive programs repeat names, so that the number in `name#2` depends on the order too. */
  #nameOf(type: string, id: number, path: string): string {
    return this.#isSensitive ? `${type} ${id % 2}` : `${type} ${id}${path}`
  }

  #requestOf(work: Omit<Request, 'runId' | 'round' | 'site' | 'hash'>, place: string): Request {
    const { name, round } = this.#input
    return { ...work, runId: this.#steps.runId, round, site: `${name}/${round}:${place}`, hash: this.#hash }
  }

  #note(event: string): void {
    if (!this.#isSensitive) return
    for (const character of `${event} ${this.#steps.nowMs()}`)
      this.#hash = (Math.imul(this.#hash, 31) + character.charCodeAt(0)) | 0
  }
}

function hasSignalWait(statement: Statement): boolean {
  if ('parts' in statement) return statement.parts.some(hasSignalWait)
  return 'ms' in statement && statement.type !== 'sleep' && statement.type !== 'condition'
}

function raceByHand(entrants: readonly Promise<number>[]): Promise<number> {
  return new Promise((resolve, reject) => {
    for (const entrant of entrants) entrant.then(resolve, reject)
  })
}

function anyByHand(entrants: readonly Promise<number>[]): Promise<number> {
  return new Promise((resolve, reject) => {
    const errors = entrants.map((entrant) => entrant.then(resolve, (error: unknown) => error))
    void Promise.all(errors).then((all) => reject(new AggregateError(all)))
  })
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0)
}

function withoutUnhandledRejection<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {})
  return promise
}

/** The result of a request with padding. It is the same in all attempts, so that the oracle need not load it. */
export function paddedReceiptOf({ site, padding }: Request): Receipt {
  return { site, number: 0, padding: 'x'.repeat(padding!) }
}
