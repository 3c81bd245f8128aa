/** Programs with which users of comparable systems have run into bugs. Each test names its report. */
import { describe, expect, it } from 'vitest'
import { limit, NonRetryableError, type StepFailedError, task, workflow } from '../../../../src/app/index.js'
import { errorOf, take, upTo } from '../entities/fixtures.js'
import { descriptionWhen, hasStep, PRODUCTION, withHost } from './fixtures.js'

const echo = task('echo', (_, value: string) => value)

describe.each([
  ['replays eagerly', {}],
  ['caches executions', PRODUCTION],
])('on a host that %s', (_, options) => {
  // https://github.com/temporalio/sdk-typescript/issues/1744
  it('nested Promise.all over inline steps and tasks replays', () => {
    let sleep: (ms: number) => Promise<void>
    const slow = task('slow', (_, ms: number, label: string) => sleep(ms).then(() => label))
    const nested = workflow('nested', { shards: 1 }, async (ctx) => {
      const group = async (offset: number) => {
        const branch = async (letter: string, at: number) => {
          await ctx.step('local', () => sleep((37 * at * offset) % 100))
          return ctx.run(slow, offset * 1_000, `${offset}${letter}`)
        }
        return ctx.run(echo, (await Promise.all([...'abcde'].map(branch))).join(''))
      }
      const results = await Promise.all([1, 3].map(group))
      await ctx.waitForSignal('go')
      return results
    })
    return withHost(
      [nested, slow, echo],
      async ({ app, cluster, hosts }) => {
        sleep = (ms) => cluster.clock.sleep(ms)
        const run = await app.start(nested)
        await descriptionWhen(cluster, run, hasStep('go'))
        await hosts[0]!.restart()
        await run.signal('go')
        expect(await run.result()).toEqual(['1a1b1c1d1e', '3a3b3c3d3e'])
      },
      options,
    )
  })

  // https://github.com/vercel/workflow/pull/3583
  it('the time after a race does not change when the loser arrives', () => {
    const racing = workflow('racing', { shards: 1 }, async (ctx) => {
      const cutoff = ctx.nowMs + 30_000
      await Promise.race([ctx.run(echo, 'fast'), ctx.sleep('slow', '1m')])
      const isEarly = ctx.nowMs < cutoff
      await ctx.sleep('wait', isEarly ? '2m' : '3m')
      return ctx.run(echo, isEarly ? 'before' : 'after')
    })
    return withHost(
      [racing, echo],
      async ({ app, cluster, hosts }) => {
        const run = await app.start(racing)
        await cluster.clock.sleep('70s')
        await hosts[0]!.restart()
        expect(await run.result({ timeout: '5m' })).toBe('before')
      },
      options,
    )
  })

  // https://github.com/microsoft/durabletask-dotnet/issues/387
  it('a burst of signals survives continueAsNew', () => {
    const counter = workflow('counter', { shards: 1 }, async (ctx, seen: number[]): Promise<number[]> => {
      const next = [...seen, await ctx.waitForSignal<number>('event')]
      await ctx.sleep('timer', 0)
      return next.length < 30 ? ctx.continueAsNew(next) : next
    })
    return withHost(
      [counter],
      async ({ app }) => {
        const run = await app.start(counter, [])
        await Promise.all(upTo(30).map((at) => run.signal('event', at)))
        expect((await run.result()).sort((a, b) => a - b)).toEqual(upTo(30))
      },
      options,
    )
  })

  // https://github.com/Azure/azure-functions-durable-extension/issues/1410
  it('a wait that has lost a race against a timer makes a second wait an error, and a timeout works', () => {
    const polling = workflow('polling', { shards: 1 }, async (ctx, races: boolean) => {
      const received: string[] = []
      for (let count = 0; count < 10 && received.length < 2; count++) {
        const event = races
          ? await Promise.race([ctx.sleep('timeout', '5s'), ctx.waitForSignal<string>('trigger')])
          : await ctx.waitForSignal<string>('trigger', { timeout: '5s' })
        if (event === undefined) continue
        received.push(event)
        await ctx.sleep('work', '10s')
      }
      return received
    })
    return withHost(
      [polling],
      async ({ app, cluster }) => {
        const racing = await app.start(polling, true)
        expect(await errorOf(racing.result({ timeout: '10m' }))).toMatch(/^STUCK.*earlier wait.*use ctx.race/)
        const run = await app.start(polling, false)
        await cluster.clock.sleep('12s')
        await run.signal('trigger', 'a')
        await cluster.clock.sleep('3s')
        await run.signal('trigger', 'b')
        expect(await run.result({ timeout: '5m' })).toEqual(['a', 'b'])
      },
      options,
    )
  })

  // https://github.com/inngest/inngest/issues/2263
  it('a run that waits for a signal counts toward its limit', () => {
    const dialled: string[] = []
    const call = workflow('call', { shards: 1, limit: limit('lines', { concurrency: 1 }) }, async (ctx) => {
      await ctx.step('dial', () => dialled.push(ctx.runId))
      await ctx.waitForSignal('ended', { timeout: '10m' })
    })
    return withHost(
      [call],
      async ({ app, cluster }) => {
        const [first, second] = [await app.start(call), await app.start(call)]
        await cluster.clock.sleep('20s')
        expect(dialled).toEqual([first.id])
        await first.signal('ended')
        await descriptionWhen(cluster, second, hasStep('ended'))
        expect(dialled).toEqual([first.id, second.id])
      },
      options,
    )
  })

  // https://github.com/vercel/workflow/issues/2058
  it('chunks that are written one by one arrive in order', () => {
    const chat = workflow('chat', { shards: 1 }, (ctx) =>
      ctx.step('emit', async (step) => {
        for (const part of upTo(500)) await step.write(part)
      }),
    )
    return withHost(
      [chat],
      async ({ app }) => {
        const events = await take(Number.POSITIVE_INFINITY, (await app.start(chat)).output())
        expect(events.map((event) => 'chunk' in event && event.chunk)).toEqual(upTo(500))
      },
      options,
    )
  })

  // https://github.com/inngest/inngest/issues/2016
  it('a step returns a JSON document of over 128 KB', () => {
    const rows = upTo(800).map((id) => ({ id, bio: 'x'.repeat(160) }))
    const fetching = workflow('fetching', { shards: 1 }, async (ctx) => (await ctx.step('fetch', () => rows)).length)
    return withHost([fetching], async ({ app }) => expect(await app.invoke(fetching)).toBe(800), options)
  })

  // https://github.com/temporalio/sdk-typescript/issues/1115
  it('a step that fails before it is awaited reaches the catch block', () => {
    const failing = task('failing', () => Promise.reject(new NonRetryableError('no')))
    const parallel = workflow('parallel', { shards: 1 }, async (ctx) => {
      const started = [ctx.run(failing), ctx.run(failing)]
      await ctx.sleep('other work', '2s')
      try {
        return await Promise.all(started)
      } catch (error) {
        return `caught ${(error as StepFailedError).message}`
      }
    })
    return withHost(
      [parallel, failing],
      async ({ app }) => expect(await app.invoke(parallel)).toBe('caught no'),
      options,
    )
  })
})
