/**
 * A trial runs one scenario in one form. It waits until the run blocks at a point, lets that point's events happen, and
 * waits until each has had its effect. So timing alone cannot change the outcome.
 */
import type { RejectedError, Run } from '../../../../src/app/index.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import type { World } from '../../entities/world.js'
import type { Code, Form, State } from './code.js'
import { type Gate, Outside, POLL_MS } from './outside.js'
import { type Hold, iterationOf, type Message, type Point, type Scenario, type Stop } from './scenarios.js'

const WAIT_MS_MAX = 40_000
const CALL = { timeout: 2 * WAIT_MS_MAX }
/** The program of a run that only takes the slot. */
const BLOCKER: Scenario = { iterations: [[{ type: 'step', site: '0-0' }]], isGuarded: false, points: [] }

export interface TrialDeps {
  readonly world: World
  readonly code: Code
  readonly app: SimHost
  /** They are the same host in some seeds. */
  readonly owner: SimHost
  readonly worker: SimHost
}

/** All that can be seen of a run that has ended. */
export interface Outcome {
  readonly status: string
  readonly result: unknown
  readonly errorCode: unknown
  readonly state: Omit<State, 'id'>
  readonly effects: readonly string[]
  readonly undone: readonly string[]
  /** The points that the run has reached, and what each call has returned. */
  readonly calls: readonly string[]
  readonly unreadSignals: unknown
  /** Whether a swallowed cancel has cut the program short. The rounds must then have a warning. */
  readonly hasGivenUp: boolean
}

export class Trial {
  /** The iteration whose round was under way when the run was stopped from outside. */
  stoppedIn: number | undefined
  readonly #deps: TrialDeps
  readonly #form: Form
  readonly #scenario: Scenario
  readonly #id: string
  readonly #outside: Outside
  readonly #calls: Promise<string>[] = []
  /** How many messages for the handlers were sent before the stop. */
  #handledCount = 0
  #run!: Run

  constructor(deps: TrialDeps, { name, form, scenario }: { name: string; form: Form; scenario: Scenario }) {
    this.#deps = deps
    this.#form = form
    this.#scenario = scenario
    this.#id = `${name}-${form}`
    this.#outside = new Outside(deps.world)
    deps.code.settings.set(this.#id, { form, scenario, outside: this.#outside })
  }

  async run(): Promise<Outcome> {
    const { points } = this.#scenario
    for (const { site, place, hold } of points) {
      if (place !== 'wait') this.#outside.addGate(site)
      if (hold === 'an unawaited task') this.#outside.addGate(`${site}+`)
    }
    await this.#start(points.find(({ stop }) => stop !== undefined)?.stop)
    const left = new Set(points)
    for (;;) {
      const point = await this.#until('the run reaches a point or ends', () => this.#findReached([...left]))
      if (point === 'ended') return this.#outcome()
      left.delete(point)
      await this.#visit(point)
    }
  }

  async #start(stop: Stop | undefined): Promise<void> {
    const { app, code } = this.#deps
    const id = this.#id
    const name = stop === 'runTimeout' ? 'timed' : 'plain'
    await app.start(stop === "parent's cancel" ? code.parent : code[name], firstStateOf(id), { id })
    this.#run = app.getRun(name, id)
    await this.#until('the run exists', () => this.#run.describe().catch(ignoreNotFound))
  }

