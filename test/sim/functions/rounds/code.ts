/** The app that runs a scenario's program, in either form. */
import { CancelledError, task, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import type { Outside, Request } from './outside.js'
import type { Scenario, Statement, Work } from './scenarios.js'

/** A run gets to any of its points in less time than this. */
const RUN_TIMEOUT_MS = 12_000
const OPTIONS = { shards: 1, onFailure: 'fail' } as const

export type Form = 'loop' | 'rounds'

/** All that one iteration passes to the next. */
export interface State {
  /** Identifies the trial. */
  readonly id: string
  iteration: number
  /** The outcomes of the awaited steps. */
  readonly seen: string[]
  /** What the handlers have received. */
  readonly notes: number[]
  readonly asks: number[]
}

/** What the code needs of the trial that it runs in. */
export interface Setting {
  readonly form: Form
  readonly scenario: Scenario
  readonly outside: Outside
}

export class Code {
  readonly settings = new Map<string, Setting>()
  readonly plain = this.#define('plain', {})
  readonly timed = this.#define('timed', { runTimeout: RUN_TIMEOUT_MS })
  readonly parent = workflow('parent', OPTIONS, (ctx, state: State) => ctx.child(this.plain, state, { id: state.id }))
  readonly work = task('work', (step, id: string, request: Request) => this.#outsideOf(id).work(step, request))
  readonly undo = task('undo', (step, id: string, site: string) => this.#outsideOf(id).undo(step, site))
  readonly child = workflow('child', OPTIONS, async (ctx, { id, request, lingers }: ChildInput) => {
    try {
      await ctx.run(this.work, id, request)
      if (lingers) await ctx.waitForSignal('never')
    } catch (error) {
      await ctx.nonCancellable(() => ctx.run(this.work, id, { site: `${request.site} cleanup`, data: 'an error' }))
      throw error
    }
  })

  /** Each has one slot, which another run can take. */
  #define(name: string, options: { runTimeout?: number }) {
    return workflow(name, { ...OPTIONS, ...options, concurrencyPerHost: 1 }, (ctx, state: State): Promise<State> => {
      return new Interpreter(this, ctx, state).run()
    })
  }

  #outsideOf(id: string): Outside {
    return this.settings.get(id)!.outside
  }
}

interface ChildInput {
  readonly id: string
  readonly request: Request
  readonly lingers?: true
}

class Interpreter {
  readonly #code: Code
  readonly #ctx: WorkflowContext<State>
  readonly #state: State
  readonly #setting: Setting
  /** The iteration in which an awaited step first rejected with `CancelledError`. */
  #cancelledIn: number | undefined
  #hasCleanedUp = false
  #hasGivenUp = false
  #nonCancellableDepth = 0

  constructor(code: Code, ctx: WorkflowContext<State>, state: State) {
    this.#code = code
    this.#ctx = ctx
    this.#state = state
    this.#setting = code.settings.get(state.id)!
  }

  async run(): Promise<State> {
    const ctx = this.#ctx
    const state = this.#state
    this.#setting.outside.onCall(state.iteration)
    ctx.publish('state', () => state)
    ctx.publish('hasGivenUp', () => this.#hasGivenUp)
    ctx.onSignal('note', (value: number) => void state.notes.push(value))
    ctx.onUpdate('ask', (value: number) => state.asks.push(value))
    try {
      return await this.#iterate()
    } catch (error) {
      if (this.#setting.scenario.isGuarded) await this.#cleanUp({ type: 'step', site: 'guard' }, { hasCaught: true })
      throw error
    }
  }

  async #iterate(): Promise<State> {
    const { form, scenario } = this.#setting
    const state = this.#state
    for (;;) {
      await this.#block(scenario.iterations[state.iteration]!)
      if (state.iteration === scenario.iterations.length - 1) return state
      state.iteration++
      if (form === 'rounds') return this.#ctx.continueAsNew(state)
      this.#hasGivenUp = this.#mustGiveUp()
      if (this.#hasGivenUp) return state
    }
  }

  /** This is an intended difference: after a swallowed cancel, one further round follows, and none after a cleanup. */
  #mustGiveUp(): boolean {
    return this.#cancelledIn !== undefined && (this.#hasCleanedUp || this.#state.iteration > this.#cancelledIn + 1)
  }

  async #block(statements: readonly Statement[]): Promise<void> {
    for (const statement of statements) await this.#statement(statement)
  }

  async #statement(statement: Statement): Promise<void> {
    const ctx = this.#ctx
    switch (statement.type) {
      case 'step':
      case 'task':
      case 'child':
        return this.#observe(statement.site, this.#work(statement))
      case 'sleep':
        return this.#observe(statement.site, ctx.sleep(statement.site, 20))
      case 'wait':
        return this.#observe(statement.site, this.#wait(statement.site))
      case 'race': {
        const { work } = statement
        const sleep = () => ctx.sleep('loser', '1h')
        return this.#observe(
          work.site,
          ctx.race(() => this.#work(work), sleep),
        )
      }
      case 'unawaited sleep':
        return void ctx.sleep(statement.site, '1h')
      case 'unawaited task':
      case 'unawaited child':
        return this.#leaveBehind(statement.type, statement.site)
      case 'nonCancellable':
        return this.#nonCancellable(() => this.#block(statement.body))
      case 'finally':
        return this.#block(statement.body).finally(() => this.#cleanUp(statement.cleanup, { hasCaught: false }))
      case 'catch':
      case 'swallow':
        return this.#block(statement.body).catch(async (error) => {
          await this.#cleanUp(statement.cleanup, { hasCaught: true })
          if (statement.type === 'catch') throw error
        })
    }
  }

  /** Only after an error is it certain that the handlers have received all earlier messages, in a loop too. */
  async #cleanUp(work: Work | undefined, { hasCaught }: { hasCaught: boolean }): Promise<void> {
    const { seen, notes, asks } = this.#state
    if (hasCaught) seen.push(`caught with notes [${notes}] and asks [${asks}]`)
    if (work !== undefined) await this.#nonCancellable(() => this.#statement(work))
  }

  async #nonCancellable(body: () => Promise<void>): Promise<void> {
    this.#nonCancellableDepth++
    await this.#ctx.nonCancellable(body).finally(() => this.#nonCancellableDepth--)
  }

  #work({ type, site, isCompensated, ...behaviour }: Work): Promise<unknown> {
    const ctx = this.#ctx
    const code = this.#code
    const { id, seen } = this.#state
    const { outside } = this.#setting
    const request = { site, data: seen.join(', '), ...behaviour }
    if (this.#cancelledIn !== undefined && this.#nonCancellableDepth > 0) this.#hasCleanedUp = true
    // Without a handler, the task would hold back the ending itself, and not the next round.
    if (this.#pointAt(site)?.hold === 'an unawaited task')
      void ctx.run(code.work, id, { ...request, site: `${site}+` }).catch(() => {})
    const start = {
      step: () => ctx.step(site, { subject: site }, (step) => outside.work(step, request)),
      task: () => ctx.run(code.work, id, request),
      child: () => ctx.child(code.child, { id, request }),
    }
    const step = start[type]()
    return isCompensated ? step.compensate((undo) => undo.run(code.undo, id, site)) : step
  }

  #wait(site: string): Promise<unknown> {
    if (this.#pointAt(site) !== undefined) return this.#ctx.waitForSignal(site)
    return this.#ctx.waitForSignal('go', { timeout: 20 })
  }

  /** It waits until the work has begun, or else timing would decide whether a cancel prevents that. */
  #leaveBehind(type: 'unawaited task' | 'unawaited child', site: string): Promise<void> {
    const ctx = this.#ctx
    const { id, seen } = this.#state
    const request = { site, data: seen.join(', ') }
    if (type === 'unawaited task') void ctx.run(this.#code.work, id, request)
    else void ctx.child(this.#code.child, { id, request, lingers: true })
    const begun = ctx.step(site, () => this.#setting.outside.untilBegun(site))
    return this.#observe(site, begun)
  }

  async #observe(site: string, step: Promise<unknown>): Promise<void> {
    const { seen, iteration } = this.#state
    try {
      seen.push(`${site} ${(await step) ?? 'done'}`)
    } catch (error) {
      const isCancelled = error instanceof CancelledError
      seen.push(`${site} ${isCancelled ? error.reason : 'failed'}`)
      if (isCancelled) this.#cancelledIn ??= iteration
      throw error
    }
  }

  #pointAt(site: string) {
    return this.#setting.scenario.points.find((point) => point.site === site)
  }
}
