/** A trial runs one scenario once. It follows the run, acts out the script, and repairs the run as an operator would. */
import type { App, RejectedError, Run, RunDescription, StepDescription } from '../../../src/app/index.js'
import type { World } from '../entities/world.js'
import type { Code } from './code.js'
import { PARALLEL_MARK } from './execute.js'
import type { Outside } from './outside.js'
import type { Scenario } from './scenario.js'
import type { Action, Cancel, Cue, Message } from './script.js'

/** A trial looks at its run soon after the run's code has done something, and then less and less often. */
const POLL_MS = { min: 100, max: 2_500 }
const CALL = { timeout: '10m' } as const

export interface TrialDeps {
  readonly world: World
  readonly code: Code
  readonly app: App
  /** Whether the runs have had all the time that they could need. */
  isOverdue(): boolean
}

/** What came of a signal or an update. */
export interface Delivery {
  readonly message: Message
  /** 'ok', the answer to an update, or the code of an error. */
  readonly reply: string
}

/** All that a user can see of a run. */
export interface Outcome {
  readonly status: string
  readonly result: unknown
  readonly error: string | undefined
  readonly published: unknown
  /** They are sorted, because steps run beside each other. */
  readonly effects: readonly string[]
  readonly compensations: readonly string[]
  readonly warnings: readonly string[]
  /** How often an operator had to retry a step. */
  readonly repairs: number
  readonly deliveries: readonly Delivery[]
  readonly unreadSignals: readonly string[]
  /** Whether the run or one of its children has ever been stuck for lack of a worker. */
  readonly lackedWorker: boolean
}

export class Trial {
  readonly #deps: TrialDeps
  readonly #id: string
  readonly #scenario: Scenario
  readonly #outside: Outside
  readonly #cuesLeft: Set<Cue>
  /** The cues that have been reached, and whose actions are not done yet. */
  readonly #performances = new Set<Promise<void>>()
  readonly #replies = new Map<Message, Promise<string>>()
  #repairs = 0
  #pollMs = POLL_MS.min
  #wake = () => {}
  #run!: Run
  #input: unknown

  constructor(deps: TrialDeps, id: string, scenario: Scenario) {
    this.#deps = deps
    this.#id = id
    this.#scenario = scenario
    this.#cuesLeft = new Set(scenario.script)
    this.#outside = deps.code.register(id, scenario)
    this.#outside.onProgress = () => this.#lookSoon()
  }

  async run(): Promise<Outcome> {
    const { app, world } = this.#deps
    const scenario = this.#scenario
    const input = scenario.workflow === 'graph' ? scenario.program : scenario.input(app.nowMs())
    this.#run = await app.start(scenario.workflow, input, { id: this.#id })
    this.#input = input
    for (;;) {
      const wasPerforming = this.#performances.size > 0
      const description = await this.#run.describe()
      for (const cue of this.#cuesLeft) this.#maybePerform(cue, description)
      if (hasEnded(description)) {
        if (!wasPerforming && this.#performances.size === 0) break
        // A late message may start another run under this id.
        await Promise.all(this.#performances)
        continue
      }
      if (this.#deps.isOverdue()) return this.#outcome(description, [])
      await this.#maybeRepair(description)
      await this.#pause()
    }
    const deliveries: Delivery[] = []
    // They are in the order of the script, because a delay changes the order in which late messages are sent.
    for (const message of scenario.script.flatMap(({ actions }) => actions).filter(isMessage)) {
      const reply = await this.#replies.get(message)
      if (reply !== undefined) deliveries.push({ message, reply })
    }
    world.count('messages', deliveries.length)
    return this.#outcome(await this.#run.describe(), deliveries)
  }

  #lookSoon(): void {
    if (this.#pollMs > 4 * POLL_MS.min) void this.#deps.world.sleep(POLL_MS.min).then(this.#wake)
    this.#pollMs = POLL_MS.min
  }

  #pause(): Promise<void> {
    this.#pollMs = Math.min(3 * this.#pollMs, POLL_MS.max)
    return new Promise((resolve) => {
      this.#wake = resolve
      void this.#deps.world.sleep(this.#pollMs).then(resolve)
    })
  }

  #maybePerform(cue: Cue, description: RunDescription): void {
    const reached = this.#findReached(cue, description)
    const isReady = (action: Action) => isMessage(action) || hasPublished(description, action)
    if (reached === undefined || !cue.actions.every(isReady)) return
    this.#cuesLeft.delete(cue)
    const performance: Promise<void> = this.#perform(cue, reached).then(
      () => void this.#performances.delete(performance),
    )
    this.#deps.world.spawn(performance)
    this.#performances.add(performance)
  }

  /** Returns when the run has reached the point of a cue, if it has. */
  #findReached({ at }: Cue, { startedAt, steps, round = 0 }: RunDescription): Reached | undefined {
    if (at.type === 'start') return { atMs: startedAt }
    if (at.type === 'gate') return this.#outside.gates.get(at.gate)!.isReached ? { atMs: startedAt } : undefined
    const step = steps.find(({ name }) => name === at.step)
    if (step?.startedAt === undefined || round !== (at.round ?? 0)) return undefined
    if (at.type === 'step begun') return { atMs: step.startedAt, step }
    return step.status === 'completed' ? { atMs: step.updatedAt, step } : undefined
  }

