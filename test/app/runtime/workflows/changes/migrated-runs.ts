/** The code of the runs in migrated-runs-0.7.0.json. Holdfast 0.7.0 has stored them, and could still migrate a run. */
import { z } from 'zod'
import { NonRetryableError, type WorkflowOptions, workflow } from '../../../../../src/app/index.js'
import { saveRows } from '../../../../support/saved-rows.js'

export const MIGRATED_RUNS = 'test/app/runtime/workflows/changes/migrated-runs-0.7.0.json'

/** Each run has started with these. The migration has failed for the second. */
export const EUROS = { usual: 9, unlucky: 13 }
export const TIP_EUROS = 2

const shards = 1
const centsOf = (euros: number) => 100 * euros

/** Version 1 of `plan` counts in euros, and version 2 in cents. Both add what they bill to `bills`. */
export function plansOf(bills: string[], optionsOfSecond: object = {}, block = async () => {}) {
  const planOf = (version: number, unit: 'euros' | 'cents', options: WorkflowOptions) =>
    workflow('plan', { shards, version, ...options }, async (ctx, input) => {
      if (ctx.runId === 'blocker') return ctx.step('block', block)
      const order = await ctx.waitForSignal('order')
      if (order === 'fail') throw new NonRetryableError('it has failed')
      const tip = order === 'bill with the tip' ? ((await ctx.waitForSignal('tip')) as number) : 0
      const amount = (input as Record<typeof unit, number>)[unit] + tip
      await ctx.step('bill', () => void bills.push(`${ctx.runId}: ${amount} ${unit}`))
      return ctx.continueAsNew(input)
    })
  const order = z.string()
  return {
    first: planOf(1, 'euros', { input: z.object({ euros: z.number() }), signals: { order, tip: z.number() } }),
    second: planOf(2, 'cents', {
      input: z.object({ cents: z.number() }),
      signals: { order, tip: z.number().transform(centsOf) },
      ...optionsOfSecond,
    }),
  }
}

export const MIGRATIONS = {
  migrations: {
    1({ euros }: { euros: number }) {
      if (euros === EUROS.unlucky) throw new Error('the migration has a bug')
      return { cents: centsOf(euros) }
    },
  },
}

/** An endless run whose `page` fails on request. It cannot be cancelled while it waits for the end of its round. */
export function importOf(options: WorkflowOptions, effects: string[]) {
  return workflow('import', { shards, ...options }, async (ctx, page) => {
    try {
      await ctx.step('page', { maxAttempts: 1 }, () => JSON.parse(page as string))
      return ctx.continueAsNew(await ctx.nonCancellable(() => ctx.waitForSignal('next', { timeout: '1d' })))
    } catch (error) {
      if ((error as Error).name === 'CancelledError')
        await ctx.nonCancellable(() => ctx.step('release', () => void effects.push('release')))
      throw error
    }
  })
}

/**
 * Leaves these runs of `plan`, which have all billed once under version 1:
 *
 * - `migrated` has taken a turn under version 2.
 * - `half-migrated` has version 2, but no first turn, so its input is still in euros.
 * - `tipped` is half-migrated too, and has an unread `tip` that version 2 has parsed.
 * - `unlucky` is half-migrated and stuck, because its migration throws.
 *
 * It also leaves the run `endless` of `import` in its second round, with `onFailure: 'fail'`.
 */
export function writeFixture(): Promise<void> {
  return saveRows(MIGRATED_RUNS, async (cluster, app) => {
    const { first, second } = plansOf([], { ...MIGRATIONS, concurrencyPerHost: 1 }, () => new Promise(() => {}))
    const modules = [first, second, importOf({ onFailure: 'fail' }, [])]
    const host = await cluster.host({ name: 'test', modules, checkReplay: false })
    const send = async (id: string, name: string, data: unknown) => {
      await app.getRun('plan', id).signal(name, data)
      await cluster.clock.sleep('1s')
    }
    await (await app.start('import', '1', { id: 'endless' })).signal('next', '2')
    for (const id of ['migrated', 'half-migrated', 'tipped']) await app.start(first, { euros: EUROS.usual }, { id })
    await app.start(first, { euros: EUROS.unlucky }, { id: 'unlucky' })
    await send('migrated', 'order', 'bill')
    await send('unlucky', 'order', 'bill')
    while ((await app.getRun('plan', 'unlucky').describe()).status !== 'stuck') await cluster.skip('1m')
    // This run takes the only slot of version 2, so that the next rounds get no turn.
    await app.start(second, { cents: 0 }, { id: 'blocker' })
    await cluster.clock.sleep('1s')
    await send('half-migrated', 'order', 'bill')
    await send('tipped', 'order', 'bill')
    await send('tipped', 'tip', TIP_EUROS)
    host.crash()
  })
}
