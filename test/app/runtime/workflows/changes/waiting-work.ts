/** The code of the runs in waiting-work-*.json, whose events differ because 0.8.0 has changed the rules that they meet. */
import { fn, type Limit, limit, workflow } from '../../../../../src/app/index.js'
import { LIBRARY_VERSION } from '../../../../../src/common/base/library.js'
import { saveRows } from '../../../../support/saved-rows.js'

export const waitingWorkOf = (release: string) => `test/app/runtime/workflows/changes/waiting-work-${release}.json`
export const SAVED_JOBS = { preview: 2, export: 4 }

const shards = 1
const provider = limit('provider', { rate: { count: 5, per: '1s' } })
const renderer = limit('renderer', { concurrency: 2 })
const account = limit('account', { concurrency: 1 })

const endless = workflow('endless', { shards, runTimeout: '100s', cleanupTimeout: '1ms' }, async (ctx) => {
  await ctx.waitForSignal('next')
  return ctx.continueAsNew(undefined)
})

const blocker = workflow('blocker', { shards, limit: account }, (ctx) => ctx.waitForSignal('go'))

/** A run acquires an ordered limit first, and any other in the order of the names. */
function deliverOf({ ordered }: { ordered: boolean }) {
  const queue = limit('queue', { concurrency: 1, ordered })
  return workflow('deliver', { shards, limit: [account, queue] }, async () => 'delivered')
}

/** Each job, and the cleanup of `rental`, calls `work` with its name. */
export function modulesOf(work: (name: string) => Promise<void>, { ordered } = { ordered: true }): object[] {
  const limits: Record<string, Limit[]> = { export: [provider, renderer], lookup: [provider], preview: [renderer] }
  const jobs = Object.entries(limits).map(([name, limit]) => fn(name, { shards, limit }, () => work(name)))
  const rental = workflow('rental', { shards, cleanupTimeout: '1h' }, async (ctx) => {
    try {
      await ctx.waitForSignal('never')
    } finally {
      await ctx.nonCancellable(async () => {
        await ctx.waitForSignal('returned')
        await ctx.step('unlock', () => work('unlock'))
      })
    }
  })
  return [...jobs, rental, endless, blocker, deliverOf({ ordered })]
}

/**
 * Leaves these runs:
 *
 * - Two previews that hold the renderer, and exports that hold starts of the provider while they wait for it.
 * - A `rental` in the middle of its cleanup, and an `endless` run that has just begun.
 * - Two runs of `deliver` that acquire their limits in opposite orders, and wait for a `blocker`.
 */
export function writeFixture(): Promise<void> {
  return saveRows(waitingWorkOf(LIBRARY_VERSION), async (cluster, app) => {
    const hang = () => new Promise<void>(() => {})
    const start = async (type: string, id = type) => {
      await app.start(type, undefined, { id })
      await cluster.clock.sleep('200ms')
    }
    const host = await cluster.host({ name: 'test', modules: modulesOf(hang, { ordered: false }) })
    await start('blocker')
    await start('deliver', 'unordered')
    await host.restart({ modules: modulesOf(hang) })
    await start('deliver', 'ordered')
    for (const [type, count] of Object.entries(SAVED_JOBS)) for (let n = 0; n < count; n++) await start(type, `${n}`)
    await start('rental')
    await app.getRun('rental', 'rental').cancel()
    await start('endless')
    host.crash()
  })
}
