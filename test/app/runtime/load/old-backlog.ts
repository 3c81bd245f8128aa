/**
 * The code of the runs in old-backlog-0.6.0.json. That file has the rows of their shard, as Holdfast 0.6.0 (c5d8e734)
 * stored them after `leaveBacklog`, and a crash of their host. It must never be written again by a later release.
 */
import { type App, task, workflow } from '../../../../src/app/index.js'

export const OLD_RUNS = 24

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

export async function leaveBacklog(app: App): Promise<void> {
  for (let n = 0; n < OLD_RUNS; n++) await app.start('mailing', n, { id: `old-${n}`, fairnessKey: `tenant-${n % 3}` })
}
