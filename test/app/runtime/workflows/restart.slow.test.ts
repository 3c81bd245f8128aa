import { describe, expect, it } from 'vitest'
import {
  graph,
  limit,
  NonRetryableError,
  type Run,
  task,
  type WorkflowContext,
  workflow,
} from '../../../../src/app/index.js'
import { checkReplay } from '../../../../src/testing/index.js'
import { errorOf, take } from '../entities/fixtures.js'
import {
  descriptionWhen,
  hasStep,
  PRODUCTION,
  type Scenario,
  stepsOf,
  untilEnded,
  Wallet,
  withHost,
} from './fixtures.js'

type Part = (ctx: WorkflowContext<void>) => PromiseLike<unknown>

const echo = task('echo', (_, value: unknown) => value)
const helper = workflow('helper', { shards: 1 }, async () => 'helped')
const fail = () => Promise.reject(new NonRetryableError('no'))

/** Returns a step that counts its calls, in names such as `a1`. */
function counter() {
  const calls = new Map<string, number>()
  return (ctx: WorkflowContext<void>, name: string) =>
    ctx.step(name, () => {
      calls.set(name, (calls.get(name) ?? 0) + 1)
      return `${name}${calls.get(name)}`
    })
}

function withRun(part: Part, body: (run: Run, scenario: Scenario) => Promise<void>, options = {}): Promise<void> {
  const order = workflow('order', { shards: 1 }, part)
  return withHost(
    [order, echo, helper, Wallet],
    async (scenario) => body(await scenario.app.start('order'), scenario),
    options,
  )
}

describe.each([
  ['replays eagerly', {}],
  ['caches executions', PRODUCTION],
])('on a host that %s, a restart', (_, options) => {
  it.each([
    ['c', 'a1 b1 c2'],
    ['b', 'a1 b2 c2'],
    ['a', 'a2 b2 c2'],
    [undefined, 'a2 b2 c2'],
  ])('of a waiting run from %s gives %s', (step, result) => {
    const count = counter()
    const part: Part = async (ctx) => {
      const results = [await count(ctx, 'a'), await count(ctx, 'b'), await count(ctx, 'c')]
      await ctx.waitForSignal('go')
      return results.join(' ')
    }
    return withRun(
      part,
      async (run, { cluster }) => {
        await descriptionWhen(cluster, run, hasStep('go'))
        await run.restart(step)
        await run.signal('go')
        expect(await run.result()).toBe(result)
        expect(await stepsOf(run)).toEqual([
          'function completed',
          'a completed',
          'b completed',
          'c completed',
          'go triggered',
        ])
      },
      options,
    )
  })

  const large = 'x'.repeat(300_000)
  const earlier: [string, Part, unknown][] = [
    ['a result', (ctx) => ctx.run(echo, new Map([[1n, new Date(5)]])), new Map([[1n, new Date(5)]])],
    ['a spilled result', (ctx) => ctx.run(echo, large.slice(0, 100_000)).then((it) => `${it}`.length), 100_000],
    ['a large result', (ctx) => ctx.step('large', () => large).then(({ length }) => length), large.length],
    ['a failure', (ctx) => ctx.step('fail', fail).catch((error) => error.message), 'no'],
    ['a result with a compensation', (ctx) => ctx.run(echo, 1).compensate((undo) => undo.run(echo)), 1],
    ['the reply to a command', (ctx) => ctx.call(Wallet, 'w').add(5), 5],
    ['the result of a child', (ctx) => ctx.child(helper, undefined), 'helped'],
    ['a signal', (ctx) => ctx.waitForSignal('early'), 'sent'],
    ['the timeout of a wait', (ctx) => ctx.waitForSignal('never', { timeout: '1s' }), undefined],
  ]

  it.each(earlier)('delivers %s of an earlier step again, however often it is repeated', (_, first, value) => {
    const count = counter()
    const part: Part = async (ctx) => [await first(ctx), await count(ctx, 'b')]
    return withRun(
      part,
      async (run) => {
        await run.signal('early', 'sent')
        expect(await run.result()).toEqual([value, 'b1'])
        const before = (await run.describe()).steps[1]
        for (const result of ['b2', 'b3']) {
          await run.restart('b')
          expect(await run.result()).toEqual([value, result])
        }
        expect((await run.describe()).steps[1]).toEqual(before)
        await checkReplay(workflow('order', part), await run.journal())
      },
      options,
    )
  })
})

