/** What fills a budget must not hold up the work that would free it, nor outlast its cause. */
import { describe, expect, it } from 'vitest'
import { type App, fn, task, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { upTo } from '../entities/fixtures.js'
import { PRODUCTION, type Scenario, Wallet, withHost } from '../workflows/fixtures.js'

const KiB = 1024
const ONE_SHARD = { shards: 1 }
const timeout = '1h'

describe('long polls', () => {
  const approval = workflow('approval', ONE_SHARD, (ctx) => ctx.waitForSignal('approve'))
  const watchCents = async (app: App, n: number, signal: AbortSignal) => {
    for await (const _ of app.entity(Wallet, `w${n}`).watch('cents', { signal }));
  }
  const POLLS = Object.entries<(app: App, n: number, signal: AbortSignal) => Promise<unknown>>({
    'waits for a result': (app, _, signal) => app.getRun(approval, 'a').result({ signal }),
    watches: watchCents,
  })

  async function approveBeside(poll: (typeof POLLS)[number][1], { app, cluster }: Scenario): Promise<void> {
    const run = await app.start(approval, undefined, { id: 'a' })
    const stop = new AbortController()
    for (const n of upTo(40)) {
      poll(app, n, stop.signal).catch(() => {})
      await cluster.clock.sleep(20)
    }
    await run.signal('approve', 'yes')
    await cluster.clock.sleep(200)
    expect((await run.describe()).status).toBe('completed')
    stop.abort()
  }

  it.each(POLLS)('%s leave room for the calls of their process', (_, poll) =>
    withHost([approval, Wallet], async (scenario) => {
      const app = await scenario.cluster.app({ name: 'test', limits: { callerCallsMax: 20 } })
      await approveBeside(poll, { ...scenario, app })
    }),
  )

  it.each(POLLS)('%s leave room for the calls to their host', (_, poll) =>
    withHost([approval, Wallet], (scenario) => approveBeside(poll, scenario), { limits: { hostBytesMax: 4 * KiB } }),
  )
})

it('a host takes new watches soon after those that filled it have ended', () => {
  const activationBytesMax = 256 * KiB
  const body = async ({ app, cluster }: Scenario) => {
    const stop = new AbortController()
    const watch = async (id: string) => {
      for await (const _ of app.entity(Wallet, id).watch('cents', { signal: stop.signal }));
    }
    // The watched entities take 97% of the limit, and the others then cause an eviction.
    for (const n of upTo(99)) watch(`w${n}`).catch(() => {})
    await cluster.clock.sleep('1s')
    await Promise.all(upTo(10).map((n) => app.entity(Wallet, `other${n}`).add(1)))
    await cluster.clock.sleep('1s')
    stop.abort()
    // Calls keep the entities in memory, for longer than their feeds last.
    for (const _ of upTo(3)) {
      await Promise.all(upTo(99).map((n) => app.entity(Wallet, `w${n}`).query('cents')))
      await cluster.clock.sleep('20s')
    }
    for await (const { value } of app.entity(Wallet, 'new').watch('cents')) return expect(value).toBe(0)
    expect.unreachable()
  }
  return withHost([Wallet], body, { limits: { activationBytesMax, pinnedBytesMax: activationBytesMax / 2 } })
})

it('a step that has found no memory starts once there is some, while an earlier step still runs', () => {
  let recover = () => {}
  const recovered = new Promise<void>((resolve) => {
    recover = resolve
  })
  const send = fn('send', { ...ONE_SHARD, timeout }, () => recovered)
  const never = () => new Promise<string>(() => {})
  const hedged = workflow('hedged', ONE_SHARD, (ctx, hasFallback: boolean) =>
    Promise.race([
      ctx.step('primary', { timeout }, never),
      ctx.step('fallback', { timeout }, () => (hasFallback ? 'fallback' : never())),
    ]).then((winner) => ctx.publish('winner', winner)),
  )
  const body = async ({ app, cluster }: Scenario) => {
    await Promise.all(upTo(30).map(() => app.start(send)))
    // This is the one function that needs no memory for its further steps.
    await app.start(hedged, false)
    const run = await app.start(hedged, true)
    await cluster.clock.sleep('500ms')
    expect(await run.query('winner')).toBeUndefined()
    recover()
    await cluster.clock.sleep('1s')
    expect(await run.query('winner')).toBe('fallback')
  }
  return withHost([send, hedged], body, { ...PRODUCTION, limits: { jobBytesMax: 300 * KiB } })
})

it('a host that is full of steps that wait for their fallbacks runs those', () => {
  const untilAborted = (signal: AbortSignal) => new Promise((resolve) => signal.addEventListener('abort', resolve))
  const hedged = workflow('hedged', ONE_SHARD, (ctx) =>
    ctx.race(
      () => ctx.step('primary', { timeout }, ({ signal }) => untilAborted(signal).then(() => signal.throwIfAborted())),
      () => ctx.sleep('patience', '1s').then(() => ctx.step('fallback', () => 'fallback')),
    ),
  )
  const body = async ({ app }: Scenario) => {
    const results = await Promise.all(upTo(20).map(() => app.invoke(hedged, undefined, { timeout: '1m' })))
    expect(results).toEqual(upTo(20).map(() => 'fallback'))
  }
  return withHost([hedged], body, { ...PRODUCTION, limits: { jobBytesMax: 100 * KiB } })
})

describe('a task with large arguments', () => {
  const document = 'x'.repeat(300 * KiB)
  const options = { ...PRODUCTION, limits: { largeArgumentBytesMax: 500 * KiB } }
  const measure = task('measure', (_, text: string) => text.length)
  const archive = workflow('archive', ONE_SHARD, (ctx: WorkflowContext, text: string) => ctx.run(measure, text))

  it('runs beside another one whose provider is down', () => {
    const send = fn('send', { ...ONE_SHARD, timeout }, (_, _text: string) => new Promise<void>(() => {}))
    const body = async ({ app, cluster }: Scenario) => {
      await Promise.all(upTo(3).map(() => app.start(send, document)))
      await cluster.clock.sleep('1s')
      expect(await app.invoke(archive, document, { timeout: '5s' })).toBe(document.length)
    }
    return withHost([send, measure, archive], body, options)
  })

  it('can await another one', () => {
    const forward = fn('forward', { ...ONE_SHARD, timeout }, (ctx, text: string) => ctx.app.invoke(archive, text))
    const body = async ({ app }: Scenario) => {
      const results = await Promise.all(upTo(3).map(() => app.invoke(forward, document, { timeout: '20s' })))
      expect(results).toEqual(upTo(3).map(() => document.length))
    }
    return withHost([forward, measure, archive], body, options)
  })
})
