/** No wait for a signal is left open by `Promise.race` or `Promise.any`, where it would swallow the next signal. */
import { expect, it } from 'vitest'
import { type Run, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { errorOf } from '../entities/fixtures.js'
import { withHost } from './fixtures.js'

type Part = (ctx: WorkflowContext) => Promise<unknown>

const limit: Part = (ctx) => ctx.sleep('limit', '1s')
const paid: Part = (ctx) => ctx.waitForSignal('paid')

/** Opens its wait only after `limit`. */
const paidLater: Part = async (ctx) => {
  await ctx.sleep('prepare', '2s')
  return await paid(ctx)
}
/** Leaves a loser behind that goes on for an hour, and waits for no signal. */
const raceHelpers: Part = (ctx) => Promise.race([limit(ctx), ctx.sleep('long', '1h').then(String)])

/** The payment comes during the reminder, after `first` has waited a second for it. */
function withOrder(first: Part, check: (run: Run) => Promise<void>): Promise<void> {
  const order = workflow('order', { shards: 1 }, async (ctx) => {
    const early = await first(ctx)
    await ctx.sleep('remind', '10s')
    return early ?? (await ctx.waitForSignal('paid', { timeout: '1m' })) ?? 'cancelled as unpaid'
  })
  return withHost([order], async ({ app, cluster }) => {
    const run = await app.start('order')
    await cluster.clock.sleep('5s')
    await run.signal('paid', 'paid')
    await check(run)
  })
}

it.each<[string, Part]>([
  ['is an entrant', (ctx) => Promise.race([paid(ctx), limit(ctx)])],
  ['is an entrant of Promise.any', (ctx) => Promise.any([paid(ctx), limit(ctx)])],
  ['has a longer timeout', (ctx) => Promise.race([ctx.waitForSignal('paid', { timeout: '1h' }), limit(ctx)])],
  ['has a callback', (ctx) => Promise.race([paid(ctx).then(String), limit(ctx)])],
  ['is in an async function', (ctx) => Promise.race([(async () => await paid(ctx))(), limit(ctx)])],
  ['has lost to an async function', (ctx) => Promise.race([paid(ctx), (async () => await limit(ctx))()])],
  ['has lost to a value', (ctx) => Promise.race([paid(ctx), undefined])],
  ['has lost to an error', (ctx) => Promise.race([paid(ctx), Promise.reject(new Error('no'))]).catch(() => {})],
  ['is in Promise.all', (ctx) => Promise.race([Promise.all([paid(ctx)]), limit(ctx)])],
  ['is in ctx.race', (ctx) => Promise.race([ctx.race(() => paid(ctx)), limit(ctx)])],
  ['is in a set', (ctx) => Promise.race(new Set([paid(ctx), limit(ctx)]))],
  ['has opened during the race', (ctx) => Promise.race([ctx.sleep('first', 10).then(() => paid(ctx)), limit(ctx)])],
  ['has lost inside the winner of ctx.race', (ctx) => ctx.race(() => Promise.race([paid(ctx), limit(ctx)]))],
  ['opens after the race', (ctx) => Promise.race([paidLater(ctx), limit(ctx)])],
  ['opens later in a callback', (ctx) => Promise.any([ctx.sleep('first', '2s').then(() => paid(ctx)), limit(ctx)])],
  ['opens later in ctx.race', (ctx) => Promise.race([ctx.race(() => paidLater(ctx)), limit(ctx)])],
  [
    'opens later in a loser that has got a catch',
    async (ctx) => {
      const loser = paidLater(ctx)
      await Promise.race([loser, limit(ctx)])
      loser.catch(() => {})
    },
  ],
])('a run is stuck, and keeps its signal, if a losing wait %s', (_, first) =>
  withOrder(first, async (run) => {
    expect(await errorOf(run.result())).toMatch(/^STUCK.*wait for paid is still open after Promise.*ctx\.race.*timeout/)
    expect((await run.journal()).turns.map(({ outcome }) => outcome?.step)).not.toContain('paid')
  }),
)

it.each<[string, Part]>([
  [
    'uses ctx.race',
    (ctx) =>
      ctx.race(
        () => paid(ctx),
        () => limit(ctx),
      ),
  ],
  ['uses a timeout', (ctx) => ctx.waitForSignal('paid', { timeout: '1s' })],
  ['has a wait that wins', (ctx) => Promise.race([paid(ctx), ctx.sleep('limit', '1h').then(String)])],
  [
    'awaits the loser at once',
    async (ctx) => {
      const wait = paid(ctx)
      return (await Promise.race([wait, limit(ctx)])) ?? (await wait)
    },
  ],
  ...Object.entries<Part>({ 'a wait': paid, 'a wrapped wait': async (ctx) => await paid(ctx) }).map(
    ([what, start]): [string, Part] => [
      `races ${what} again at once`,
      async (ctx) => {
        for (const wait = start(ctx); ;) if (await Promise.race([wait, limit(ctx)])) return wait
      },
    ],
  ),
  [
    'races plain steps beside a wait',
    (ctx) => Promise.all([paid(ctx), Promise.race([limit(ctx), ctx.sleep('long', '1h')])]).then(([value]) => value),
  ],
  [
    'races helpers in another branch than the wait',
    (ctx) =>
      ctx.race(
        () => paid(ctx),
        () => Promise.race([limit(ctx), ctx.sleep('long', '1h').then(String)]).then(() => ctx.sleep('more', '1h')),
      ),
  ],
  ['opens its wait after a race of helpers', (ctx) => raceHelpers(ctx).then(() => paid(ctx))],
  ...Object.entries<Part>({
    'a helper': paidLater,
    'ctx.race': (ctx) => ctx.race(() => paidLater(ctx)),
    'ctx.nonCancellable': (ctx) => ctx.nonCancellable(() => paidLater(ctx)),
    'Promise.all': async (ctx) => (await Promise.all([paidLater(ctx), ctx.sleep('beside', 1)]))[0],
  }).map(([where, wait]): [string, Part] => [
    `waits in ${where} while another loser goes on`,
    async (ctx) => {
      await raceHelpers(ctx)
      return wait(ctx)
    },
  ]),
  ...Object.entries<Part>({ 'is open': async (ctx) => await paid(ctx), 'opens later': paidLater }).map(
    ([when, start]): [string, Part] => [
      `awaits a loser whose wait ${when}`,
      async (ctx) => {
        const loser = start(ctx)
        return (await Promise.race([loser, limit(ctx)])) ?? (await loser.catch(String))
      },
    ],
  ),
])('a run gets its signal if it %s', (_, first) =>
  withOrder(first, async (run) => expect(await run.result()).toBe('paid')),
)

it('a run may be cancelled during a race of waits, and clean up', () =>
  withOrder(
    (ctx) =>
      Promise.race([ctx.waitForSignal('left'), ctx.waitForSignal('right')]).finally(() =>
        ctx.nonCancellable(() => ctx.step('clean', () => {})),
      ),
    async (run) => {
      await run.cancel()
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
      expect((await run.describe()).steps).toContainEqual(
        expect.objectContaining({ name: 'clean', status: 'completed' }),
      )
    },
  ))
