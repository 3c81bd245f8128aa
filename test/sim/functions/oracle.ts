/**
 * The oracle calls a program once, on plain promises, and settles them in the order of the journal. It has no crashes,
 * no replay and no cache, and shares no code with the host's `Execution`.
 */

import { isDeepStrictEqual } from 'node:util'
import { CancelledError } from '../../../src/app/index.js'
import type { StoredOutcome } from '../../../src/app/model/workflow/functions/journal.js'
import { rejectionOf } from '../../../src/app/model/workflow/functions/step-failed-error.js'
import { isLargeValue } from '../../../src/app/model/workflow/large-values.js'
import { type Input, paddedReceiptOf, type Receipt, type Request, type Steps } from './interpreter.js'
import type { IndexedTurn } from './journals.js'

/** The steps that are named after what they call. */
const NAMES: Partial<Record<Request['type'], string>> = { task: 'charge', command: 'stock.take', child: 'child' }

export interface AskedWork {
  readonly name: string
  readonly request: Request
  /** The index of the journal entry that has asked for the step. */
  readonly askedIn: number
  outcome?: StoredOutcome
}

/** What a round must have done, given the order of its outcomes. */
export interface Expected {
  readonly work: AskedWork[]
  /** The signals that the function has received, in order. */
  readonly signals: { readonly name: string; readonly value: number; readonly node: number }[]
  /** How the journal differs from the plain call. */
  readonly problems: string[]
  ending?: { readonly result: Receipt } | { readonly next: Input } | { readonly error: unknown }
}

interface OpenStep {
  readonly work: AskedWork | undefined
  readonly signal: string | undefined
  resolve(value: unknown): void
  reject(error: unknown): void
}

export async function callPlainly(
  program: (steps: Steps) => Promise<Receipt>,
  { runId, turns }: { runId: string; turns: readonly IndexedTurn[] },
): Promise<Expected> {
  const steps = new PlainSteps(runId)
  for (const turn of turns) {
    await steps.takeTurn(turn, program)
    if (steps.expected.problems.length > 0) break
  }
  return steps.expected
}

class PlainSteps implements Steps {
  readonly runId: string
  readonly expected: Expected = { work: [], signals: [], problems: [] }
  readonly #open = new Map<string, OpenStep>()
  readonly #names = new Set<string>()
  readonly #patches = new Map<string, boolean>()
  #turn!: IndexedTurn
  #asked: string[] = []

  constructor(runId: string) {
    this.runId = runId
  }

  async takeTurn(turn: IndexedTurn, program: (steps: Steps) => Promise<Receipt>): Promise<void> {
    const { expected } = this
    // A function that has ended still receives the outcomes of its other branches while its run stops.
    const hadEnded = expected.ending !== undefined
    this.#turn = turn
    this.#asked = []
    if (turn.outcome !== undefined) this.#deliver(turn.outcome)
    else
      program(this).then(
        (result) => (expected.ending ??= { result }),
        (error) => (expected.ending = { error }),
      )
    await microtasksDrained()
    const recorded = turn.steps.filter(({ compensates }) => compensates === undefined).map(({ name }) => name)
    if (!isDeepStrictEqual(recorded.sort(), this.#asked.sort()))
      this.report(`the journal has the steps [${recorded}], but a plain call asks for [${this.#asked}]`)
    const ending = hadEnded ? undefined : expected.ending
    const type = ending && ('result' in ending ? 'returned' : 'next' in ending ? 'continued' : 'failed')
    if (type !== turn.ending) this.report(`the journal has the ending ${turn.ending}, but a plain call has ${type}`)
  }

  nowMs(): number {
    return this.#turn.at
  }

  work(name: string, request: Request): Promise<Receipt> {
    const work = { name: this.#uniqueName(NAMES[request.type] ?? name), request, askedIn: this.#turn.index }
    this.expected.work.push(work)
    return this.#ask(work.name, { work })
  }

  sleep(name: string): Promise<void> {
    return this.#ask(this.#uniqueName(name), {})
  }

  waitForSignal(name: string): Promise<number | undefined> {
    return this.#ask(this.#uniqueName(name), { signal: name })
  }

  patched(name: string): boolean {
    if (!this.#patches.has(name)) this.#patches.set(name, this.#turn.patches?.includes(name) === true)
    return this.#patches.get(name)!
  }

  continueAsNew(next: Input): Receipt {
    this.expected.ending = { next }
    return { site: next.name, number: 0 }
  }

  report(problem: string): void {
    this.expected.problems.push(`in entry ${this.#turn.index}, ${problem}`)
  }

  #uniqueName(base: string): string {
    let name = base
    for (let use = 2; this.#names.has(name); use++) name = `${base}#${use}`
    this.#names.add(name)
    return name
  }

  #ask<T>(name: string, { work, signal }: { work?: AskedWork; signal?: string }): Promise<T> {
    this.#asked.push(name)
    return new Promise((resolve, reject) => this.#open.set(name, { work, signal, resolve, reject }))
  }

  #deliver(outcome: StoredOutcome): void {
    const open = this.#open.get(outcome.step)
    if (open === undefined) return this.report(`${outcome.step} is delivered, but is not open`)
    this.#open.delete(outcome.step)
    const { work, signal } = open
    const value = isLargeValue(outcome.value) ? paddedReceiptOf(work!.request) : outcome.value
    if (work !== undefined) work.outcome = { ...outcome, value }
    if (signal !== undefined && value !== undefined)
      this.expected.signals.push({ name: signal, value: Number(value), node: outcome.node })
    if (outcome.cancelled !== undefined) open.reject(new CancelledError(outcome.step, outcome.cancelled))
    else if (outcome.error === undefined) open.resolve(structuredClone(value))
    else open.reject(rejectionOf(outcome.error))
  }
}

/** The simulator forbids real timers. Programs wait for at most 25 microtasks at each of a few levels. */
async function microtasksDrained(): Promise<void> {
  for (let count = 0; count < 300; count++) await Promise.resolve()
}
