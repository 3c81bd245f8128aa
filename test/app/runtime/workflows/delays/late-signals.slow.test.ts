/** No signal or update overtakes a deadline or a result that has come before it, however far its run is behind. */
import { describe, expect, it } from 'vitest'
import { fn, graph, limit, type Run, task, type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { errorOf } from '../../entities/fixtures.js'
import { startIn } from '../fixtures.js'
import { commitsOf, DELAYS, type Delay, type Setup, withFlow } from './fixtures.js'

type Handler = (ctx: WorkflowContext<unknown>, input: unknown) => Promise<unknown>

const timeout = '10s'
const verdictOf = (isApproved: unknown) => (isApproved ? 'approved' : 'expired')

function condition(listen: 'onSignal' | 'onUpdate'): Handler {
  return async (ctx) => {
    let isApproved = false
    const approve = () => {
      isApproved = true
    }
    if (listen === 'onSignal') ctx.onSignal('approve', approve)
    else ctx.onUpdate('approve', approve)
    return verdictOf(await ctx.condition(() => isApproved, { timeout }))
  }
}

const WAITS = {
  'a timeout': async (ctx) => verdictOf(await ctx.waitForSignal('approve', { timeout })),
  'a race with a sleep': (ctx) =>
    ctx.race(
      () => ctx.waitForSignal('approve').then(() => 'approved'),
      () => ctx.sleep('deadline', timeout).then(() => 'expired'),
    ),
  'a condition': condition('onSignal'),
  'a condition on an update': condition('onUpdate'),
  async 'a sleep with a handler'(ctx) {
    let isApproved = false
    ctx.onSignal('approve', () => {
      isApproved = true
    })
    await ctx.sleep('deadline', timeout)
    return verdictOf(isApproved)
  },
} satisfies Record<string, Handler>

type WaitName = keyof typeof WAITS
const WAIT_NAMES = Object.keys(WAITS) as WaitName[]
const DELAY_NAMES = Object.keys(DELAYS) as (keyof typeof DELAYS)[]

interface Approval {
  readonly delay: Delay
  readonly afterMs: number
  readonly send?: (run: Run) => Promise<unknown>
}

/** Starts a run, delays it once it waits, and approves it that long after its start. */
async function approve(setup: Setup, { delay, afterMs, send = (run) => run.signal('approve', true) }: Approval) {
  const { app, cluster } = setup
  const run = await app.start('flow')
  const approveAtMs = app.nowMs() + afterMs
  await cluster.clock.sleep('500ms')
  const release = await delay(setup)
  await cluster.clock.sleep(approveAtMs - app.nowMs())
  const sent = send(run).catch((error) => error.code)
  await cluster.clock.sleep('5s')
  await release()
  await cluster.clock.sleep('5s')
  return { ...(await run.describe()), reply: await sent }
}

function senderFor(wait: WaitName): Pick<Approval, 'send'> {
  return wait === 'a condition on an update' ? { send: (run) => run.update('approve', true, { timeout: '5m' }) } : {}
}

describe.each(DELAY_NAMES)('with %s', (name) => {
  const delay = DELAYS[name]

  it.each(WAIT_NAMES)('an approval after 51 s loses against %s of 10 s', (wait) =>
    withFlow(WAITS[wait], async (setup) => {
      const outcome = await approve(setup, { delay, afterMs: 51_000, ...senderFor(wait) })
      expect(outcome).toMatchObject({ result: 'expired', unreadSignals: [{ name: 'approve' }] })
    }),
  )

  it.each(WAIT_NAMES)('an approval after 9 s wins against %s of 10 s', (wait) =>
    withFlow(WAITS[wait], async (setup) => {
      const { result } = await approve(setup, { delay, afterMs: 9_000, ...senderFor(wait) })
      expect(result).toBe('approved')
    }),
  )

  it.each([
    ['loses if it came after that date', 51_000, 'expired'],
    ['wins if it came before that date', 9_000, 'approved'],
  ])('an approval for a wait that is reached after its date %s', (_, afterMs, expected) => {
    const handler: Handler = async (ctx) => {
      const due = new Date(ctx.nowMs + 10_000)
      await ctx.sleep('prepare', '5s')
      await ctx.step('ask', () => {})
      return verdictOf(await ctx.waitForSignal('approve', { timeout: due }))
    }
    return withFlow(handler, async (setup) => {
      const { result } = await approve(setup, { delay, afterMs })
      expect(result).toBe(expected)
    })
  })
})

it('a late approval loses after a takeover', () => {
  const delay: Delay = async (setup) => {
    const resume = await DELAYS['a pause'](setup)
    await setup.addOwner()
    await setup.hosts[0]!.close()
    return resume
  }
  return withFlow(WAITS['a timeout'], async (setup) => {
    const { result } = await approve(setup, { delay, afterMs: 51_000 })
    expect(result).toBe('expired')
  })
})

it('a late signal does not overtake the result of the last step', () => {
  let sleep = async () => {}
  const ship = task('ship', () => sleep())
  const handler: Handler = (ctx) =>
    ctx.race(
      () => ctx.run(ship).then(() => 'shipped'),
      () => ctx.waitForSignal('approve').then(() => 'stopped'),
    )
  const check = async (setup: Setup) => {
    sleep = () => setup.cluster.clock.sleep('5s')
    const { result } = await approve(setup, { delay: DELAYS['a backlog'], afterMs: 51_000 })
    expect(result).toBe('shipped')
  }
  return withFlow(handler, check, { modules: [ship] })
})

describe('a signal that comes just too late', () => {
  const collect: Handler = async (ctx) => {
    const items: unknown[] = []
    ctx.onSignal('add', (item) => items.push(item))
    await ctx.sleep('collect', timeout)
    return items
  }

  it.each([
    ['is read if it meets the ending', 10, 0, ['close call', 'later']],
    ['stays unread if the run ends much later', 10, 40_000, []],
    ['takes no later one along in a run of format 9', 9, 40_000, ['close call']],
  ])('%s', (_, format, delayMs, expected) =>
    withFlow(collect, async (setup) => {
      const { app, cluster } = setup
      const run = await startIn(format, setup, () => app.start('flow'))
      await cluster.clock.sleep('1s')
      const release = await DELAYS['no worker'](setup)
      await cluster.clock.sleep((await run.describe()).startedAt + 11_000 - app.nowMs())
      await run.signal('add', 'close call')
      await cluster.clock.sleep(delayMs)
      await run.signal('add', 'later')
      await release()
      expect(await run.result()).toEqual(expected)
    }),
  )
})

it('a wait for a past date takes no late signal after a deploy has added a handler', () => {
  let isDeployed = false
  let prepare = async () => {}
  let onVerdict = () => {}
  const handler: Handler = async (ctx) => {
    const due = new Date(ctx.nowMs + 10_000)
    if (isDeployed) ctx.onSignal('note', () => {})
    await ctx.step('prepare', () => prepare())
    const isApproved = await ctx.waitForSignal('approve', { timeout: due })
    onVerdict()
    return verdictOf(isApproved)
  }
  return withFlow(handler, async ({ app, cluster, worker, addWorker }) => {
    prepare = () => cluster.clock.sleep('60s')
    // The run never learns that the old code has seen the timeout, so the new code can still change the order.
    onVerdict = () => worker.crash()
    const run = await app.start('flow')
    await cluster.clock.sleep('51s')
    await run.signal('approve', true)
    await cluster.clock.sleep('20s')
    onVerdict = () => {}
    isDeployed = true
    await addWorker()
    expect(await run.result({ timeout: '5m' })).toBe('expired')
  })
})

describe('a graph in a paused app', () => {
  const decide = task('decide', (_, isApproved: unknown, _other: null) => verdictOf(isApproved))
  const claim = graph('claim', { shards: 1 }, (w) =>
    w.run(decide, w.optional(w.waitForSignal('approve', { timeout })), null),
  )

  it('rejects a signal that comes long after its timeout', () => {
    const check = async (setup: Setup) => {
      const run = await setup.app.start(claim)
      const resume = await DELAYS['a pause'](setup)
      await setup.cluster.clock.sleep('51s')
      await expect(run.signal('approve', true)).rejects.toMatchObject({ code: 'EXPIRED' })
      await resume()
      expect(await run.result()).toBe('expired')
    }
    return withFlow(WAITS['a timeout'], check, { modules: [claim, decide] })
  })
})

describe('in a paused app, a signal that comes long after the runTimeout', () => {
  const options = { shards: 1, runTimeout: timeout } as const
  const SHAPES: Readonly<Record<string, (pay: () => void) => object>> = {
    'complete a graph': () => graph('claim', options, (w) => w.waitForSignal('approve')),
    'end a wait': (pay) =>
      workflow('claim', options, async (ctx) => {
        await ctx.waitForSignal('approve')
        await ctx.nonCancellable(() => ctx.step('pay', pay))
      }),
    'reach a handler': (pay) =>
      workflow('claim', options, async (ctx) => {
        ctx.onSignal('approve', () => ctx.nonCancellable(() => ctx.step('pay', pay)))
        await ctx.sleep('collect', '1h')
      }),
  }

  it.each(Object.keys(SHAPES))('does not %s', (shape) => {
    let payments = 0
    const claim = SHAPES[shape]!(() => void payments++)
    const check = async (setup: Setup) => {
      const run = await setup.app.start('claim')
      await setup.cluster.clock.sleep('500ms')
      const resume = await DELAYS['a pause'](setup)
      await setup.cluster.clock.sleep('51s')
      await errorOf(run.signal('approve', true))
      await resume()
      await setup.cluster.clock.sleep('5s')
      const { status } = await run.describe()
      expect({ status, payments }).toEqual({ status: 'failed', payments: 0 })
    }
    return withFlow(WAITS['a timeout'], check, { modules: [claim] })
  })
})

it('a late approval loses in an app that was paused while a step was about to give way on a limit', () => {
  let sleep = async () => {}
  const rate = limit('rate', { rate: { count: 1, per: '1m' } })
  const renderer = limit('renderer', { concurrency: 1 })
  const exportAll = task('export', { limit: [rate, renderer] }, () => {})
  const preview = fn('preview', { shards: 1, limit: renderer }, () => sleep())
  const lookup = fn('lookup', { shards: 1, limit: rate }, () => {})
  const handler: Handler = (ctx) => {
    void ctx.run(exportAll)
    return WAITS['a timeout'](ctx)
  }
  const check = async (setup: Setup) => {
    const { app, cluster } = setup
    sleep = () => cluster.clock.sleep('4s')
    await app.start(preview)
    const run = await app.start('flow')
    await cluster.clock.sleep('1s')
    // The export gives its start of the rate to the lookup. Once it has the renderer, it waits a second for the rate.
    await app.start(lookup)
    while (!(await commitsOf(setup, run.id)).includes('graceUntil')) await cluster.clock.sleep(50)
    const resume = await DELAYS['a pause'](setup)
    expect(await commitsOf(setup, run.id)).not.toContain('permitGraceEnded')
    await cluster.clock.sleep('51s')
    await run.signal('approve', true)
    await resume()
    expect(await run.result()).toBe('expired')
  }
  return withFlow(handler, check, { modules: [exportAll, preview, lookup] })
})

describe('in a paused app, a start replaces a graph whose last wait has long timed out', () => {
  it.each([
    ['without a limit', {}],
    ['with a limit', { limit: limit('claims', { concurrency: 5 }) }],
  ])('once that graph has ended, %s', (_, options) => {
    const claim = graph('claim', { shards: 1, ...options }, (w) => w.optional(w.waitForSignal('approve', { timeout })))
    const check = async (setup: Setup) => {
      const reuse = { id: 'a', reuseId: 'ifEnded' } as const
      const first = await setup.app.start(claim, undefined, reuse)
      const outcome = errorOf(first.result({ timeout: '5m' }))
      await setup.cluster.clock.sleep('500ms')
      await DELAYS['a pause'](setup)
      await setup.cluster.clock.sleep('51s')
      const second = await setup.app.start(claim, undefined, { ...reuse, withSignal: { name: 'approve' } })
      const history = await second.history()
      expect(await outcome).toBe('no error')
      expect(history.map(({ type }) => type)).not.toContain('timerFired')
    }
    return withFlow(WAITS['a timeout'], check, { modules: [claim] })
  })
})

describe('a graph that reaches a wait only after its date', () => {
  const decide = task('decide', (_, isApproved: unknown, _other: null) => verdictOf(isApproved))
  const ask = task('ask', () => {})
  const claim = graph('claim', { shards: 1 }, (w, dueMs: number) => {
    const approval = w.after(w.run(ask)).waitForSignal('approve', { timeout: new Date(dueMs) })
    return w.run(decide, w.optional(approval), null)
  })

  it.each([
    ['takes a signal that came before that date', { sentMs: 9_000 }, ['no error', 'approved']],
    ['rejects a signal that comes long after that date', { sentMs: 51_000 }, ['EXPIRED', 'expired']],
    [
      'rejects a signal that is scheduled for long after that date',
      { sentMs: 0, atMs: 51_000 },
      ['EXPIRED', 'expired'],
    ],
  ])('%s', (_, { sentMs, atMs }: { sentMs: number; atMs?: number }, expected) => {
    const check = async ({ app, cluster, addHost }: Setup) => {
      const run = await app.start(claim, app.nowMs() + 10_000)
      const options = atMs === undefined ? {} : { at: new Date(app.nowMs() + atMs) }
      await cluster.clock.sleep(sentMs)
      const [reply] = (await errorOf(run.signal('approve', true, options))).split(':')
      await cluster.clock.sleep('1m')
      await addHost([ask])
      await cluster.clock.sleep('5s')
      expect([reply, await run.result()]).toEqual(expected)
    }
    return withFlow(WAITS['a timeout'], check, { modules: [claim, decide] })
  })
})