describe('a restart', () => {
  it('keeps the results of a parallel branch, which together exceed the size of a run', () => {
    const count = counter()
    const part: Part = async (ctx) => {
      const slow = Array.from({ length: 8 }, (_, index) =>
        ctx.step(`slow ${index}`, async () => `${index}`.repeat(200_000)),
      )
      await Promise.race(slow)
      return [await count(ctx, 'b'), (await Promise.all(slow)).map((text) => text[0]).join('')]
    }
    return withRun(part, async (run) => {
      await run.result()
      await run.restart('b')
      expect(await run.result()).toEqual(['b2', '01234567'])
    })
  })

  it('reopens the waits that the function had abandoned by returning', () => {
    const count = counter()
    const part: Part = async (ctx) => {
      const waits = [ctx.sleep('nap', '5s'), ctx.waitForSignal('go')]
      await count(ctx, 'a')
      return (await count(ctx, 'b')) === 'b1' ? 'early' : Promise.all(waits)
    }
    return withRun(part, async (run) => {
      expect(await run.result()).toBe('early')
      await run.restart('b')
      await run.signal('go', 7)
      expect(await run.result()).toEqual([undefined, 7])
    })
  })

  it('waits for a new signal, because the old one answered another question', () =>
    withRun(
      (ctx) => ctx.waitForSignal('approval'),
      async (run) => {
        await run.signal('approval', 'first')
        await run.result()
        await run.restart('approval')
        await run.signal('approval', 'second')
        expect(await run.result()).toBe('second')
      },
    ))

  it('gives a step a new idempotency key', () =>
    withRun(
      (ctx) => ctx.step('key', ({ idempotencyKey }) => idempotencyKey),
      async (run) => {
        const first = await run.result()
        await run.restart('key')
        expect(await run.result()).not.toBe(first)
        expect((await run.history()).find(({ type }) => type === 'restarted')).toMatchObject({ step: 'key' })
      },
    ))

  it('repairs a diverged run from the step that its error names, and repeats no earlier step', () => {
    const count = counter()
    let name = 'ship'
    const part: Part = async (ctx) => {
      await ctx.call(Wallet, 'w').add(5)
      return [await count(ctx, name), await ctx.waitForSignal('go')][0]
    }
    return withRun(part, async (run, { cluster, app }) => {
      await descriptionWhen(cluster, run, hasStep('go'))
      name = 'deliver'
      await run.signal('go')
      expect(await errorOf(run.result())).toMatch(/^STUCK.*diverged.*restart the run from ship$/)
      expect(await stepsOf(run)).toContain('ship completed')
      await run.restart('ship', { force: true })
      expect(await run.result()).toBe('deliver1')
      expect(await app.entity(Wallet, 'w').query('cents')).toBe(5)
    })
  })

  it('repairs a failure on which the function has acted', () => {
    let isBroken = true
    const part: Part = async (ctx) => {
      try {
        return await ctx.step('flaky', () => (isBroken ? fail() : 'fine'))
      } catch (error) {
        await ctx.run(echo, 'alert')
        throw error
      }
    }
    return withRun(part, async (run) => {
      expect(await errorOf(run.result())).toMatch(/^STUCK.*restart the run from that step/)
      isBroken = false
      await run.restart('flaky')
      expect(await run.result()).toBe('fine')
    })
  })

  it('leaves a run stuck, and retries nothing, if new code no longer catches an earlier failure', () => {
    let catches = true
    const part: Part = async (ctx) => {
      await ctx.step('flaky', fail).catch((error) => catches || Promise.reject(error))
      return ctx.run(echo, 'after')
    }
    return withRun(part, async (run) => {
      await run.result()
      catches = false
      await run.restart('echo')
      expect(await errorOf(run.result())).toMatch(/^STUCK.* function of .*restart the run from that step/)
      expect((await run.describe()).steps[1]).toMatchObject({ name: 'flaky', type: 'step', status: 'failed' })
    })
  })

  it('resets the output of the withdrawn steps, and only of those', () => {
    const part: Part = async (ctx) => {
      for (const name of ['a', 'b', 'c']) await ctx.step(name, ({ write }) => write(name))
    }
    return withRun(part, async (run) => {
      await run.result()
      await run.restart('b')
      const events = await take(Number.POSITIVE_INFINITY, run.output())
      expect(events.map(({ step, type }) => `${type} ${step}`).join()).toBe(
        'chunk a,chunk b,chunk c,reset b,reset c,chunk b,chunk c',
      )
    })
  })

  it('of a completed run waits for the limit of the run again', () => {
    const serial = workflow('serial', { limit: limit('one', { concurrency: 1 }) }, async (ctx, waits: boolean) =>
      waits ? ctx.waitForSignal('go') : ctx.run(echo, 'done'),
    )
    return withHost([serial, echo], async ({ app, cluster }) => {
      const first = await app.start(serial, false)
      await first.result()
      const second = await app.start(serial, true)
      await descriptionWhen(cluster, second, hasStep('go'))
      await first.restart()
      await cluster.clock.sleep('10s')
      expect(await first.describe()).toMatchObject({ status: 'running', waitingFor: 'one' })
      await second.signal('go')
      expect(await first.result()).toBe('done')
    })
  })
})

