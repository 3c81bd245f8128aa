import { type Workflow, type WorkflowContext, workflow } from '../../../src/app/index.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { World } from '../entities/world.js'
import { type Bank, IMPATIENT, itemOf, RETRIES } from './bank.js'
import { type Input, Interpreter, type Receipt, type Request, type Steps } from './interpreter.js'
import {
  CHANGE_NAMES,
  type Change,
  changeProgram,
  type Features,
  type Program,
  randomChildProgram,
  randomProgram,
  SAFE_CHANGE,
  UPDATE,
} from './programs.js'

export type Version = 1 | 2

/** The app of one seed: the functions `main` and `child`, which run the program that their input names. */
export class Code {
  /** Whether an uncaught failure fails a run of `main`, instead of waiting for an operator. */
  readonly failsOnUncaught: boolean
  readonly runTimeoutMs: number | undefined
  readonly #world: World
  readonly #bank: Bank
  readonly #seed: number
  readonly #features: Features
  readonly #programs = new Map<string, Program>()
  readonly #child: Workflow<Input, Receipt>

  constructor(world: World, bank: Bank, { seed, hasLimits }: { seed: number; hasLimits: boolean }) {
    const random = world.cluster.random.fork('code')
    this.#world = world
    this.#bank = bank
    this.#seed = seed
    this.failsOnUncaught = random.chance(0.4)
    this.runTimeoutMs = random.chance(0.25) ? random.pick([500, 1_500, 4_000]) : undefined
    this.#features = {
      declines: this.failsOnUncaught ? 'always' : 'once',
      hasChildren: random.chance(0.6),
      hasLargeResults: random.chance(0.2),
      checkRatio: random.pick([0, 0.1, 0.8]),
      hasLimits,
    }
    this.#child = workflow('child', { shards: 1, onFailure: 'fail' }, (ctx, input: Input) =>
      this.run(this.#stepsOf(ctx), input, 1),
    )
  }

  definitions(version: Version): object[] {
    const options = {
      shards: this.#world.plan.shards,
      onFailure: this.failsOnUncaught ? 'fail' : 'wait',
      ...(this.runTimeoutMs !== undefined && { runTimeout: this.runTimeoutMs }),
    } as const
    const main = workflow('main', options, (ctx, input: Input) => this.run(this.#stepsOf(ctx), input, version))
    const { charge, refund, release, stock, pool } = this.#bank
    return [main, this.#child, charge, refund, release, stock, ...(this.#features.hasLimits ? [pool] : [])]
  }

  run(steps: Steps, input: Input, version: Version): Promise<Receipt> {
    const interpreter = new Interpreter(steps, input, { isSensitive: !this.#world.plan.deploys })
    return interpreter.run(this.#programOf(input, version))
  }

  /** Returns what the deploy does to a program of `main`, if there is a deploy. */
  changeOf(name: string): Change | undefined {
    return this.#world.plan.deploys ? this.#randomOf(`${name} change`).pick([SAFE_CHANGE, ...CHANGE_NAMES]) : undefined
  }

  #programOf(input: Input, version: Version): Program {
    const key = `${input.name} ${version}`
    if (!this.#programs.has(key)) this.#programs.set(key, this.#generate(input, version))
    return this.#programs.get(key)!
  }

  #generate({ name, parent }: Input, version: Version): Program {
    const random = this.#randomOf(name)
    if (parent !== undefined) return randomChildProgram(random, this.#features, parent.declines)
    const program = randomProgram(random, this.#features)
    const change = this.changeOf(name)
    return version === 2 && change !== undefined ? changeProgram(program, change, random) : program
  }

  #randomOf(name: string): SeededRandom {
    return new SeededRandom(`${this.#seed} ${name}`)
  }

  #stepsOf(ctx: WorkflowContext<Input>): Steps {
    const steps: Steps = {
      runId: ctx.runId,
      nowMs: () => ctx.nowMs,
      work: (name, request) => this.#work(ctx, name, request),
      onReceipt: (request, receipt) => this.#bank.checkArgument(request, receipt),
      sleep: (name, ms) => ctx.sleep(name, ms),
      waitForSignal: (name, timeout) => ctx.waitForSignal<number>(name, { timeout }),
      condition: (predicate, timeout) => ctx.condition(predicate, timeout === undefined ? {} : { timeout }),
      onMessage(name, handler) {
        const receive = (value: unknown) => handler(value as number)
        return name === UPDATE ? ctx.onUpdate(name, receive) : ctx.onSignal(name, receive)
      },
      allHandlersFinished: () => ctx.allHandlersFinished,
      race: ([first, ...others]) => ctx.race(() => first!(steps), ...others.map((branch) => () => branch(steps))),
      nonCancellable: (block) => ctx.nonCancellable(() => block(steps)),
      patched: (name, subject) => ctx.patched(name, subject),
      continueAsNew: (input) => ctx.continueAsNew(input),
      // A replay that is about to diverge may get the result of another step, but a live turn may not.
      report: (problem) => ctx.log.error(problem),
    }
    return steps
  }

  #work(ctx: WorkflowContext<Input>, name: string, request: Request): Promise<Receipt> {
    const bank = this.#bank
    const { charge, refund, stock, pool } = bank
    const options = { ...RETRIES, ...(request.isLimited && { limit: pool }) }
    const inline = () => ctx.step(name, { ...options, subject: name }, (step) => bank.handle(step, request))
    switch (request.type) {
      case 'step':
        return inline().compensate((undo) => undo.run(refund))
      case 'task':
        return ctx
          .run(request.isLimited ? charge.withLimit(pool) : charge, request)
          .compensate((undo) => undo.run(refund))
      case 'command':
        return ctx
          .call(stock, 'all')
          .take(request)
          .compensate((undo) => undo.call(stock, 'all').give(itemOf(request)))
      case 'transaction':
        return ctx
          .transaction(name, request.isImpatient ? IMPATIENT : RETRIES, (tx) => bank.transact(tx, request))
          .compensate((undo) => undo.child(bank.release, itemOf(request)))
      case 'child':
        return ctx.child(this.#child, childInputOf(request))
      case 'check':
      case 'wait for gate':
      case 'open gate':
        return inline()
    }
  }
}

function childInputOf(parent: Request): Input {
  return { name: parent.site, round: 0, carry: parent.hash, parent }
}
