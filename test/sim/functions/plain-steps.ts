/**
 * What a function's `ctx` means, on plain promises. The host finds the scope of a step through the async context,
 * whereas here each scope is an object that the program passes on.
 */
import { RejectedError } from '../../../src/app/index.js'
import type { Block, Input, MessageHandler, Receipt, Request, Steps } from './interpreter.js'
import type { PlainCall, Scope } from './plain-call.js'
import { UPDATE } from './programs.js'

/** The steps that are named after what they call. */
const NAMES: Partial<Record<Request['type'], string>> = { task: 'charge', command: 'stock.take', child: 'child' }

interface Placement {
  readonly isShielded: boolean
  readonly outer?: PlainSteps
  readonly isBranch?: boolean
}

export class PlainSteps implements Steps, Scope {
  readonly runId: string
  readonly isShielded: boolean
  readonly #call: PlainCall
  /** The scope around a branch of a race, or around a call of `nonCancellable`. */
  readonly #outer: PlainSteps | undefined
  readonly #isBranch: boolean
  #isLoser = false
  /** Set for a branch of a race. */
  #result: Promise<number> | undefined

  constructor(call: PlainCall, { isShielded, outer, isBranch = false }: Placement) {
    this.#isBranch = isBranch
    this.runId = call.runId
    this.isShielded = isShielded
    this.#call = call
    this.#outer = outer
  }

  get hasLost(): boolean {
    return this.#isLoser || (this.#isBranch && this.#outer?.hasLost === true)
  }

  get isUndone(): boolean {
    return this.#isLoser || this.#outer?.isUndone === true
  }

  nowMs(): number {
    return this.#call.turn.at
  }

  work(name: string, request: Request): Promise<Receipt> {
    return this.#call.askForWork(this, NAMES[request.type] ?? name, request)
  }

  sleep(name: string): Promise<void> {
    return this.#call.ask<void>(this, 'timer', name).promise
  }

  waitForSignal(name: string): Promise<number | undefined> {
    return this.#call.ask<number | undefined>(this, 'signal', name).promise
  }

  condition(predicate: () => boolean): Promise<boolean> {
    return new Promise((resolve, reject) => this.#call.conditions.add({ scope: this, predicate, resolve, reject }))
  }

  onMessage(name: string, handler: MessageHandler): () => void {
    let step: string
    const listen = () => {
      const wait = this.#call.ask<number>(this, 'handler', name)
      step = wait.name
      wait.promise.then(receive, () => {})
    }
    const receive = (value: number) => {
      listen()
      return this.#handle(name, handler, value)
    }
    listen()
    this.#call.onHandlerSet(name, (value) => void this.#handle(name, handler, value))
    return () => this.#call.close(step)
  }

  allHandlersFinished(): boolean {
    return this.#call.runningHandlers === 0
  }

  /** A program sees in which order its branches continue, so this must take as many microtasks as `ctx.race`. */
  async race(blocks: readonly Block[]): Promise<number> {
    const branches = blocks.map(
      () => new PlainSteps(this.#call, { isShielded: this.isShielded, outer: this, isBranch: true }),
    )
    const results = blocks.map(async (block, at) => await block(branches[at]!))
    for (const [at, branch] of branches.entries()) branch.#result = results[at]
    const first = await Promise.race(results.map((result, at) => Promise.allSettled([result]).then(() => at)))
    for (const loser of branches.toSpliced(first, 1)) {
      loser.#isLoser = true
      this.#call.cancelLosers()
    }
    return results[first]!
  }

  /** Like `race`, this takes as many microtasks as its counterpart. */
  nonCancellable(block: Block): Promise<number> {
    const run = async () => await block(new PlainSteps(this.#call, { isShielded: true, outer: this }))
    this.#call.runningCleanups++
    const cleanup = run()
    const report = (error: unknown) => this.#call.onLoserError(error)
    void cleanup.catch(() => {
      for (const result of this.#resultsOfLosers()) void result.catch(report)
    })
    return cleanup.finally(() => this.#call.runningCleanups--)
  }

  #resultsOfLosers(): Promise<number>[] {
    if (!this.#isBranch) return []
    return [...(this.#isLoser ? [this.#result!] : []), ...(this.#outer ? this.#outer.#resultsOfLosers() : [])]
  }

  patched(name: string, subject: string): boolean {
    return this.#call.patched(name, subject)
  }

  continueAsNew(next: Input): Receipt {
    this.#call.end({ next })
    return { site: next.name, number: 0 }
  }

  report(problem: string): void {
    this.#call.report(problem)
  }

  async #handle(name: string, handler: MessageHandler, value: number): Promise<void> {
    const call = this.#call
    call.runningHandlers++
    if (name !== UPDATE) call.runningSignalHandlers++
    try {
      const answer = await handler(value)
      if (name === UPDATE) call.expected.answers.set(value, answer)
    } catch (error) {
      if (name === UPDATE) call.expected.answers.set(value, codeOf(error))
      else if (!isCancelled(error)) call.onSignalHandlerError(error)
    }
    call.runningHandlers--
    if (name !== UPDATE) call.runningSignalHandlers--
  }
}

function codeOf(error: unknown): string {
  if (isCancelled(error)) return 'CANCELLED'
  return error instanceof RejectedError ? error.code : 'FAILED'
}

function isCancelled(error: unknown): boolean {
  return error instanceof AggregateError ? error.errors.some(isCancelled) : (error as Error).name === 'CancelledError'
}
