import { describe, expect, it } from 'vitest'
import { fn, limit, workflow } from '../../../../src/app/index.js'
import type { StoredCommit } from '../../../../src/app/model/entity/log/commit.js'
import { keys, type RowKey } from '../../../../src/app/model/entity/rows.js'
import type { RunHandle } from '../../../../src/app/runtime/caller/run.js'
import { simulate } from '../../../../src/testing/index.js'
import { errorOf, type Fixture, scenario, take, upTo } from '../entities/fixtures.js'
import { MARKER, rowsWith } from './search.js'

const single = limit('single', { concurrency: 1 })
const echo = fn('echo', { shards: 1 }, (_, text: string) => text)
const nap = workflow('nap', { shards: 1, limit: single }, async (ctx, ms: number) => {
  await ctx.step('say', ({ write }) => write(MARKER))
  await ctx.map(echo, [MARKER, MARKER])
  await ctx.sleep('nap', ms)
})
const parent = workflow('parent', { shards: 1 }, (ctx, ms: number) => ctx.child(nap, ms, { id: 'chosen' }))
const runs = { modules: [echo, nap, parent, single] }
const DAY_MS = 86_400_000

describe('deleting a run', () => {
  it('says whether it existed, and frees its id at once', () =>
    scenario(runs, async ({ app }) => {
      await app.invoke(echo, 'first', { id: 'r' })
      expect([await app.getRun(echo, 'other').delete(), await app.getRun(echo, 'r').delete()]).toEqual([false, true])
      expect(await app.invoke(echo, 'second', { id: 'r' })).toBe('second')
    }))

  it('is refused while it is open, and works right after it is terminated', () =>
    scenario(runs, async ({ app, cluster }) => {
      const run = await app.start(parent, DAY_MS)
      await cluster.clock.sleep('1s')
      expect(await errorOf(run.delete())).toMatch(/^INVALID_STATE.*terminate it first/)
      await run.terminate()
      expect([await run.delete(), await rowsWith(cluster.db)]).toEqual([true, []])
    }))

  it('spares a run that has taken over the id of its child', () =>
    scenario(runs, async ({ app }) => {
      await app.invoke(parent, 1, { id: 'p' })
      await app.invoke(nap, 2, { id: 'chosen', reuseId: 'ifEnded' })
      await app.getRun(parent, 'p').delete()
      expect(await app.getRun(nap, 'chosen').describe()).toMatchObject({ input: 2 })
    }))

  it('finds the children of rounds whose commits have been trimmed', () => {
    const loop = workflow('loop', { shards: 1 }, async (ctx, round: number) => {
      await ctx.child(echo, round === 0 ? MARKER : 'x'.repeat(20_000))
      await ctx.sleep('nap', round === 2 ? '11m' : 1)
      if (round < 4) return ctx.continueAsNew(round + 1)
    })
    const cluster = simulate({ seed: 1, nodes: 1 })
    const run = async () => {
      const app = await cluster.host({ name: 'test', modules: [loop, echo] })
      await app.invoke(loop, 0, { id: 'l', timeout: Number.POSITIVE_INFINITY })
      await cluster.clock.sleep('1s')
      expect(await rowsWith(cluster.db, 'loop/0/l/')).not.toContain('test/loop/0/l/-2')
      await app.getRun(loop, 'l').delete()
      expect(await rowsWith(cluster.db)).toEqual([])
    }
    return cluster.run(run, { timeout: '1h' })
  })

  it('refuses a late retry of its start, but no other delayed start', () =>
    scenario(runs, async ({ app, hosts }) => {
      const key = { text: 'k', issuedAt: app.nowMs() }
      const start = (id: string) => (app.getRun('echo', id) as RunHandle).forClient({ key }).start('x', {})
      const run = await start('r')
      await run.result()
      await run.delete()
      await hosts[0]!.restart()
      expect(await errorOf(start('r'))).toMatch(/^OUTCOME_UNKNOWN/)
      expect(await errorOf(start('other'))).toBe('no error')
    }))

  it('in bulk deletes the matches, and fails if one of them is open', () =>
    scenario(runs, async ({ app }) => {
      for (const user of ['ann', 'ann', 'bob']) await app.invoke(nap, 1, { labels: { user } })
      await app.start(nap, DAY_MS, { id: 'open', labels: { user: 'ann' } })
      const deletion = app.listRuns({ workflow: nap, labels: { user: 'ann' } }).delete()
      expect(await errorOf(deletion)).toMatch(/2 runs of nap were deleted, but 1 may remain.*nap\/open is running/)
      expect(await take(9, app.listRuns({ workflow: nap }))).toHaveLength(2)
    }))

  it.each(upTo(10).map((step) => 12 * step))('completes if the host crashes after %d ms', (delayMs) =>
    scenario(runs, async ({ app, cluster, hosts }) => {
      await app.invoke(parent, 1, { id: 'p' })
      const deletion = app.getRun(parent, 'p').delete()
      await cluster.clock.sleep(delayMs)
      hosts[0]!.crash()
      await Promise.all([deletion, hosts[0]!.restart()])
      expect(await rowsWith(cluster.db)).toEqual([])
    }),
  )
})

describe('deleting runs of another format', () => {
  /** Stores a finished run and an open one with their children, and marks them all as having this format. */
  async function storeRuns({ app, cluster: { db, clock }, hosts }: Fixture, format: number): Promise<void> {
    await app.invoke(nap, 1, { id: 'done' })
    await app.start(nap, DAY_MS, { id: 'open' })
    await clock.sleep('1s')
    await hosts[0]!.close()
    for (const type of ['nap', 'echo']) {
      for await (const { key, value } of db.scan<StoredCommit | null>({
        prefix: keys.shardRecord({ app: 'test', type, number: 0 }),
      })) {
        if (value?.runFormat) await db.put(key, { ...value, runFormat: format }, { codec: 'msgpack' })
        if ((key as RowKey)[3] === 'state') await db.put(key, { ...value, schemaVersion: format }, { codec: 'msgpack' })
      }
    }
    await hosts[0]!.restart()
  }

  it.each([
    ['a release before 0.7.0', 7, /format 7, so it is from before Holdfast 0.7.0/],
    ['a later release', 99, /format 99.*upgrade Holdfast/],
  ])('is refused for %s, which may have rows that this one does not know', (_, format, refusal) =>
    scenario(runs, async (fixture) => {
      await storeRuns(fixture, format)
      expect(await errorOf(fixture.app.getRun(nap, 'done').delete())).toMatch(refusal)
    }),
  )
})
