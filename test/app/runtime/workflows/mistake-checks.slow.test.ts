/**
 * A check for an author's mistakes that cannot inspect something stays silent about it, and never stops a run
 * (decision 0125). Each table lists the ways in which one check can be kept from inspecting.
 */
import { Session } from 'node:inspector'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { fn, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import type { TaskDefinition } from '../../../../src/app/model/workflow/api/task.js'
import { JournaledExecution } from '../../../../src/app/runtime/worker/functions/journaled-execution.js'
import { callFor, findSuspicions, replay, verifyEnding } from '../../../../src/app/runtime/worker/functions/replay.js'
import { replayOpenRuns } from '../../../../src/platform/deploy/replay-check.js'
import { simulate } from '../../../../src/testing/index.js'
import { descriptionWhen, hasStep, withHost } from './fixtures.js'

type Handler = (ctx: WorkflowContext) => Promise<unknown>

const ONE_SHARD = { shards: 1 }

afterEach(() => void vi.restoreAllMocks())

function refuse(): never {
  throw new Error('this cannot be read')
}

function revokedProxy(): object {
  const { proxy, revoke } = Proxy.revocable({}, {})
  revoke()
  return proxy
}

/** Replaces a property until the test ends. */
function redefine(holder: object, name: string, descriptor: PropertyDescriptor): void {
  const original = Object.getOwnPropertyDescriptor(holder, name)
  Object.defineProperty(holder, name, { configurable: true, ...descriptor })
  onTestFinished(() => {
    if (original === undefined) Reflect.deleteProperty(holder, name)
    else Object.defineProperty(holder, name, original)
  })
}

/** Runs the definition named `checked` to its end, with the checks of development. Rejects if a run gets stuck. */
async function outcomeOfRuns(checked: object, runs: number) {
  const warnings: string[] = []
  const logger = { debug() {}, info() {}, warn: (message: string) => void warnings.push(message), error() {} }
  const cluster = simulate({ seed: 1, nodes: 1, logger })
  let result: unknown
  await cluster.run(async () => {
    await cluster.host({ name: 'test', modules: [checked] })
    const app = await cluster.app({ name: 'test' })
    for (let count = 0; count < runs; count++) result = await app.invoke('checked')
  })
  return { result, warnings }
}

function outcomeOf(handler: Handler) {
  return outcomeOfRuns(workflow('checked', ONE_SHARD, handler), 1)
}

const SILENT = { result: 'done', warnings: [] }

describe('the check of captured variables', () => {
  const VALUES: [string, () => unknown][] = [
    ['a revoked proxy', revokedProxy],
    ['a proxy whose traps throw', () => new Proxy({}, { getPrototypeOf: refuse, ownKeys: refuse, get: refuse })],
    [
      'a proxy with new keys at each read',
      () => new Proxy([], { get: (_, key) => (key === 'slice' ? () => [{}] : 1) }),
    ],
    ['an object with a getter that throws', () => Object.defineProperty({}, 'a', { enumerable: true, get: refuse })],
    ['an array with a getter that throws', () => Object.defineProperty([0], 0, { get: refuse })],
    ['an array with a getter of new objects', () => Object.defineProperty([0], 0, { get: () => ({}) })],
    ['a map whose methods throw', () => Object.assign(new Map(), { keys: refuse })],
    ['an object that only inherits from Set', () => Object.create(Set.prototype)],
  ]

  describe.each(VALUES)('with %s', (_, create) => {
    it('stays silent', async () => {
      const outcome = await outcomeOf(async (ctx) => {
        const opaque = create()
        return ctx.step('use', () => (opaque === null ? 'missing' : 'done'))
      })
      expect(outcome).toEqual(SILENT)
    })

    it('still reports a change beside it', async () => {
      const { warnings } = await outcomeOf(async (ctx) => {
        const order = { opaque: create(), items: [] as string[] }
        await ctx.step('add', () => Object.assign(order, { items: ['pen'] }) !== null)
      })
      expect(warnings).toEqual([expect.stringContaining('the step add uses order,')])
    })
  })

  it('reports one variable while another is not initialized', async () => {
    const { warnings } = await outcomeOf(async (ctx) => {
      let count = 0
      const text = await ctx.step('reply', () => {
        const text = 'hi'
        count++
        return text
      })
      await ctx.step('save', () => text.repeat(count))
    })
    expect(warnings).toEqual([expect.stringContaining('the step reply uses count,')])
  })

  it('stays silent about a variable that is initialized during the step', async () => {
    const outcome = await outcomeOf(async (ctx) => {
      const step = ctx.step('read', () => later)
      const later = 'done'
      return step
    })
    expect(outcome).toEqual(SILENT)
  })

  it.each([
    ['has a toString that throws', (body: () => string) => Object.assign(body, { toString: refuse })],
    ['is bound', (body: () => string) => body.bind(null)],
    ['is a proxy', (body: () => string) => new Proxy(body, {})],
  ])('stays silent if the body %s', async (_, disguise) => {
    const handler: Handler = async (ctx) => {
      const text = 'done'
      return ctx.step(
        'use',
        disguise(() => text),
      )
    }
    expect(await outcomeOf(handler)).toEqual(SILENT)
  })

  it('stays silent if the workflow function is bound, which hides the variables that outlive a run', async () => {
    let calls = 0
    const handler: Handler = (ctx) => ctx.step('count', () => (calls++ >= 0 ? 'done' : ''))
    expect(await outcomeOf(handler.bind(null))).toEqual(SILENT)
  })

  const answerWithError = (...args: unknown[]) => {
    const callback = args.at(-1)
    if (typeof callback === 'function') callback(new Error('not implemented'))
  }

  it.each([
    ['throws', refuse],
    ['answers with an error', answerWithError],
    ['does not answer at once', () => {}],
  ])('stays silent if the inspector %s', async (_, post) => {
    vi.spyOn(Session.prototype, 'post').mockImplementation(post)
    const outcome = await outcomeOf(async (ctx) => {
      const items: string[] = []
      await ctx.step('add', () => items.push('pen'))
      return 'done'
    })
    expect(outcome).toEqual(SILENT)
  })
})

describe('the check of timers', () => {
  /** Sets a timer while `Error` has another property. */
  function setTimerWith(name: string, value: unknown): Handler {
    return async () => {
      const original = Reflect.get(Error, name)
      Reflect.set(Error, name, value)
      try {
        clearInterval(setInterval(() => {}))
      } catch {
        // The simulator refuses a real timer, after the check has seen the call.
      } finally {
        Reflect.set(Error, name, original)
      }
      return 'done'
    }
  }

  it.each([
    ['the formatter of stacks throws', 'prepareStackTrace', refuse],
    ['the formatter of stacks returns call sites', 'prepareStackTrace', (_: Error, sites: unknown) => sites],
    ['stacks have an unknown format', 'prepareStackTrace', () => 'Error\nfirst frame\nsecond frame'],
    ['stacks are turned off', 'stackTraceLimit', 0],
    ['stacks are too short to show a call of the console', 'stackTraceLimit', 1],
    ['stacks cannot be captured', 'captureStackTrace', undefined],
  ])('stays silent if %s', async (_, name, value) => {
    expect(await outcomeOf(setTimerWith(name, value))).toEqual(SILENT)
  })

  // The simulator's guard against real timers replaces this function too.
  describe.each([
    ['is missing', { value: undefined }],
    ['is read-only', { writable: false }],
    ['has a setter that throws', { get: () => refuse, set: refuse }],
  ])('if a timer function %s', (_, descriptor) => {
    it('stays silent', async () => {
      redefine(AbortSignal, 'timeout', descriptor)
      expect(await outcomeOf(async () => 'done')).toEqual(SILENT)
    })

    it('still reports other calls', async () => {
      redefine(AbortSignal, 'timeout', descriptor)
      await expect(outcomeOf(async () => clearInterval(setInterval(() => {})))).rejects.toThrow(
        'called setInterval() outside a step',
      )
    })
  })
})

describe("the check for shared objects in a task's result", () => {
  const vector = (x: number): object => ({
    get negated() {
      return vector(-x)
    },
  })
  const FIELDS: [string, () => PropertyDescriptor][] = [
    ['a getter that throws', () => ({ get: refuse })],
    ['a revoked proxy', () => ({ value: revokedProxy() })],
    ['a proxy that refuses unknown properties', () => ({ value: new Proxy({}, { get: refuse }) })],
    ['an endless chain of getters', () => ({ value: vector(1) })],
  ]

  describe.each(FIELDS)('with %s in a field that the schema removes', (_, describeField) => {
    /** Runs a task in two runs. */
    function outcomeWith(tagsOf: () => string[]) {
      const output = z.object({ tags: z.array(z.string()) }).transform(() => 'done')
      const checked = fn('checked', { shards: 1, output }, () =>
        Object.defineProperty({ tags: tagsOf() }, 'client', { enumerable: true, ...describeField() }),
      )
      return outcomeOfRuns(checked, 2)
    }

    it('stays silent', async () => {
      expect(await outcomeWith(() => ['new'])).toEqual(SILENT)
    })

    it('still reports a shared object beside it', async () => {
      const shared: string[] = []
      const { warnings } = await outcomeWith(() => {
        shared.push('new')
        return shared
      })
      expect(warnings).toContainEqual(expect.stringContaining('the result contains a shared object'))
    })
  })
})

describe('the checks of an open run after a deploy', () => {
  const clock = { defer: queueMicrotask, monotonicMs: () => 0 }
  const orderOf = (input: z.ZodType) =>
    workflow('order', { shards: 1, input }, (ctx) => ctx.waitForSignal('go').then(() => 'done'))
  const schemaOf = (validate: () => unknown) => ({ '~standard': { version: 1, vendor: 'test', validate } }) as never

  /** Deploys a new schema under an open run, and returns what the deploy and the host make of it. */
  async function deploy(schema: z.ZodType) {
    let outcome: unknown
    await withHost([orderOf(z.object({}))], async ({ app, cluster, hosts }) => {
      const run = await app.start('order', {})
      await descriptionWhen(cluster, run, hasStep('go'))
      const modules = [orderOf(schema)]
      const { diverged } = await replayOpenRuns({ db: cluster.db, app: 'test', clock }, modules, 'all')
      await hosts[0]!.restart({ modules })
      await cluster.clock.sleep('10s')
      const { status, warnings = [] } = await run.describe()
      await run.signal('go')
      outcome = { isStuck: status === 'stuck', result: await run.result(), warnings: [...diverged, ...warnings] }
    })
    return outcome
  }

  it.each([
    ['throws', refuse],
    ['is asynchronous', async () => ({ value: { seats: 1 } })],
    ['returns a value that cannot be read', () => ({ value: { seats: revokedProxy() } })],
    ['names a key that is not a string', () => ({ issues: [{ message: 'required', path: [Object.create(null)] }] })],
    ['names a symbol as the missing key', () => ({ issues: [{ message: 'required', path: [Symbol('seats')] }] })],
  ])('stay silent if the new schema %s', async (_, validate) => {
    expect(await deploy(schemaOf(validate))).toEqual({ ...SILENT, isStuck: false })
  })

  it('stay silent if the journal cannot be read again for them', async () => {
    const find = vi.spyOn(JournaledExecution.prototype, 'findSuspicions').mockRejectedValue(new Error('unreadable'))
    expect(await deploy(z.object({}))).toEqual({ ...SILENT, isStuck: false })
    expect(find).toHaveBeenCalled()
  })
})

describe('a check that replays a run, but cannot load one of its large values,', () => {
  const pause = async () => {}
  const handlerOf =
    (isPatched: boolean): Handler =>
    async (ctx) => {
      if (isPatched && ctx.patched('notes', ctx.runId)) ctx.onSignal('note', () => {})
      await ctx.step('load', () => 'text')
      await ctx.waitForSignal('go')
    }

  /** Replays an open run under patched code. From then on, the result of its step is a value that cannot be loaded. */
  async function replayed() {
    const before = workflow('order', ONE_SHARD, handlerOf(false))
    const after = workflow('order', ONE_SHARD, handlerOf(true)) as unknown as TaskDefinition
    const cluster = simulate({ seed: 1, nodes: 1 })
    const journal = await cluster.run(async () => {
      await cluster.host({ name: 'test', modules: [before] })
      const app = await cluster.app({ name: 'test' })
      const run = await app.start(before)
      await descriptionWhen(cluster, run, hasStep('go'))
      return run.journal()
    })
    const call = { ...callFor(after, journal), loadOutcome: vi.fn(async () => refuse()) }
    const execution = await replay(call, journal.turns, pause)
    const value = { $largeValue: { key: ['lost'], bytes: 1_000_000 } }
    const turns = journal.turns.map((turn) => (turn.outcome ? { ...turn, outcome: { ...turn.outcome, value } } : turn))
    return { call, execution, turns }
  }

  it('reports no handler behind a patch', async () => {
    const { call, execution, turns } = await replayed()
    expect(await findSuspicions(call, { execution, turns, stored: { queued: [] } }, pause)).toEqual([])
    expect(call.loadOutcome).toHaveBeenCalled()
  })

  it('reports no other ending', async () => {
    const { call, turns } = await replayed()
    expect(await verifyEnding(call, { turns, comparedEnding: undefined }, pause)).toBeNull()
    expect(call.loadOutcome).toHaveBeenCalled()
  })
})
