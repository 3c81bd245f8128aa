/** Runs a random program with the interpreter of the simulation of workflow functions, and then its ending. */
import type { Step, WorkflowContext } from '../../../src/app/index.js'
import { type Input, Interpreter, type Receipt, type Request, type Steps } from '../functions/interpreter.js'
import { type Program, UPDATE } from '../functions/programs.js'
import { type Setting, STEP_OPTIONS } from './code.js'
import type { Job, LimitName } from './outside.js'
import { DEADLINE_MS } from './script.js'

/** The ways to wait for a message until a deadline. */
export const WAIT_FORMS = [
  'timeout',
  'question',
  'race with a sleep',
  'condition with a signal',
  'condition with an update',
] as const
export const NEVER_MS = 3_600_000
export const ABORT = 'abort'
/** Ends the sites of steps that run beside others. Their compensations have no fixed order. */
export const PARALLEL_MARK = ' in parallel'
const DURATIONS_MS = [0, 30, 300]
const LIMITS: readonly (readonly LimitName[])[] = [['pool'], ['pace'], ['pool'], ['pace', 'pool']]

export type WaitForm = (typeof WAIT_FORMS)[number]
/** What the function does after its program. A script cancels the last three. */
export type Ending = 'return' | 'wait' | 'race with a signal' | 'cleanup' | 'cleanup that hangs' | 'queued task'

export interface Plan {
  readonly program: Program
  /** The form of each wait with a deadline, in the order in which the function reaches them. */
  readonly forms: readonly WaitForm[]
  readonly ending: Ending
  readonly sequentialIds: readonly number[]
}

export function waitNameOf(number: number): string {
  return `answer-${number}`
}

export function execute(plan: Plan, ctx: WorkflowContext<unknown>, input: unknown, setting: Setting): Promise<unknown> {
  return new Execution(plan, ctx, setting).run(input as Input)
}

class Execution {
  readonly #plan: Plan
  readonly #ctx: WorkflowContext<unknown>
  readonly #setting: Setting
  #waitCount = 0

  constructor(plan: Plan, ctx: WorkflowContext<unknown>, setting: Setting) {
    this.#plan = plan
    this.#ctx = ctx
    this.#setting = setting
  }