describe('a restart from the step `from` must be forced if it repeats', () => {
  const from: Part = (ctx) => ctx.step('from', () => {})
  const following =
    (part: Part): Part =>
    (ctx) =>
      from(ctx).then(() => part(ctx))
  const repeating: [string, Part, string][] = [
    ['a command', following((ctx) => ctx.call(Wallet, 'w').add(1)), 'wallet.add'],
    ['a command that was never awaited', following(async (ctx) => void ctx.call(Wallet, 'w').add(1)), 'wallet.add'],
    ['a transaction', following((ctx) => ctx.transaction('put', (tx) => tx.put('key', 1))), 'put'],
    ['a child run', following((ctx) => ctx.child(helper, undefined)), 'helper'],
    ['a map', following((ctx) => ctx.map(helper, [undefined])), 'helper'],
    ['a task that was asked for with it', (ctx) => Promise.all([from(ctx), ctx.run(echo, 1)]), 'echo'],
  ]

  it.each(repeating)('%s', (_, part, name) =>
    withRun(part, async (run) => {
      await untilEnded(run)
      expect(await errorOf(run.restart('from'))).toMatch(new RegExp(`^INVALID_STATE.*would repeat ${name},.*--force`))
      await run.restart('from', { force: true })
      await run.result()
      expect((await run.describe()).steps[0]!.execution).toBe(1)
    }),
  )

  it('a transaction that was interrupted, and that the new code never reaches', () => {
    const orderOf = (name: string, body: () => unknown) =>
      workflow(
        'order',
        { shards: 1 },
        following((ctx) => ctx.transaction(name, async () => body())),
      )
    const original = orderOf('put', () => new Promise(() => {}))
    return withHost([original], async ({ app, cluster, hosts, addHost }) => {
      const run = await app.start('order')
      await descriptionWhen(cluster, run, hasStep('put', 'running'))
      hosts[0]!.crash()
      await addHost([orderOf('write', () => 'written')])
      expect(await errorOf(run.result({ timeout: '2m' }))).toMatch(/^STUCK.*diverged/)
      expect(await errorOf(run.restart('from'))).toContain('would repeat from, put')
      await run.restart('from', { force: true })
      expect(await run.result()).toBe('written')
    })
  })

  it('but not a command that was rejected', () =>
    withRun(
      following((ctx) => ctx.call(Wallet, 'w').add(-1)),
      async (run, { app }) => {
        expect(await errorOf(run.result())).toMatch(/^STUCK/)
        await app.entity(Wallet, 'w').add(3)
        await run.restart('from')
        expect(await run.result()).toBe(2)
      },
    ))
})

describe('even a forced restart is rejected', () => {
  const undone: Part = (ctx) => ctx.run(echo, 1).compensate((undo) => undo.run(echo))
  const abandoning: Part = async (ctx) => {
    void ctx.run(echo, 1)
    await ctx.sleep('short', 0)
  }
  const rejected: [string, Part, string | undefined, RegExp][] = [
    ['if a step would be compensated only once', undone, 'echo', /^INVALID_STATE.* echo would run twice/],
    [
      'while a step with a compensation runs',
      (ctx) => ctx.step('a', () => new Promise(() => {})).compensate((undo) => undo.run(echo)),
      'a',
      /^INVALID_STATE.* a would run twice/,
    ],
    ['from a step of a failed run', (ctx) => ctx.run(echo, 1).then(fail), 'echo', /^FINISHED/],
    ['for an unknown step', abandoning, 'other', /^UNKNOWN_NAME.*its last steps are echo, short/],
    [
      'if an earlier result was dropped',
      async (ctx) => {
        void ctx.child(helper, undefined)
        await ctx.step('a', () => {})
        await ctx.step('b', () => {})
      },
      'b',
      /returned without the result of helper.*restart from helper/,
    ],
  ]

  it.each(rejected)('%s', (_, part, step, message) =>
    withRun(part, async (run, { cluster }) => {
      await cluster.clock.sleep('10s')
      const before = await run.describe()
      expect(await errorOf(run.restart(step, { force: true }))).toMatch(message)
      expect(await run.describe()).toEqual(before)
    }),
  )

  it('after ten restarts in a round', () =>
    withRun(
      async () => {},
      async (run) => {
        const restart = () => run.result().then(() => run.restart())
        for (let count = 0; count < 10; count++) await restart()
        expect(await errorOf(restart())).toMatch(/^TOO_MANY_RESTARTS/)
      },
    ))

  it('for a child whose parent has its result', () =>
    withRun(
      (ctx) => ctx.child(helper, undefined),
      async (run, { app }) => {
        await run.result()
        const child = app.getRun(helper, (await run.describe()).steps[1]!.children!.lastCompleted!)
        expect(await errorOf(child.restart())).toMatch(/^FINISHED/)
      },
    ))
})

it('the operations for graphs and for functions name each other', () => {
  const flow = graph('graph', (w) => w.run(echo, 1))
  return withHost([flow, helper, echo], async ({ app }) => {
    const [ofGraph, ofFunction] = [await app.start(flow), await app.start(helper)]
    expect(await errorOf(ofGraph.restart())).toMatch(/^INVALID_STATE.*name of a restart input/)
    expect(await errorOf(ofFunction.restart('a', { value: 1 }))).toMatch(/^INVALID_STATE.*use restart/)
    expect(await errorOf(ofFunction.override('a', 1))).toMatch(/^INVALID_STATE.*use restart/)
  })
})