  async #findReached(points: readonly Point[]): Promise<Point | 'ended' | undefined> {
    const { status, steps } = await this.#run.describe()
    if (hasEnded(status)) return 'ended'
    const isWaiting = (site: string) => steps.some((step) => step.name === site && step.status === 'pending')
    return points.find(({ site, place }) => (place === 'wait' ? isWaiting(site) : this.#gateAt(site).attempts > 0))
  }

  async #visit(point: Point): Promise<void> {
    const { site, hold, messages = [], stop, lateMessages = [] } = point
    const isRounds = this.#form === 'rounds'
    const isActive = this.stoppedIn === undefined
    this.#calls.push(Promise.resolve(`reached ${site}`))
    await this.#untilHandled()
    if (point.restartsRun) await this.#restartRun(point)
    if (hold === 'an unawaited task') await this.#until('the task begins', () => this.#gateAt(`${site}+`).attempts > 0)
    const release = isRounds && isActive && hold !== undefined ? await this.#hold(hold, site) : undefined
    const when = release !== undefined ? `with ${hold}` : isActive ? 'within a round' : 'while stopping'
    const count = (event: string) => isRounds && this.#deps.world.count(`rounds: ${event} ${when}`)

    for (const message of messages) {
      count(message)
      await this.#send(message)
      if (release === undefined) await this.#untilHandled()
    }
    if (stop !== undefined) {
      count(stop)
      await this.#stop(stop)
      const isNextRound = release !== undefined && hold !== 'an unawaited task'
      this.stoppedIn = iterationOf(site) + (isNextRound ? 1 : 0)
    }
    for (const message of lateMessages) await this.#send(message)

    // A cancelled step that loses its attempt gets no other, and so could not succeed as it does in the loop.
    const isCancelled = this.stoppedIn !== undefined && !point.isNonCancellable
    const restartsHosts = isRounds && point.restartsHosts && (release !== undefined || !isCancelled)
    if (restartsHosts) {
      count('host restart')
      await this.#restartHosts(release === undefined ? site : undefined)
    }
    if (release !== undefined) await release()
    else await this.#letPass(point, { isCancelled })
    this.#open(`${site}+`)
  }