  async #perform({ at, afterMs, actions }: Cue, { atMs, step }: Reached): Promise<void> {
    const { app, world } = this.#deps
    if (afterMs !== undefined) await world.sleep(Math.max(0, atMs + afterMs - app.nowMs()))
    for (const action of actions) {
      if (isMessage(action)) await this.#send(action, step?.question)
      else await this.#run.cancel().catch(ignoreFinished)
    }
    if (at.type === 'gate') this.#outside.gates.get(at.gate)!.isOpen = true
  }

  /** Resolves once the run has admitted or rejected the message. An update may be answered much later. */
  async #send(message: Message, question: string | undefined): Promise<void> {
    const { type } = message
    const reply = this.#call(message, question).then(
      (answer) => (type === 'update' ? `answered ${answer}` : 'ok'),
      (error: RejectedError) => error.code,
    )
    this.#replies.set(message, reply)
    if (type === 'signal') await reply
    else await this.#untilAdmitted()
  }

  #call({ type, name, data, isAnswer, startsRun }: Message, question: string | undefined): Promise<unknown> {
    if (type === 'update') return this.#run.update(name, data, CALL)
    if (!startsRun) return this.#run.signal(name, data, isAnswer && question !== undefined ? { question } : {})
    const options = { id: this.#id, reuseId: 'ifEnded', withSignal: { name, data } } as const
    return this.#deps.app.start(this.#scenario.workflow, this.#input, options)
  }

  /** The calls of one caller keep their order, so an update has arrived once a later call is rejected. */
  async #untilAdmitted(): Promise<void> {
    await this.#run.signal('nobody', undefined, { question: 'never asked' }).catch(() => {})
  }

  async #maybeRepair({ status, steps }: RunDescription): Promise<void> {
    const step = steps.find((each) => each.status === 'stuck')
    if (status !== 'stuck' || step === undefined) return
    this.#repairs++
    await this.#run.retry(step.name)
  }

  async #outcome(description: RunDescription, deliveries: readonly Delivery[]): Promise<Outcome> {
    const { status, result, error, published, warnings = [], unreadSignals = [] } = description
    const { effects, compensations } = this.#outside
    const isParallel = (compensation: string) => compensation.includes(PARALLEL_MARK)
    const history = warnings.length === 0 ? [] : await this.#run.history()
    return {
      status,
      result,
      error: error && `${error.code ?? error.name}: ${error.message}`,
      published,
      effects: effects.toSorted(),
      compensations: [...compensations.filter((each) => !isParallel(each)), ...compensations.filter(isParallel).sort()],
      // The number in a name such as `work#2` follows the order in which parallel branches have asked for their steps.
      warnings: warnings.map((warning) => warning.replace(/#\d+/g, '')).sort(),
      repairs: this.#repairs,
      deliveries,
      unreadSignals: unreadSignals.map(({ name }) => name),
      lackedWorker: history.some(showsMissingWorker),
    }
  }
}

interface Reached {
  readonly atMs: number
  readonly step?: StepDescription
}

function isMessage(action: Action): action is Message {
  return action.type !== 'cancel'
}

function showsMissingWorker({ type, error = '' }: { type: string; error?: string }): boolean {
  return type === 'noWorker' || (type === 'childStuck' && /no host has the function|no worker for task/.test(error))
}

function hasPublished({ published = {} }: RunDescription, { afterPublished = [] }: Cancel): boolean {
  return afterPublished.every((name) => name in published)
}

function hasEnded({ status, unreadSignals = [] }: RunDescription): boolean {
  return status !== 'running' && status !== 'stuck' && !unreadSignals.some(({ awaitsSuccessor }) => awaitsSuccessor)
}

function ignoreFinished(error: RejectedError): void {
  if (error.code !== 'FINISHED') throw error
}
