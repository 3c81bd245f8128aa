/** The code of the runs in saved-backlog-*.json, which earlier releases have stored. */

import { task, workflow } from '../../../../src/app/index.js'
import { LIBRARY_VERSION } from '../../../../src/common/base/library.js'
import { saveRows } from '../../../support/saved-rows.js'

export const savedBacklogOf = (release: string) => `test/app/runtime/load/saved-backlog-${release}.json`
export const SAVED_RUNS = 24

export function mailingOf(provider: (n: number) => Promise<void>) {
  const send = task('send', { timeout: '1h' }, async (_, n: number) => {
    await provider(n)
    return n
  })
  const mailing = workflow('mailing', { shards: 1 }, async (ctx, n: number) => {
    if (n % 4 === 0) await ctx.sleep('later', '1m')
    return ctx.run(send, n)
  })
  return { mailing, send }
}

/** No host has the task, so the runs are still waiting for it when their host crashes. */
export function writeFixture(): Promise<void> {
  return saveRows(savedBacklogOf(LIBRARY_VERSION), async (cluster, app) => {
    const { mailing } = mailingOf(async () => {})
    const host = await cluster.host({ name: 'test', modules: [mailing] })
    for (let n = 0; n < SAVED_RUNS; n++) {
      await app.start(mailing, n, { id: `old-${n}`, fairnessKey: `tenant-${n % 3}` })
    }
    await cluster.clock.sleep('1s')
    await host.crash()
  })
}