  async #letPass({ site, place }: Point, { isCancelled }: { isCancelled: boolean }): Promise<void> {
    if (place === 'wait') {
      if (!isCancelled) await this.#run.signal(site)
      return
    }
    const { signal } = this.#gateAt(site)
    if (isCancelled && signal !== undefined) await this.#until('the step hears of its cancel', () => signal.aborted)
    this.#open(site)
  }

  /** Lets the round end, and keeps the next from taking a turn. Returns a function that lets it. */
  async #hold(hold: Hold, site: string): Promise<() => unknown> {
    const round = iterationOf(site) + (hold === 'an unawaited task' ? 0 : 1)
    const isHeld = async () => {
      const journal = await this.#run.journal()
      if (journal.round !== round) return false
      return hold === 'an unawaited task' ? journal.turns.at(-1)?.ending === 'continued' : journal.turns.length === 0
    }
    const release = await this.#endRound(hold, site)
    await this.#until(`the run is held by ${hold}`, isHeld)
    return release
  }

  async #endRound(hold: Hold, site: string): Promise<() => unknown> {
    const { app, code, worker, world } = this.#deps
    switch (hold) {
      case 'an unawaited task':
        this.#open(site)
        return () => {}
      case 'no slot': {
        const id = `${this.#id}-${site}`
        const outside = new Outside(world)
        const gate = outside.addGate('0-0')
        code.settings.set(id, { form: 'loop', scenario: BLOCKER, outside })
        await app.start(this.#run.workflow, firstStateOf(id), { id })
        await world.sleep(4 * POLL_MS)
        this.#open(site)
        await this.#until('the other run has the slot', () => gate.attempts > 0)
        return () => (gate.isOpen = true)
      }
      case 'no worker': {
        const closed = worker.close()
        this.#open(site)
        await closed
        return () => worker.state === 'up' || worker.restart()
      }
      case 'a first turn in flight': {
        let heal: (() => void) | undefined
        this.#outside.onCall = (iteration) => {
          if (iteration > iterationOf(site)) heal ??= worker.partition('apps')
        }
        this.#open(site)
        return this.#until('the next round is called', () => heal)
      }
    }
  }

  /** Resolves once the message is in the run, or is refused. */
  async #send(name: Message): Promise<void> {
    const run = this.#run
    const value = this.#calls.length
    const sent: Promise<unknown> = name === 'ask' ? run.update(name, value, CALL) : run.signal(name, value)
    let isSettled = false
    this.#record(`${name} ${value}`, sent)
    void this.#calls.at(-1)!.then(() => (isSettled = true))
    const isQueued = async () => (await run.history()).some((each) => each.step === name && each.value === value)
    await this.#until(`${name} ${value} arrives`, async () => isSettled || (name === 'ask' && (await isQueued())))
    if (name !== 'go' && this.stoppedIn === undefined) this.#handledCount++
  }

  /** A loop that is slow to take its messages loses them to a cancel too. */
  async #untilHandled(): Promise<void> {
    if (this.stoppedIn !== undefined) return
    await this.#until('the handlers have received all messages', async () => {
      const { notes, asks } = (await this.#run.query('state')) as State
      return notes.length + asks.length === this.#handledCount
    })
  }

  async #stop(stop: Stop): Promise<void> {
    const { app } = this.#deps
    if (stop === 'cancel') await this.#run.cancel()
    if (stop === "parent's cancel") await app.getRun('parent', this.#id).cancel()
    await this.#until(`the ${stop} reaches the run`, async () => {
      const { status, endingAs } = await this.#run.describe()
      return hasEnded(status) || endingAs !== undefined
    })
  }

  /** Restarts the run from the step that is at the gate, which both forms must refuse if it has a compensation. */
  async #restartRun({ site }: Point): Promise<void> {
    const earlier = this.#gateAt(site).attempts
    const restarted = this.#run.restart(site, { force: true })
    this.#record(`restart ${site}`, restarted)
    if (!(await restarted.then(() => true).catch(() => false))) return
    this.#deps.world.count(`${this.#form}: run.restart`)
    await this.#until('the step begins again', () => this.#gateAt(site).attempts > earlier)
  }

  async #restartHosts(site: string | undefined): Promise<void> {
    const { owner, worker } = this.#deps
    const gate = site === undefined ? undefined : this.#outside.gates.get(site)
    const earlier = gate?.attempts
    await Promise.all([...new Set([owner, worker])].map((host) => host.restart()))
    if (gate !== undefined) await this.#until('the step gets another attempt', () => gate.attempts !== earlier)
  }

  async #outcome(): Promise<Outcome> {
    const run = this.#run
    const { status, result, error, unreadSignals, warnings = [] } = await run.describe()
    const isWarned = warnings.some((warning) => warning.includes('has caught its CancelledError'))
    const hasGivenUp = this.#form === 'rounds' ? isWarned : await run.query('hasGivenUp')
    return {
      status,
      result: result && withoutId(result as State),
      errorCode: error?.code,
      state: withoutId((await run.query('state')) as State),
      effects: this.#outside.effects,
      undone: this.#outside.undone,
      calls: await Promise.all(this.#calls),
      unreadSignals: unreadSignals?.map(({ name, value }) => `${name} ${value}`),
      hasGivenUp: hasGivenUp === true,
    }
  }

  #record(call: string, sent: Promise<unknown>): void {
    this.#calls.push(sent.catch((error: RejectedError) => error.code).then((answer) => `${call}: ${answer ?? 'ok'}`))
  }

  #gateAt(site: string): Gate {
    return this.#outside.gates.get(site)!
  }

  #open(site: string): void {
    const gate = this.#outside.gates.get(site)
    if (gate !== undefined) gate.isOpen = true
  }

  async #until<T>(what: string, find: () => T | Promise<T>): Promise<Exclude<T, false | undefined>> {
    const { world } = this.#deps
    const untilMs = world.cluster.nowMs + WAIT_MS_MAX
    for (let pauseMs = POLL_MS; world.cluster.nowMs < untilMs; pauseMs *= 1.2) {
      const found = await find()
      if (found) return found as Exclude<T, false | undefined>
      await world.sleep(pauseMs)
    }
    throw new Error(`${this.#id} has waited in vain until ${what}`)
  }
}

function firstStateOf(id: string): State {
  return { id, iteration: 0, seen: [], notes: [], asks: [] }
}

function withoutId({ id: _, ...state }: State): Omit<State, 'id'> {
  return state
}

function hasEnded(status: string): boolean {
  return status !== 'running' && status !== 'stuck'
}

function ignoreNotFound(error: RejectedError): undefined {
  if (error.code !== 'NOT_FOUND') throw error
}