  async run(input: Input): Promise<unknown> {
    const { program } = this.#plan
    const receipt = await new Interpreter(this.#steps(), input, { isSensitive: false }).run(program)
    if (input.round + 1 < program.rounds) return receipt
    this.#setting.outside.onProgress()
    return { sum: receipt.number, ending: await this.#ending() }
  }

  async #ending(): Promise<unknown> {
    const ctx = this.#ctx
    const { code } = this.#setting
    const id = ctx.runId
    switch (this.#plan.ending) {
      case 'return':
        return null
      case 'wait':
        return this.#wait()
      case 'race with a signal':
        return ctx.race(
          () => ctx.run(code.last, id).then(() => 'done'),
          () => ctx.waitForSignal(ABORT).then(() => 'aborted'),
        )
      case 'queued task':
        return ctx.run(code.absent).compensate((undo) => undo.run(code.undo, id, 'absent'))
      case 'cleanup':
      case 'cleanup that hangs':
        return ctx.waitForSignal('idle').finally(() => ctx.nonCancellable(() => this.#cleanUp()))
    }
  }

  async #cleanUp(): Promise<void> {
    const ctx = this.#ctx
    const { code, outside } = this.#setting
    const release: Job = { site: 'release', durationMs: 30, limits: ['pool'] }
    await ctx.run(code.taskFor(release), ctx.runId, release)
    await ctx.sleep('settle', '2s')
    await ctx.step('notify', STEP_OPTIONS, (step) => outside.work(step, { site: 'notify', durationMs: 30 }))
    if (this.#plan.ending === 'cleanup that hangs') await ctx.waitForSignal('never')
  }

  #steps(): Steps {
    const ctx = this.#ctx
    const steps: Steps = {
      runId: ctx.runId,
      nowMs: () => ctx.nowMs,
      work: (name, request) => this.#work(name, request),
      sleep: (name, ms) => ctx.sleep(name, ms),
      waitForSignal: () => this.#wait(),
      condition: (predicate) => ctx.condition(predicate),
      onMessage(name, handler) {
        const receive = (value: unknown) => {
          ctx.publish(`heard-${value}`, true)
          return handler(value as number)
        }
        return name === UPDATE ? ctx.onUpdate(name, receive) : ctx.onSignal(name, receive)
      },
      allHandlersFinished: () => ctx.allHandlersFinished,
      race: ([first, ...others]) => ctx.race(() => first!(steps), ...others.map((branch) => () => branch(steps))),
      nonCancellable: (block) => ctx.nonCancellable(() => block(steps)),
      patched: (name, subject) => ctx.patched(name, subject),
      continueAsNew: (input) => ctx.continueAsNew(input),
      report: (problem) => ctx.log.error(problem),
    }
    return steps
  }

  async #work(name: string, request: Request): Promise<Receipt> {
    const id = Number.parseInt(request.site.split(':')[1]!, 10)
    const job: Job = {
      site: this.#plan.sequentialIds.includes(id) ? request.site : request.site + PARALLEL_MARK,
      durationMs: DURATIONS_MS[id % DURATIONS_MS.length]!,
      gate: `${id}`,
      declines: request.declines,
      isFlaky: id % 5 === 4,
      ...(request.isLimited && { limits: LIMITS[id % LIMITS.length]! }),
    }
    const step = this.#start(name, request.type, job)
    const { runId } = this.#ctx
    const { undo: undoTask } = this.#setting.code
    await (request.type === 'check' ? step : step.compensate((undo) => undo.run(undoTask, runId, job.site)))
    return { site: request.site, number: id + 1 }
  }

  #start(name: string, type: Request['type'], job: Job): Step<unknown> {
    const ctx = this.#ctx
    const { code, outside } = this.#setting
    const id = ctx.runId
    switch (type) {
      case 'task':
        return ctx.run(code.taskFor(job), id, job)
      case 'child':
        // A cancel at a gate would find the other items of a map at no particular place.
        if (outside.gates.has(job.gate!)) return ctx.child(code.child, { id, job })
        return ctx.map(
          code.child,
          [1, 2, 3].map((item) => ({ id, job: { ...job, site: `${job.site} item ${item}` } })),
          { concurrency: 2 },
        ) as Step<unknown>
      case 'command':
        return ctx.call(code.ledger, id).add(job.site)
      case 'transaction':
        return ctx.transaction(name, STEP_OPTIONS, (tx) => {
          tx.increment([id, job.site], 1)
          outside.apply(job.site)
        })
      default: {
        const limits = job.limits && { limit: job.limits.map((limitName) => code.limits[limitName]) }
        return ctx.step(name, { ...STEP_OPTIONS, ...limits }, (step) => outside.work(step, job))
      }
    }
  }

  async #wait(): Promise<number | undefined> {
    const number = this.#waitCount++
    const name = waitNameOf(number)
    this.#setting.outside.onProgress()
    const value = await this.#waitAs(this.#plan.forms[number]!, name)
    this.#ctx.publish(name, value ?? 'timed out')
    return value
  }

  async #waitAs(form: WaitForm, name: string): Promise<number | undefined> {
    const ctx = this.#ctx
    const timeout = DEADLINE_MS
    if (form === 'timeout') return ctx.waitForSignal<number>(name, { timeout })
    if (form === 'question') return ctx.waitForSignal<number>(name, { timeout, question: 'well?' })
    if (form === 'race with a sleep')
      return ctx.race(
        () => ctx.waitForSignal<number>(name),
        () => ctx.sleep(`${name} deadline`, timeout).then(() => undefined),
      )
    let answer: number | undefined
    const receive = (value: unknown) => {
      answer = value as number
    }
    const remove = form === 'condition with an update' ? ctx.onUpdate(name, receive) : ctx.onSignal(name, receive)
    await ctx.condition(() => answer !== undefined, { timeout }).finally(remove)
    return answer
  }
}
